"""The hotel's KNX line behind its gateway, and the guests who walk into its rooms."""

from __future__ import annotations

import itertools
import time
from collections import defaultdict
from typing import Any, Final

import anyio
from xknx.cemi.cemi_frame import CEMIFrame, CEMILData
from xknx.knxip import HPAI, ConnectRequest, KNXIPBody, TunnellingRequest
from xknx.telegram import GroupAddress, Telegram
from xknx.telegram.apci import GroupValueRead, GroupValueResponse, GroupValueWrite

from bench.house.hotel.building import POINTS
from bench.house.hotel.results import Visit
from kvagents.knx.datapoints import Datapoint, Payload, address_number
from kvagents.knx.simulated import DEVICE, Installation
from kvhouse.testing.knx_gateway import StrictGateway

TELEGRAMS_PER_S: Final = 40
HURRIED_PER_S: Final = 200
"""The pace of :meth:`Line.hurry`, which a controller's socket buffer can take."""
GUEST_EVERY_S: Final = 1.93
"""Not a whole number, so that guests meet periodic work at every offset."""
STAY_S: Final = 1.0
ROOM_STEP: Final = 37
"""Spreads the guests over the building, whatever the order in which a controller reads it."""
ON: Final = Datapoint("1.001").encode(True)
OFF: Final = Datapoint("1.001").encode(False)


def installation(rooms: int) -> Installation:
    """Return the devices of the hotel."""
    values = {}
    reports = {}
    for room, point in itertools.product(range(rooms), POINTS.values()):
        state = address_number(point.state_address(room))
        values[state] = Datapoint(point.dpt).encode(point.state)
        if point.takes_commands:
            reports[address_number(point.command_address(room))] = state
    return Installation(values, reports)


class Line(StrictGateway):
    """A gateway whose line carries one telegram at a time, in the order of their arrival."""

    def __init__(self, rooms: int) -> None:
        super().__init__(installation(rooms))
        self.states: Final = frozenset(self.house.values)
        self.unread = set(self.states)
        """The addresses whose values the line has not carried to the newest tunnel."""
        self.read_times: Final[list[float]] = []
        self.telegram_times: Final[list[float]] = []
        self.connections = 0
        self.is_powered = True
        self._free_at = 0.0
        self._written: Final = defaultdict[int, anyio.Event](anyio.Event)
        self._tasks: Final = anyio.create_task_group()

    async def serve(self, host: str, port: int) -> None:
        """Run until cancelled."""
        async with self._tasks:
            await self.run(host, port)

    def reset_counts(self) -> None:
        """Begin the counts of a new event."""
        self.unread = set(self.states)
        self.read_times.clear()
        self.telegram_times.clear()
        self.connections = 0

    def power_off(self) -> None:
        """Forget all tunnels, and answer nothing until :meth:`power_on`."""
        self.is_powered = False
        self._tunnels.clear()

    def power_on(self) -> None:
        """Accept connections again."""
        self.is_powered = True

    async def hurry(self) -> None:
        """Answer for the unread addresses unasked, and faster than a line can. This shortens what is not measured."""
        while self.unread:
            address = self.unread.pop()
            answer = GroupValueResponse(self.house.values[address])
            async with self._bus:
                await self._broadcast(Telegram(GroupAddress(address), payload=answer, source_address=DEVICE))
            await anyio.sleep(1 / HURRIED_PER_S)

    async def say(self, address: int, payload: Payload) -> None:
        """Send a device's new state."""
        self.house.values[address] = payload
        await self._from_device(address, GroupValueWrite(payload))

    async def until_written(self, address: int, payload: Payload) -> None:
        """Wait until the last command that has reached an actuator is `payload`."""
        while self.house.values.get(address, OFF) != payload:
            await self._written[address].wait()

    async def _from_device(self, address: int, payload: GroupValueWrite | GroupValueResponse) -> None:
        await self._occupy()
        async with self._bus:
            await self._broadcast(Telegram(GroupAddress(address), payload=payload, source_address=DEVICE))
        self.unread.discard(address)

    async def _occupy(self) -> None:
        """Wait until the line has carried one more telegram."""
        now = time.perf_counter()
        self._free_at = max(self._free_at, now) + 1 / TELEGRAMS_PER_S
        self.telegram_times.append(self._free_at)
        await anyio.sleep(self._free_at - now)

    async def _take(self, body: KNXIPBody, where: tuple[str, int], own: HPAI) -> None:
        if not self.is_powered:
            return
        if isinstance(body, ConnectRequest):
            self.connections += 1
            self.unread = set(self.states)
        await super()._take(body, where, own)

    async def _pass_on(self, tunnel: Any, request: TunnellingRequest) -> None:
        self._tasks.start_soon(self._from_tunnel, tunnel, request.raw_cemi)

    async def _from_tunnel(self, tunnel: Any, cemi: bytes) -> None:
        data = CEMIFrame.from_knx(cemi).data
        assert isinstance(data, CEMILData)
        await self._occupy()
        async with self._bus:
            if tunnel in self._tunnels.values():
                await self._tunnel(tunnel, b"\x2e" + cemi[1:])  # the confirmation
        address = data.dst_addr.raw
        if isinstance(data.payload, GroupValueRead):
            self.read_times.append(time.perf_counter())
            await self._from_device(address, GroupValueResponse(self.house.values[address]))
        elif isinstance(data.payload, GroupValueWrite):
            self.house.values[address] = data.payload.value
            self._written[address].set()
            del self._written[address]
            await self.say(self.house.reports[address], data.payload.value)


class Guests:
    """People who enter a dark room, wait for its lamp, and leave again."""

    def __init__(self, line: Line, rooms: int) -> None:
        self._line: Final = line
        self._rooms: Final = rooms
        self._entered: Final[list[float]] = []
        self._lit: Final[dict[float, float]] = {}
        """When the lamp came on, by the time at which its guest entered."""
        self._occupied: Final[set[int]] = set()
        self._waiting: Final[set[anyio.CancelScope]] = set()
        self.keep_coming = True

    async def run(self) -> None:
        """Send in guests while they `keep_coming`, and wait until all have left."""
        async with anyio.create_task_group() as tasks:
            room = 0
            while self.keep_coming:
                room = (room + ROOM_STEP) % self._rooms
                if room not in self._occupied:
                    tasks.start_soon(self._visit, room)
                await anyio.sleep(GUEST_EVERY_S)

    def visits(self, since: float, entered_before: float) -> list[Visit]:
        """Return the visits so far, with their times counted from `since`."""
        waits_s = {at: lit_at - at for at, lit_at in self._lit.items()}
        return [Visit(at - since, waits_s.get(at)) for at in self._entered if at <= entered_before]

    def give_up_in(self, seconds: float) -> None:
        """Let those who are in the dark now leave after this time, which frees their rooms for later guests."""
        for patience in self._waiting:
            patience.deadline = anyio.current_time() + seconds

    def has_got_light(self, entered_after: float) -> bool:
        """Return True if the lamp has come on for a guest who has entered since then."""
        return any(at >= entered_after for at in self._lit)

    async def _visit(self, room: int) -> None:
        motion = address_number(POINTS["motion"].state_address(room))
        lamp = address_number(POINTS["lamp"].command_address(room))
        self._occupied.add(room)
        await self._line.until_written(lamp, OFF)
        entered_at = time.perf_counter()
        self._entered.append(entered_at)
        try:
            await self._line.say(motion, ON)
            with anyio.CancelScope() as patience:
                self._waiting.add(patience)
                await self._line.until_written(lamp, ON)
                self._lit[entered_at] = time.perf_counter()
            self._waiting.remove(patience)
            await anyio.sleep(STAY_S)
        finally:
            with anyio.CancelScope(shield=True):
                await self._line.say(motion, OFF)
        self._occupied.remove(room)

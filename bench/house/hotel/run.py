"""One run: a system goes through some events, in a network that has only loopback."""

from __future__ import annotations

import shutil
import subprocess
import tempfile
import time
from collections.abc import Awaitable, Callable, Sequence
from contextlib import closing
from dataclasses import dataclass
from functools import partial
from pathlib import Path
from typing import Final

import anyio
from anyio.to_thread import run_sync

from bench.house.hotel.controllers import DEVICES, GATEWAY_PORT, METERS_PORT, Controller, HassHotel, KvHotel
from bench.house.hotel.line import Guests, Line
from bench.house.hotel.results import Case, Recovery, Upkeep, record
from bench.modbus import meter
from tests.agents.hass.proof.network import only_loopback

EVENTS: Final = ("boot", "commands", "return", "takeover")
"""In the order in which they happen. After the last, only one host is left."""
OUTAGE_S: Final = 15.0
"""The agent notices the loss of its gateway within 12 seconds."""
TAIL_S: Final = 5.0
"""Both systems put off some writes for this long, so the CPU time of these seconds counts too."""
DOWN_S: Final = 90.0
"""kvnode has been off for at least this long. A restart within 75 seconds is no outage, and costs less."""
WARM_UP_S: Final = 300.0
"""The limit for a start that is not measured."""


@dataclass(frozen=True)
class Order:
    """The parameters of a run. `python` belongs to an installation of kvnode, and is None for Home Assistant."""

    case: Case
    python: str | None
    events: Sequence[str]
    limit_s: float
    folder: Path


def carry_out(order: Order) -> None:
    """Run the events, and record their figures. Each run gets a copy of a house that has been set up once."""
    original = order.folder / f"{order.case.system}-{order.case.rooms}"
    if not (original / "ready").exists():
        shutil.rmtree(original, ignore_errors=True)
        original.mkdir()
        _in_own_network(_Run.set_up, order, original)
        (original / "ready").touch()
    if order.events:
        if order.python is not None:
            time.sleep(max(0.0, (original / "ready").stat().st_mtime + DOWN_S - time.time()))
        copy = Path(tempfile.mkdtemp(prefix=f"{order.case}-", dir=order.folder))
        shutil.copytree(original, copy, dirs_exist_ok=True, ignore=shutil.ignore_patterns("*.sock", "*.log"))
        _in_own_network(_Run.go_through_events, order, copy)


def _in_own_network(work: Callable[[_Run], Awaitable[None]], order: Order, home: Path) -> None:
    rooms = order.case.rooms
    controller = HassHotel(rooms, home) if order.python is None else KvHotel(rooms, home, order.python)

    async def with_devices() -> None:
        line = Line(rooms)
        async with anyio.create_task_group() as tasks:
            tasks.start_soon(line.serve, DEVICES, GATEWAY_PORT)
            tasks.start_soon(meter, METERS_PORT, DEVICES)
            await work(_Run(order, controller, line))
            tasks.cancel_scope.cancel()

    with closing(controller), only_loopback():
        subprocess.run(["ip", "address", "add", f"{DEVICES}/24", "dev", "lo"], check=True)
        anyio.run(with_devices, backend_options={"use_uvloop": True})


class _Run:
    def __init__(self, order: Order, controller: Controller, line: Line) -> None:
        self._order: Final = order
        self._controller: Final = controller
        self._line: Final = line
        self._is_settled = False

    async def set_up(self) -> None:
        await run_sync(self._controller.set_up)
        await self._warm_up()
        await run_sync(self._controller.stop)

    async def go_through_events(self) -> None:
        events = sorted(self._order.events, key=EVENTS.index)
        if "boot" not in events:
            self._controller.start()
        steps = {"boot": self._boot, "commands": self._commands, "return": self._return, "takeover": self._takeover}
        for event in events:
            if event != "boot" and not self._is_settled:
                await self._warm_up()
            await steps[event]()

    async def _boot(self) -> None:
        self._controller.limit(self._order.case.share)
        await self._measure("boot", self._controller.start)

    async def _commands(self) -> None:
        assert isinstance(self._controller, KvHotel)
        seconds = await run_sync(self._controller.time_commands)
        figures = {f"kv {command}, CPU s": cpu_s for command, cpu_s in seconds.items()}
        record(self._order.folder, Upkeep(self._order.case, figures))
        self._is_settled = False

    async def _return(self) -> None:
        self._controller.limit(self._order.case.share)
        self._line.power_off()
        await anyio.sleep(OUTAGE_S)
        await self._measure("return", self._line.power_on)

    async def _takeover(self) -> None:
        lead = await run_sync(self._controller.lead)
        self._controller.limit(self._order.case.share)
        await self._measure("takeover", partial(self._controller.kill, lead))

    async def _warm_up(self) -> None:
        """Let the system settle as quickly as it can."""
        with anyio.fail_after(WARM_UP_S):
            async with anyio.create_task_group() as tasks:
                await _until(lambda: bool(self._line.read_times))
                tasks.start_soon(self._hurry)
                await self._settle(Guests(self._line, self._order.case.rooms))
                tasks.cancel_scope.cancel()
        self._is_settled = True

    async def _hurry(self) -> None:
        while True:
            await anyio.sleep(TAIL_S)  # a point that has yet to start would miss its answer
            await self._line.hurry()

    async def _settle(self, guests: Guests) -> float:
        """Wait until all states are read, and a later guest has got light. Returns that time, `TAIL_S` later."""
        async with anyio.create_task_group() as tasks:
            tasks.start_soon(guests.run)
            await _until(lambda: not self._line.unread)
            read_at = time.perf_counter()
            guests.give_up_in(TAIL_S)
            await _until(lambda: guests.has_got_light(entered_after=read_at))
            settled_at = time.perf_counter()
            guests.keep_coming = False
            await anyio.sleep(TAIL_S)
            tasks.cancel_scope.cancel()
        return settled_at

    async def _measure(self, event: str, cause: Callable[[], None]) -> None:
        """Call `cause`, and record the recovery. The clock runs and guests arrive from that moment on."""
        line = self._line
        order = self._order
        line.reset_counts()
        guests = Guests(line, order.case.rooms)
        cpu_before = self._controller.cpu_s()
        began_at = time.perf_counter()
        cause()
        settled_at = began_at + order.limit_s
        with anyio.move_on_after(order.limit_s) as limit:
            settled_at = await self._settle(guests)
        self._is_settled = not limit.cancelled_caught

        cpu_after = self._controller.cpu_s()
        reads = line.read_times.copy()
        reading_until = reads[-1] if self._is_settled else settled_at
        visits = guests.visits(since=began_at, entered_before=reading_until)
        connections = line.connections
        self._controller.limit(1.0)
        lead = await run_sync(self._controller.lead)
        before = cpu_before.get(lead, {})
        result = Recovery(
            case=order.case,
            event=event,
            is_settled=self._is_settled,
            seconds=settled_at - began_at,
            first_read_s=reads[0] - began_at if reads else None,
            cpu_s={name: seconds - before.get(name, 0) for name, seconds in cpu_after[lead].items()},
            memory_mb=self._controller.memory_mb(lead),
            visits=visits,
            telegrams_per_s=_rate_during(reads, line.telegram_times),
            connections=connections,
        )
        record(order.folder, result)


def _rate_during(reads: Sequence[float], telegrams: Sequence[float]) -> float | None:
    """Return the telegrams per second between the first read and the last."""
    if len(reads) < 2:
        return None
    return sum(reads[0] <= at <= reads[-1] for at in telegrams) / (reads[-1] - reads[0])


async def _until(condition: Callable[[], bool]) -> None:
    while not condition():  # no latency is taken from this
        await anyio.sleep(0.05)

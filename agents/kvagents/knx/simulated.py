"""A simulated KNX installation behind a gateway, for tests and for trying the agent without hardware.

``kv agent simulate knx`` provides ten lamps, switched at 1/0/1 to 1/0/10 with states from 1/1/1 up, and
a thermometer at 4/0/1 that sends a new value every ten seconds. A thermostat reports its setpoint at 3/0/2, takes a
shift at 3/0/3, and reports that at 3/0/4. A blind takes up and down at 2/2/1, stop at 2/2/2 and a position at 2/2/3,
and reports its position at 2/2/4 each second while it moves.
"""

from __future__ import annotations

import math
import sys
from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field
from typing import Final

import anyio
from anyio.abc import TaskStatus, UDPSocket
from xknx.cemi.cemi_frame import CEMIFrame, CEMILData
from xknx.cemi.const import CEMIMessageCode
from xknx.dpt.payload import DPTArray, DPTBinary
from xknx.exceptions import XKNXException
from xknx.knxip import (
    HPAI,
    ConnectionStateRequest,
    ConnectionStateResponse,
    ConnectRequest,
    ConnectResponse,
    DisconnectRequest,
    DisconnectResponse,
    ErrorCode,
    KNXIPBody,
    KNXIPFrame,
    TunnellingAck,
    TunnellingRequest,
)
from xknx.knxip.connect_response import ConnectResponseData
from xknx.telegram import GroupAddress, IndividualAddress, Telegram
from xknx.telegram.apci import GroupValueRead, GroupValueResponse, GroupValueWrite

from kvagents.framework.cli.simulator import announce, run_simulator, simulator_parser
from kvagents.framework.running.process import until_signal
from kvagents.knx.datapoints import Datapoint, Payload, address_number
from kvagents.knx.simulated_blind import POSITION_STATE, Blind
from kvagents.knx.simulated_thermostat import COMMAND, Thermostat

MAX_TUNNELS: Final = 16
DEVICE: Final = IndividualAddress("1.1.1")
TUNNEL_S: Final = 120.0
"""A tunnel without a heartbeat for this long is free for another client."""
LAMPS: Final = 10


@dataclass(slots=True)
class _Tunnel:
    where: tuple[str, int]
    address: IndividualAddress
    sequence: int = 0
    received: int | None = None
    """The number of the last request. A repetition of it is acknowledged, but not passed on."""
    heard_at: float = field(default_factory=anyio.current_time)


@dataclass
class Installation:
    """The values at group addresses. `reports` holds the address on which each actuator reports its state.

    As in ETS by default, the command address of an actuator has no read flag.
    """

    values: dict[int, Payload] = field(default_factory=dict)
    reports: Mapping[int, int] = field(default_factory=dict)
    telegrams: list[tuple[int, Payload | None]] = field(default_factory=list)
    """All telegrams received from tunnels. The payload of a read request is None."""
    silent: set[int] = field(default_factory=set)
    """The addresses whose devices are dead."""
    thermostat: Thermostat | None = None
    blind: Blind | None = None

    def answer(self, address: int) -> Payload | None:
        """Return the answer to a read request, if a device gives one."""
        if address in self.silent or address in self.reports:
            return None
        states = {} if self.thermostat is None else self.thermostat.states()
        return states.get(address, self.values.get(address))

    def power_on(self) -> None:
        """Restart all devices. The actuators come back switched off, and do not say so."""
        self.silent.clear()
        for command, status in self.reports.items():
            last = self.values.get(status)
            off = DPTArray((0,) * len(last.value)) if isinstance(last, DPTArray) else DPTBinary(0)
            self.values[command] = off
            self.values[status] = off


class Gateway:
    """A KNXnet/IP tunnelling server. Like the bus, it handles one telegram at a time."""

    def __init__(self, house: Installation) -> None:
        self.house: Final = house
        self.heartbeats = 0
        self.loses_every: int | None = None
        """With 2, every other heartbeat is lost, as on a poor wireless link."""
        self.repeats_frames = False
        """If set, each frame is sent twice, as when its acknowledgement was lost."""
        self._tunnels: Final[dict[int, _Tunnel]] = {}
        self._udp: UDPSocket | None = None
        self._bus: Final = anyio.Lock()

    async def run(self, host: str, port: int, *, task_status: TaskStatus[int] = anyio.TASK_STATUS_IGNORED) -> None:
        """Serve until cancelled, reporting the port once started."""
        async with await anyio.create_udp_socket(local_host=host, local_port=port) as self._udp:
            own = self._udp.extra(anyio.abc.SocketAttribute.local_port)
            task_status.started(own)
            async for data, where in self._udp:
                try:
                    body = KNXIPFrame.from_knx(data)[0].body
                except (XKNXException, ValueError, IndexError):
                    continue
                async with self._bus:
                    await self._take(body, where, HPAI(host, own))

    async def say(self, address: int, payload: Payload) -> None:
        """Simulate a device's write to a group address."""
        async with self._bus:
            await self._say(address, payload)

    async def _say(self, address: int, payload: Payload) -> None:
        await self._broadcast(Telegram(GroupAddress(address), payload=GroupValueWrite(payload), source_address=DEVICE))
        await self._obey(address, payload)

    async def _obey(self, address: int, payload: Payload) -> None:
        """Take a write, whoever has sent it."""
        if address == COMMAND and self.house.thermostat is not None:
            for status, state in self.house.thermostat.obey(payload).items():
                await self._say(status, state)
            return
        if self.house.blind is not None:
            self.house.blind.obey(address, payload)
        self.house.values[address] = payload
        report = self.house.reports.get(address)
        if report is not None and report not in self.house.silent:
            await self._say(report, payload)

    async def _take(self, body: KNXIPBody, where: tuple[str, int], own: HPAI) -> None:
        if isinstance(body, ConnectRequest):
            await self._open(body, where, own)
        elif isinstance(body, ConnectionStateRequest):
            self.heartbeats += 1
            if self.loses_every and self.heartbeats % self.loses_every == 0:
                return
            known = body.communication_channel_id in self._tunnels
            if known:
                self._tunnels[body.communication_channel_id].heard_at = anyio.current_time()
            status = ErrorCode.E_NO_ERROR if known else ErrorCode.E_CONNECTION_ID
            await self._send(ConnectionStateResponse(body.communication_channel_id, status), where)
        elif isinstance(body, DisconnectRequest):
            self._tunnels.pop(body.communication_channel_id, None)
            await self._send(DisconnectResponse(body.communication_channel_id), where)
        elif isinstance(body, TunnellingRequest) and body.communication_channel_id in self._tunnels:
            await self._send(TunnellingAck(body.communication_channel_id, body.sequence_counter), where)
            tunnel = self._tunnels[body.communication_channel_id]
            if body.sequence_counter != tunnel.received:
                tunnel.received = body.sequence_counter
                await self._pass_on(tunnel, body)

    async def _open(self, request: ConnectRequest, where: tuple[str, int], own: HPAI) -> None:
        for number, old in list(self._tunnels.items()):
            if old.heard_at + TUNNEL_S < anyio.current_time():
                del self._tunnels[number]
        free = next((number for number in range(1, MAX_TUNNELS + 1) if number not in self._tunnels), None)
        if free is None:
            unused = ConnectResponseData(individual_address=DEVICE)  # xknx cannot encode a response without it
            await self._send(ConnectResponse(status_code=ErrorCode.E_NO_MORE_CONNECTIONS, crd=unused), where)
            return
        endpoint = request.data_endpoint
        data = where if endpoint.route_back else (endpoint.ip_addr, endpoint.port)
        tunnel = self._tunnels[free] = _Tunnel(data, IndividualAddress(f"1.1.{100 + free}"))
        crd = ConnectResponseData(individual_address=tunnel.address)
        await self._send(ConnectResponse(free, data_endpoint=own, crd=crd), where)

    async def _pass_on(self, tunnel: _Tunnel, request: TunnellingRequest) -> None:
        cemi = CEMIFrame.from_knx(request.raw_cemi)
        if not isinstance(cemi.data, CEMILData):
            return
        await self._tunnel(tunnel, b"\x2e" + request.raw_cemi[1:])  # the confirmation
        telegram = cemi.data.telegram()
        telegram.source_address = tunnel.address
        await self._broadcast(telegram, besides=tunnel)
        address = telegram.destination_address
        if not isinstance(address, GroupAddress):
            return
        if isinstance(telegram.payload, GroupValueRead):
            self.house.telegrams.append((address.raw, None))
            value = self.house.answer(address.raw)
            if value is not None:
                await self._broadcast(Telegram(address, payload=GroupValueResponse(value), source_address=DEVICE))
        elif isinstance(telegram.payload, GroupValueWrite):
            payload = telegram.payload.value
            self.house.telegrams.append((address.raw, payload))
            await self._obey(address.raw, payload)

    async def _broadcast(self, telegram: Telegram, besides: _Tunnel | None = None) -> None:
        data = CEMILData.init_from_telegram(telegram)
        raw = CEMIFrame(code=CEMIMessageCode.L_DATA_IND, data=data).to_knx()
        for tunnel in list(self._tunnels.values()):
            if tunnel is not besides:
                await self._tunnel(tunnel, raw)

    async def _tunnel(self, tunnel: _Tunnel, cemi: bytes) -> None:
        channel = next(number for number, known in self._tunnels.items() if known is tunnel)
        for _ in range(2 if self.repeats_frames else 1):
            await self._send(TunnellingRequest(channel, tunnel.sequence, cemi), tunnel.where)
        tunnel.sequence = (tunnel.sequence + 1) & 255

    async def _send(self, body: KNXIPBody, where: tuple[str, int]) -> None:
        assert self._udp is not None
        await self._udp.sendto(KNXIPFrame.init_from_body(body).to_knx(), *where)


def lamps(count: int = LAMPS) -> Installation:
    """Create an installation of lamps, all switched off."""
    first, states = address_number("1/0/1"), address_number("1/1/1")
    off = Datapoint("1.001").encode(False)
    reports = {first + number: states + number for number in range(count)}
    return Installation(dict.fromkeys(reports.values(), off), reports)


async def _send_temperatures(gateway: Gateway) -> None:
    seconds = 0
    while True:
        temperature = round(21 + 2 * math.sin(seconds / 300), 2)
        await gateway.say(address_number("4/0/1"), Datapoint("9.001").encode(temperature))
        await anyio.sleep(10)
        seconds += 10


async def drive_blind(gateway: Gateway, step_s: float = 1.0) -> None:
    """Add a blind to the installation, and move it until cancelled."""
    blind = gateway.house.blind = Blind()
    gateway.house.values[POSITION_STATE] = blind.state()
    while True:
        await anyio.sleep(step_s)
        if blind.step():
            await gateway.say(POSITION_STATE, blind.state())


async def _run(host: str, port: int) -> None:
    gateway = Gateway(lamps())
    gateway.house.thermostat = Thermostat()
    async with until_signal() as tasks:
        port = await tasks.start(gateway.run, host, port)
        tasks.start_soon(_send_temperatures, gateway)
        tasks.start_soon(drive_blind, gateway)
        announce(f"simulated KNX gateway on {host}:{port}")


def main(argv: Sequence[str] | None = None) -> int:
    """Serve until interrupted, and return the exit status."""
    return run_simulator(_run, simulator_parser("knx", "A simulated KNX gateway.", 3671, "UDP port").parse_args(argv))


if __name__ == "__main__":
    sys.exit(main())

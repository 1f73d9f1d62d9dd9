"""The devices of a house: the simulators that come with the agents, with channels that record what happens to them."""

from __future__ import annotations

import errno
from collections.abc import Mapping, Sequence
from copy import deepcopy
from typing import TYPE_CHECKING, Any, ClassVar, Final

import anyio

from kvagents.framework.errors import Failed
from kvnode.data.clock import SYSTEM

from .network import HOST
from .programs import Place, Program
from .wiring import Cause, Channel, Move, Role

if TYPE_CHECKING:
    from kvagents.gpio.simulated import SimulatedChip
    from kvagents.knx.simulated import Gateway
    from kvagents.modbus.registers import Table

CHANNELS: Final = 32
POLL_S: Final = 3
"""The interval at which values are polled, or sent by a sensor."""
STALE_AFTER_S: Final = 15
_AT_FIRST: Final = {"setpoint": 0, "sensor": 0, "counter": 0, "blind": 100, "tilt": 100, "door": 100}


class SimulatedDevice(Program):
    """A simulated device. A subclass serves its protocol in :meth:`main`, and says how its agent is configured.

    While it `refuses`, it carries out no writes. While it `garbles`, its sensors report nonsense.
    """

    kind: ClassVar[str]
    """The kind of its agent."""
    roles: ClassVar[tuple[Role, ...]]
    is_witness: ClassVar[bool] = True
    """True if its agent dials it over the network."""

    def __init__(self, place: Place) -> None:
        super().__init__(place.name, place)
        self.channels: Final[list[Channel]] = []
        self.secrets: dict[str, Any] = {}
        """The content of its agent's secrets file."""
        self.refuses = False
        self.garbles = False
        self.sleeps = False
        self.redial_s = 5.0
        """The pause of an MQTT device between two attempts to reach its broker."""
        self.habit = ""
        """An MQTT device `loses` every other command, `lags` behind them, `stutters` its old state first, or
        `jams` its doors.
        """

    def agent_entry(self) -> dict[str, Any]:
        """Return the entry of its agent."""
        return {"host": self.place.address}

    def agent_options(self) -> dict[str, Any]:
        """Return the local options of its agent."""
        return {}

    def servers(self, host: Place) -> list[Program]:
        """Return the programs that it needs on a host of its agent, such as a broker."""
        return []

    def entry(self, channel: Channel) -> dict[str, Any]:
        """Return the entry that binds a channel to its path."""
        raise NotImplementedError

    def entries(self, path: str, channel: Channel) -> dict[str, Any]:
        """Return all entries of a channel, whose own one is at `path`."""
        return {path: self.entry(channel) | channel.attributes}

    def wire(self, path: str, role: Role, attributes: Mapping[str, Any]) -> Channel:
        """Add a channel. Raises ValueError."""
        if role not in self.roles or len(self.channels) == CHANNELS:
            raise ValueError(f"a {self.kind} device has up to {CHANNELS} channels of: {', '.join(self.roles)}")
        channel = Channel(path, role, self.name, len(self.channels), dict(attributes))
        self.channels.append(channel)
        self.record(channel, _AT_FIRST.get(role, False), "power")
        self._show(channel)
        return channel

    def replace(self, channel: Channel) -> Channel:
        """Continue a channel's history on a new output, and return the former one. Raises ValueError."""
        if len(self.channels) == CHANNELS:
            raise ValueError(f"all {CHANNELS} channels are in use")
        former = deepcopy(channel)
        former.path = f"former.{channel.path}"
        self.channels[channel.number] = former
        channel.number = len(self.channels)
        self.channels.append(channel)
        self.record(channel, _AT_FIRST.get(channel.role, False), "power")
        self._show(channel)
        return former

    def _show(self, channel: Channel) -> None:
        """Make the value of a new channel known to the bus."""

    def record(self, channel: Channel, value: Any, cause: Cause) -> None:
        """Note a channel's new value."""
        channel.moves.append(Move(anyio.current_time(), value, cause))

    async def turn(self, channel: Channel, value: Any) -> None:
        """Change an input, or operate the wall switch of an output. Raises ValueError."""
        if self.is_running or channel.role not in ("relay", "action", "setpoint"):
            self.record(channel, value, "hand")

    def wake(self) -> None:
        """Stop sleeping."""
        self.sleeps = False

    def _keep_state(self) -> None:
        for channel in self.channels:
            if channel.role in ("relay", "group"):
                self.record(channel, False, "power")


class Gpio(SimulatedDevice):
    """A GPIO chip. Its outputs have no wall switch."""

    kind = "gpio"
    roles = ("relay", "contact", "counter")
    is_witness = False
    _chip: SimulatedChip | None = None

    def agent_entry(self) -> dict[str, Any]:
        """Return the entry of its agent."""
        return {"chip": f"sim:{self.place.address}"}

    def entry(self, channel: Channel) -> dict[str, Any]:
        """Return the entry of a line."""
        if channel.role == "relay":
            return {"line": channel.number, "mode": "write", "state": channel.path, "src": True}
        return {"line": channel.number, "mode": "count" if channel.role == "counter" else "read", "dest": channel.path}

    async def main(self) -> None:
        """Serve the chip."""
        from kvagents.gpio.simulated import SimulatedChip, serving

        device = self

        class Chip(SimulatedChip):
            def only_takes_hold(self, line: int, active: bool) -> bool:
                """Return True if an undriven pin is to be held at the level that it has."""
                return not self._lines[line].is_output and active == self.level(line)

            def answer(self, owner: Any, asked: Mapping[str, Any]) -> Any:
                if asked["do"] == "set" and device.refuses:
                    raise OSError(errno.EIO, "Input/output error")
                is_write = asked["do"] == "set" and not self.only_takes_hold(asked["line"], asked["active"])
                answer = super().answer(owner, asked)
                if is_write and asked["line"] < len(device.channels):
                    device.record(device.channels[asked["line"]], self.level(asked["line"]), "agent")
                return answer

        self._chip = chip = Chip([""] * CHANNELS, clock=SYSTEM.steady)
        for channel in self.channels:
            chip.pull(channel.number, channel.role == "contact" and channel.value)
        async with serving(chip, HOST, self.place.port):
            await anyio.sleep_forever()

    async def turn(self, channel: Channel, value: Any) -> None:
        """Change an input. A counter gets as many pulses as it lacks."""
        if channel.role == "relay":
            raise ValueError("a GPIO output has no wall switch")
        levels = [True, False] * (value - channel.value) if channel.role == "counter" else [value]
        await super().turn(channel, value)
        for level in levels:
            if self.is_running and self._chip is not None:
                self._chip.pull(channel.number, level)


class Modbus(SimulatedDevice):
    """A Modbus TCP unit. A sensor is a float in two input registers, a setpoint a holding register, all else a coil."""

    kind = "modbus"
    roles = ("relay", "action", "setpoint", "contact", "sensor")
    most = 0xFFFF
    """Its setpoints go no higher than this."""

    def entry(self, channel: Channel) -> dict[str, Any]:
        """Return the entry of a register."""
        read = {"dest": channel.path, "interval": POLL_S}
        if channel.role == "sensor":
            place = {"register": 2 * channel.number, "register_type": "input", "type": "f32"}
            return place | read | {"stale_after": STALE_AFTER_S}
        if channel.role == "setpoint":
            return {"register": channel.number, "register_type": "holding", "src": True} | read
        coil = {"register": channel.number, "register_type": "coil"}
        if channel.role == "action":
            return coil | {"state": channel.path, "src": True, "action": True}
        return coil | read | ({"src": True} if channel.role == "relay" else {})

    async def main(self) -> None:
        """Serve the unit."""
        from kvagents.modbus.serve import listening

        async with listening(HOST, self.place.port) as units:
            with units.serving(1, self):
                await anyio.sleep_forever()

    def read(self, table: Table, address: int, count: int) -> Sequence[int]:
        """Answer a read."""
        from kvagents.modbus.registers import Register, Table

        words = [0] * (2 * CHANNELS)
        for channel in self.channels:
            if table is not Table.INPUT:
                words[channel.number] = int(channel.value)
            elif channel.role == "sensor":
                true = Register(1, table, 0, "f32").encode(channel.value)
                words[2 * channel.number : 2 * channel.number + 2] = (0x7FC0, 0) if self.garbles else true  # NaN
        return words[address : address + count]

    async def write(self, table: Table, address: int, values: Sequence[int]) -> None:
        """Carry out a write."""
        if self.refuses:
            raise Failed("refused", "the device refuses")
        for channel, value in zip(self.channels[address:], values, strict=False):
            self.record(channel, bool(value) if table.has_bits else value, "agent")
            if channel.role == "setpoint" and value > self.most:
                self.record(channel, self.most, "limit")


class Knx(SimulatedDevice):
    """A KNX gateway and its bus. Channel N takes commands at 1/0/N, and reports at 1/1/N."""

    kind = "knx"
    roles = ("relay", "action", "contact", "sensor")
    _COMMANDS: Final = 1 << 11
    _STATES: Final = _COMMANDS + (1 << 8)
    _gateway: Gateway | None = None

    def entry(self, channel: Channel) -> dict[str, Any]:
        """Return the entry of a group address."""
        command, state = f"1/0/{channel.number}", f"1/1/{channel.number}"
        if channel.role == "sensor":
            return {"address": state, "dpt": "9.001", "dest": channel.path, "stale_after": STALE_AFTER_S}
        if channel.role == "contact":
            return {"address": state, "dpt": "1.001", "dest": channel.path}
        if channel.role == "action":
            return {"address": command, "dpt": "1.001", "state": channel.path, "src": True, "action": True}
        return {"address": command, "state_address": state, "dpt": "1.001", "dest": channel.path, "src": True}

    async def main(self) -> None:
        """Serve the gateway. Sensors send their values at intervals."""
        from kvagents.knx.simulated import Installation

        from .knx_gateway import StrictGateway

        device = self

        class Actuators(list[Any]):
            """The gateway appends each telegram before it looks up where the actuator reports."""

            def append(self, telegram: Any) -> None:
                reports.clear()
                address, payload = telegram
                number = address - device._COMMANDS
                if payload is not None and 0 <= number < len(device.channels) and not device.refuses:
                    device.record(device.channels[number], bool(payload.value), "agent")
                    reports[address] = device._STATES + number

        reports: dict[int, int] = {}
        self._gateway = gateway = StrictGateway(Installation({}, reports, Actuators()))
        for channel in self.channels:
            self._show(channel)
        async with anyio.create_task_group() as tasks:
            await tasks.start(gateway.run, HOST, self.place.port)
            while True:
                await anyio.sleep(POLL_S)
                for channel in [channel for channel in self.channels if channel.role == "sensor"]:
                    await gateway.say(self._STATES + channel.number, self._payload(channel))

    async def turn(self, channel: Channel, value: Any) -> None:
        """Change a value, and send it to the bus."""
        await super().turn(channel, value)
        if self.is_running and self._gateway is not None:
            await self._gateway.say(self._STATES + channel.number, self._payload(channel))

    def _show(self, channel: Channel) -> None:
        if self._gateway is not None:
            self._gateway.house.values[self._STATES + channel.number] = self._payload(channel)

    def _payload(self, channel: Channel) -> Any:
        from xknx.dpt.dpt_9 import DPTTemperature
        from xknx.dpt.payload import DPTArray, DPTBinary

        if channel.role != "sensor":
            return DPTBinary(int(channel.value))
        return DPTArray((0x7F, 0xFF)) if self.garbles else DPTTemperature.to_knx(channel.value)  # "invalid data"

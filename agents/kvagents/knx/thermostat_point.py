"""Follows a thermostat on the bus: its setpoint, the position of its control, and the waits for its reports.

The setpoints that a search passes through stay out of the tree, where they would look like a person's doing.
"""

from __future__ import annotations

from collections.abc import Callable
from contextlib import suppress
from dataclasses import dataclass, field
from typing import Any, Final

import anyio
from xknx.dpt.payload import DPTArray

from kvagents.framework import Failed, Link, Report
from kvagents.knx.bus import KnxConnection
from kvagents.knx.config import KnxPoint
from kvagents.knx.datapoints import Datapoint, address_text
from kvagents.knx.heard import Heard
from kvagents.knx.reported_setpoint import READ_S, ReportedSetpoint
from kvagents.knx.setpoint_origins import Origin, read_origins
from kvagents.knx.setpoint_search import Control
from kvagents.knx.state_reader import StateReader

FRESH_S: Final = 5.0
"""An older report is requested again before a search, since many thermostats do not send their changes."""
FROST_CELSIUS: Final = 10.0
HEAT_CELSIUS: Final = 35.0
"""A thermostat that jumps beyond these setpoints by itself, or is stuck there, is taken to protect the building."""
PROTECTION: Final = "protection"
"""The last element of the path of the warning about that."""


@dataclass(slots=True)
class Observations:
    """The observations during one search."""

    goal: float
    control: Control
    before: float
    """The setpoint on which the last write acts."""
    changes: list[float] = field(default_factory=list)
    """The setpoints that have been reported since the last write."""
    has_answer: bool = False
    unanswered_s: float = 0.0
    """For how long the last write was awaited in vain. A slow thermostat may still owe that answer."""
    is_operated: bool = False
    """True if a telegram has shown that someone else has moved the control."""


class ThermostatPoint(ReportedSetpoint):
    """All that is known of a thermostat, from its telegrams and from earlier commands."""

    def __init__(self, point: KnxPoint, link: Link, bus: KnxConnection) -> None:
        super().__init__(point, link, bus)
        self.link: Final = link
        assert point.shift is not None
        self.shift: Final = point.shift
        self.control = None if point.shift.datapoint is None else Control(point.shift.datapoint.number)
        self.status_address: int | None = None
        if point.shift.state_address != point.address and self.control is not Control.STEPS:
            self.status_address = point.shift.state_address
        self.status: tuple[Control, float] | None = None
        self.last_position: float | None = None
        self.last_goal: float | None = None
        """The goal of the last search, if the setpoint has followed it and nothing has changed it since."""
        self.former_setpoint: float | None = None
        """The setpoint before the last change, if no command has caused that."""
        self.command: Observations | None = None

    def begin(self) -> Callable[[], None]:
        """Follow the control and the status of the shift too."""
        point = self.point
        self._ends.append(self._bus.on(point.address, self._hear_position))
        self._ends.append(self._end_protection)
        if self.status_address is not None:
            self._ends.append(self._bus.on(self.status_address, self._hear_position))
            reader = StateReader(point, self.link, self._bus, self.status_address, answers=None, need=self._need)
            self._ends.append(reader.end)
        return super().begin()

    @property
    def setpoint(self) -> float:
        """The reported setpoint. Raises :class:`Failed`."""
        if self._reported is None:
            raise unreported(self.point.state_address)
        return float(self.point.datapoint.decode(self._reported))

    def _hear_position(self, heard: Heard) -> None:
        if not isinstance(heard.payload, DPTArray) or self.control is Control.STEPS:
            return
        control = Control.COUNT if len(heard.payload.value) == 1 else Control.KELVIN
        try:
            position = Datapoint(control.value).decode(heard.payload)
        except ValueError as error:
            self.link.failed(self.point.path, "type", f"a telegram to {address_text(heard.address)}: {error}")
            return
        self.control = self.control or control
        self._note_heard(heard.address)
        if heard.address == self.status_address:
            self.status = control, position
        elif position != self.last_position:
            self.last_position = position
            self.last_goal = None

    def _note_change(self, before: float) -> None:
        super()._note_change(before)
        self.former_setpoint = None
        if self.command is not None:
            self.command.changes.append(self.setpoint)
            return
        self.former_setpoint = before
        self.last_goal = None
        if self.status_address is not None:
            self._heard_at.pop(self.status_address, None)  # a change of mode may have cleared the shift

    def _publish(self, value: Any, report: Report) -> None:
        if self.command is not None:
            return
        has_waiting_command = self.point.path in self.link.outputs.absent and self.has_value_to_deliver()
        if not is_protective(value):
            self._end_protection()
        if has_waiting_command and self._feed is not None and self.point.input is not None:
            with suppress(Failed):  # a reading would cancel the command, as a change at the device does
                self._feed.show(self.point.input.converter.to_tree(value))
                return
        super()._publish(value, report)

    def show_setpoint(self) -> None:
        """Write the reported setpoint to the tree."""
        self._publish(self.setpoint, Report.STATE)

    def note_operated(self) -> None:
        """Note that a person has set the thermostat."""
        self._note_wall_switch()

    def _note_wall_switch(self, asked: Any = None) -> None:
        self.last_goal = None
        if self.command is not None:
            self.command.is_operated = True
        super()._note_wall_switch(asked)

    def reported_position(self, control: Control) -> float | None:
        """Return the position according to the status. Some thermostats take a count, but report kelvin."""
        if self.status is None:
            return None
        unit, number = self.status
        step = self.shift.step
        if unit is control or number == 0:
            return number
        if step is None:
            return None
        return round(number / step) if control is Control.COUNT else number * step

    @property
    def origins(self) -> list[Origin]:
        """The places to which a ``restore`` can return."""
        return read_origins(self.part.origins)

    @origins.setter
    def origins(self, origins: list[Origin]) -> None:
        is_control_loop = self.part.watchdog.is_leased  # which must not wear out the disk
        self.part.origins = None if is_control_loop else [origin._asdict() for origin in origins]

    def _end_protection(self) -> None:
        self.link.outputs.away(self.point.path, None)
        self.link.works(self.point.path / PROTECTION)

    async def write(self, control: Control, position: float) -> None:
        """Send a position of the control."""
        if control is Control.STEPS:
            payload = Datapoint(control.value).encode(position > (self.last_position or 0.0))
        else:
            payload = Datapoint(control.value).encode(round(position) if control is Control.COUNT else position)
        await self._send(payload)
        self.last_position = position

    async def refresh(self, address: int) -> None:
        """Read an address, unless it has just reported."""
        since = anyio.current_time() - FRESH_S
        if self.point.read_s is not None and not self.has_heard(address, since=since):
            await self._bus.read(address)
            await self.wait(lambda: self.has_heard(address, since=since), READ_S)


def unreported(address: int) -> Failed:
    """Return the error for an address whose value is needed, but unknown."""
    return Failed("no_answer", f"the shift cannot be computed until {address_text(address)} has reported")


def is_protective(setpoint: float) -> bool:
    """Return True for a setpoint that is too low or too high for a room in use."""
    return not FROST_CELSIUS < setpoint < HEAT_CELSIUS

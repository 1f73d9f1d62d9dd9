"""Runs the setpoint of a thermostat: the telegrams and the waiting around a ``SetpointSearch``.

The setpoints that a search passes through stay out of the tree, where they would look like a person's doing.
"""

from __future__ import annotations

import math
from collections.abc import Callable
from contextlib import suppress
from dataclasses import dataclass, field, replace
from typing import Any, Final, cast

import anyio
from xknx.dpt.payload import DPTArray

from kvagents.framework import Failed, Link
from kvagents.framework.driving.driver_interface import DriverInterface
from kvagents.knx.bus import Heard, KnxConnection
from kvagents.knx.config import KnxPoint
from kvagents.knx.datapoints import Datapoint, address_text
from kvagents.knx.point import ANSWER_S, ServedPoint
from kvagents.knx.setpoint_search import ROUNDING_K, Assumptions, Control, Disturbed, SetpointSearch, Unreached, is_same
from kvagents.knx.state_reader import StateReader
from kvnode.data.errors import Severity

READ_S: Final = 0.5
"""The wait for the answer to a read request, and for a report before one is requested."""
SLOWEST_S: Final = 10.0
"""The wait for a changed setpoint, until the thermostat has shown how quick it is."""
USUAL_S: Final = 2.0
"""The same after a write that may well change nothing."""
QUIET_S: Final = 0.15
"""An answer can take several telegrams, and is complete this long after the first."""
FRESH_S: Final = 5.0
"""An older report is requested again before a search, since many thermostats do not send their changes."""
FROST_CELSIUS: Final = 10.0
HEAT_CELSIUS: Final = 35.0
"""From these setpoints on, a thermostat is taken to protect the building."""
NEARBY_K: Final = 3.0
"""A goal this close to such a setpoint is tried anyway: a garage may be kept at 8 °C."""
PROTECTION: Final = "protection"
"""The last element of the path of the warning about that."""


class _Superseded(Exception):
    """The output has a newer value."""


@dataclass(slots=True)
class _Command:
    """The observations during one search."""

    goal: float
    control: Control
    before: float
    """The setpoint on which the last write acts."""
    changes: list[float] = field(default_factory=list)
    """The setpoints that have been reported since the last write."""
    slowest_answer_s: float | None = None
    may_owe_answer: bool = False
    """True if the wait for the last answer was too short for a slow thermostat."""
    is_disturbed: bool = False


class ServedSetpoint(ServedPoint):
    """Serves a setpoint that is reported at one address, and set through another."""

    def __init__(self, point: KnxPoint, link: Link, bus: KnxConnection) -> None:
        super().__init__(point, link, bus)
        self._control: Control | None = Control.CELSIUS
        self._status_address: int | None = None
        if point.shift is not None:
            self._control = None if point.shift.datapoint is None else Control(point.shift.datapoint.number)
            if point.shift.state_address != point.address and self._control is not Control.STEPS:
                self._status_address = point.shift.state_address
        self._status: tuple[Control, float] | None = None
        self._heard_at: Final[dict[int, float]] = {}
        self._last_position: float | None = None
        self._last_goal: float | None = None
        """The goal of the last search, if the setpoint has followed it and nothing has changed it since."""
        self._command: _Command | None = None

    def begin(self) -> Callable[[], None]:
        """Follow the control and the status of the shift too."""
        point = self._point
        self._ends.append(self._bus.on(point.address, self._hear_position))
        self._ends.append(self._end_protection)
        if self._status_address is not None:
            self._ends.append(self._bus.on(self._status_address, self._hear_position))
            reader = StateReader(point, self._link, self._bus, self._status_address, answers=None, need=self._need)
            self._ends.append(reader.end)
        return super().begin()

    @property
    def setpoint(self) -> float:
        """The reported setpoint. Raises :class:`Failed`."""
        if self._reported is None:
            raise _unreported(self._point.state_address)
        return float(self._point.datapoint.decode(self._reported))

    # -- from the bus ------------------------------------------------------------------------------------------

    def _hear_position(self, heard: Heard) -> None:
        if not isinstance(heard.payload, DPTArray) or self._control is Control.STEPS:
            return
        control = Control.COUNT if len(heard.payload.value) == 1 else Control.KELVIN
        try:
            position = Datapoint(control.value).decode(heard.payload)
        except ValueError as error:
            self._link.failed(self._point.path, "type", f"a telegram to {address_text(heard.address)}: {error}")
            return
        self._control = self._control or control
        self._note_heard(heard.address)
        if heard.address == self._status_address:
            self._status = control, position
        elif position != self._last_position:
            self._last_position = position
            self._last_goal = None

    def _hear(self, heard: Heard) -> None:
        before = self._reported
        super()._hear(heard)
        if heard.payload is None:
            return
        self._note_heard(self._point.state_address)
        if before is None or is_same(self.setpoint, self._point.datapoint.decode(before)):
            return
        if self._command is not None:
            self._command.changes.append(self.setpoint)
            return
        self._last_goal = None
        if self._status_address is not None:
            self._heard_at.pop(self._status_address, None)  # a change of mode may have cleared the shift

    def _note_heard(self, address: int) -> None:
        self._heard_at[address] = anyio.current_time()
        if self._heard is not None:
            self._heard.set()

    def _publish(self, value: Any) -> None:
        if self._command is not None:
            return
        has_waiting_command = self._point.path in self._link.outputs.absent and self._has_value_to_deliver()
        if not _is_protective(value):
            self._end_protection()
        if has_waiting_command and self._feed is not None and self._point.input is not None:
            with suppress(Failed):  # a reading would cancel the command, as a change at the device does
                self._feed.show(self._point.input.converter.to_tree(value))
                return
        super()._publish(value)

    def _note_wall_switch(self) -> None:
        self._last_goal = None
        if self._command is not None:
            self._command.is_disturbed = True
        super()._note_wall_switch()

    # -- a command ---------------------------------------------------------------------------------------------

    async def _set(self, value: Any) -> Any:
        """Search for a temperature, and return the setpoint at which that has ended."""
        goal = self._point.datapoint.decode(self._encode(value))
        await self._refresh(self._point.state_address)
        if self._control is Control.CELSIUS and (self._reported is None or self._is_lost):
            return await super()._set(value)
        if self._is_lost:
            raise _unreported(self._point.state_address)
        if self._is_protecting(goal):
            await self._leave_protection(goal)
        try:
            if not self._is_at(goal):
                await self._search(goal)
            elif self._point.output is not None and self._point.output.rules.repeat_s is not None:
                await self._repeat(goal)
        except _Superseded:
            return None
        return value if is_same(goal, self.setpoint) else self.setpoint

    def _is_at(self, goal: float) -> bool:
        is_rounded = goal == self._last_goal and abs(goal - self.setpoint) < ROUNDING_K
        return is_rounded or is_same(goal, self.setpoint)

    async def _repeat(self, goal: float) -> None:
        if self._control is Control.STEPS or self._control is None:
            return
        if self._last_goal is None or self._last_position is None:
            await self._search(goal)
        else:
            await self._write(self._control, self._last_position)

    async def _search(self, goal: float) -> None:
        if self._status_address is not None:
            await self._refresh(self._status_address)
            if self._status is None:
                raise _unreported(self._status_address)
        elif self._last_position is None and self._control is not Control.STEPS:
            await self._refresh(self._point.address)  # only now, since an actuator may obey the answer
        if self._control is None:
            raise _unreported(self._point.address)
        search = SetpointSearch(self, self._control, self._assumptions(self._control))
        if self._control is Control.STEPS:
            self._last_position = 0.0  # each search counts them anew
        began_at = anyio.current_time()
        self._command = _Command(goal, self._control, self.setpoint)
        self._last_goal = None
        is_disturbed = False
        try:
            await search.reach(goal)
            self._last_goal = goal if search.follows else None
        except Disturbed:
            is_disturbed = True
        except Unreached as reason:
            raise self._failure(goal, reason, began_at) from None
        finally:
            self._command = None
            if self._has_heard(self._point.state_address, since=began_at):
                self._publish(self.setpoint)
        if is_disturbed and self._is_protecting(goal):
            raise self._await_end_of_protection(goal)
        if is_disturbed:
            self._note_wall_switch()

    def _failure(self, goal: float, reason: Unreached, began_at: float) -> Failed:
        state_address = self._point.state_address
        if not self._has_heard(state_address, since=began_at):
            return Failed("no_answer", f"{address_text(state_address)} does not report a new state")
        control = "setpoint" if self._point.shift is None else "shift"
        attempt = f"to {goal:g} °C through its {control} at {address_text(self._point.address)}"
        message = f"the thermostat is at {self.setpoint:g} °C, and cannot be set {attempt}: {reason}"
        if self._point.shift is None:
            message += f"; that address was left at {self._last_position:g} °C"
        return Failed("out_of_range", message)

    def _assumptions(self, control: Control) -> Assumptions:
        shift = self._point.shift
        follows = self._last_goal is not None
        if control is Control.STEPS:
            return Assumptions(position=0.0, follows=follows)
        has_arrived = self._last_goal is not None and is_same(self._last_goal, self.setpoint)
        position = self._last_position if has_arrived else None
        assumptions = Assumptions(position=position, last_position=self._last_position, follows=follows)
        if shift is None:
            return assumptions
        if (reported := self._reported_position(control)) is not None:
            position = reported
        return replace(assumptions, position=position, gain=shift.step, min_shift_k=shift.min, max_shift_k=shift.max)

    def _reported_position(self, control: Control) -> float | None:
        """Return the position according to the status. Some thermostats take a count, but report kelvin."""
        if self._status is None or self._point.shift is None:
            return None
        unit, number = self._status
        step = self._point.shift.step
        if unit is control or number == 0:
            return number
        if step is None:
            return None
        return round(number / step) if control is Control.COUNT else number * step

    # -- frost and heat protection -----------------------------------------------------------------------------

    def _is_protecting(self, goal: float) -> bool:
        return _is_protective(self.setpoint) and self._last_goal is None and abs(goal - self.setpoint) > NEARBY_K

    async def _leave_protection(self, goal: float) -> None:
        """Raise :class:`Failed`, unless the thermostat takes temperatures, and had only been turned down."""
        if self._control is Control.CELSIUS:
            await self._write(Control.CELSIUS, goal)
            await self._await_report(lambda: not self._is_protecting(goal), ANSWER_S)
        if self._is_protecting(goal):
            raise self._await_end_of_protection(goal)

    def _await_end_of_protection(self, goal: float) -> Failed:
        """Count the thermostat as away, so that it gets the wish or hold in force when the window is shut."""
        danger = "frost" if self.setpoint <= FROST_CELSIUS else "heat"
        message = (
            f"the thermostat is in {danger} protection at {self.setpoint:g} °C, and cannot be set to {goal:g} °C: "
            "shut the window, or change its mode"
        )
        self._link.outputs.away(self._point.path, message)
        self._link.failed(self._point.path / PROTECTION, "unavailable", message, Severity.WARNING)
        return Failed("unavailable", message)

    def _end_protection(self) -> None:
        self._link.outputs.away(self._point.path, None)
        self._link.works(self._point.path / PROTECTION)

    # -- one write and its answer ------------------------------------------------------------------------------

    async def turn(self, position: float, *, expects_change: bool) -> float:
        """Write a position, and return by how much that has moved the setpoint. Raises :class:`Disturbed`."""
        command = self._command
        assert command is not None
        if command.changes and self._has_value_to_deliver():  # a write without a visible effect has to be undone first
            raise _Superseded
        command.changes.clear()
        command.before = self.setpoint
        position_before = self._reported_position(command.control)
        patience_s = self._patience_s_for(command, expects_change=expects_change)
        await self._write(command.control, position)
        moved_k = await self._await_answer(command, patience_s)
        reported = self._reported_position(command.control)
        if reported is not None and position_before is not None:
            lowest, highest = sorted((position_before, position))
            command.is_disturbed |= not lowest - ROUNDING_K <= reported <= highest + ROUNDING_K
        if command.is_disturbed or _has_changed_twice(command):
            raise Disturbed
        if abs(moved_k) > NEARBY_K and self._is_protecting(command.goal):
            raise Disturbed
        return moved_k

    async def _await_answer(self, command: _Command, patience_s: float) -> float:
        sent_at = anyio.current_time()
        await self._await_report(lambda: bool(command.changes) or command.is_disturbed, patience_s)
        if not command.changes:
            command.may_owe_answer = patience_s == USUAL_S
            return 0.0
        answered_at = anyio.current_time()
        may_be_owed_answer = command.may_owe_answer and answered_at > sent_at + READ_S / 2
        command.may_owe_answer = False
        if may_be_owed_answer and await self._wait(lambda: len(command.changes) > 1, USUAL_S + 2 * READ_S):
            command.before = command.changes.pop(0)
            answered_at = anyio.current_time()
        command.slowest_answer_s = max(command.slowest_answer_s or 0.0, answered_at - sent_at)
        await anyio.sleep(QUIET_S)
        return self.setpoint - command.before

    def _patience_s_for(self, command: _Command, *, expects_change: bool) -> float:
        if command.slowest_answer_s is not None:
            return min(2 * command.slowest_answer_s + READ_S, SLOWEST_S)
        is_shifted = self._status is not None and self._status[1] != 0
        return SLOWEST_S if expects_change or is_shifted else USUAL_S

    def _has_value_to_deliver(self) -> bool:
        driver = cast("DriverInterface | None", self._link.outputs.drivers.get(self._point.path))
        return driver is not None and driver.part.delivery not in (None, driver.part.writing)

    async def _write(self, control: Control, position: float) -> None:
        if control is Control.STEPS:
            payload = Datapoint(control.value).encode(position > (self._last_position or 0.0))
        else:
            payload = Datapoint(control.value).encode(round(position) if control is Control.COUNT else position)
        await self._send(payload)
        self._last_position = position

    async def _await_report(self, has_come: Callable[[], bool], patience_s: float) -> None:
        """Wait for a report, and request it at growing intervals."""
        deadline = anyio.current_time() + patience_s
        pause_s = READ_S
        while not await self._wait(has_come, min(pause_s, deadline - anyio.current_time())):
            await self._ask()
            if anyio.current_time() >= deadline:
                await self._wait(has_come, READ_S)
                return
            pause_s *= 2

    async def _refresh(self, address: int) -> None:
        since = anyio.current_time() - FRESH_S
        if self._point.read_s is not None and not self._has_heard(address, since=since):
            await self._bus.read(address)
            await self._wait(lambda: self._has_heard(address, since=since), READ_S)

    def _has_heard(self, address: int, *, since: float) -> bool:
        return self._heard_at.get(address, -math.inf) >= since

    async def _wait(self, is_done: Callable[[], bool], limit_s: float) -> bool:
        with anyio.move_on_after(limit_s):
            while not is_done():
                self._heard = anyio.Event()
                await self._heard.wait()
        return is_done()


def _has_changed_twice(command: _Command) -> bool:
    """Return True if a second change has followed the answer, and is more than a thermostat that corrects itself."""
    if len(command.changes) < 2:
        return False
    *_, earlier, later = command.changes
    return command.control is Control.STEPS or abs(later - command.goal) >= abs(earlier - command.goal) + ROUNDING_K


def _is_protective(setpoint: float) -> bool:
    return not FROST_CELSIUS < setpoint < HEAT_CELSIUS


def _unreported(address: int) -> Failed:
    return Failed("no_answer", f"the shift cannot be computed until {address_text(address)} has reported")

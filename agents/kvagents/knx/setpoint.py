"""Runs the setpoint of a thermostat: the telegrams and the waiting around a ``SetpointSearch``.

The setpoints that a search passes through stay out of the tree, where they would look like a person's doing.
"""

from __future__ import annotations

import math
from collections.abc import Callable, Iterator
from contextlib import contextmanager, suppress
from dataclasses import dataclass, field, replace
from typing import Any, Final, cast

import anyio
from xknx.dpt.payload import DPTArray

from kvagents.framework import Failed, Link
from kvagents.framework.driving.driver_interface import DriverInterface, Loss, PartState
from kvagents.knx.bus import Heard, KnxConnection
from kvagents.knx.config import KnxPoint
from kvagents.knx.datapoints import Datapoint, Payload, address_text
from kvagents.knx.point import ANSWER_S, ServedPoint
from kvagents.knx.running_points import ModeWrite, points_on
from kvagents.knx.setpoint_origins import Origin, after_move, read_origins, with_origin
from kvagents.knx.setpoint_search import (
    LARGEST_REDUCTION_K,
    ROUNDING_K,
    Assumptions,
    Control,
    Disturbed,
    SetpointSearch,
    Unreached,
    is_same,
)
from kvagents.knx.state_reader import StateReader
from kvnode.core.path import Path
from kvnode.data.errors import Severity
from kvnode.model.holds import RESTORES
from kvnode.model.outcomes import Outcome

READ_S: Final = 0.5
"""The wait for the answer to a read request, and for a report before one is requested."""
SLOWEST_S: Final = 10.0
"""The wait for a changed setpoint, until the thermostat has shown how quick it is."""
CYCLE_S: Final = 35.0
"""The same for a temperature that is sent as it is. Some devices report only every half minute."""
USUAL_S: Final = 2.0
"""The same after a write that may well change nothing."""
QUIET_S: Final = 0.15
"""An answer can take several telegrams, and is complete this long after the first."""
FRESH_S: Final = 5.0
"""An older report is requested again before a search, since many thermostats do not send their changes."""
FROST_CELSIUS: Final = 10.0
HEAT_CELSIUS: Final = 35.0
"""A thermostat that jumps beyond these setpoints by itself, or is stuck there, is taken to protect the building."""
NEARBY_K: Final = 3.0
"""A goal this close to such a setpoint is tried anyway: a garage may be kept at 8 °C."""
PROTECTION: Final = "protection"
RESTORE: Final = "restore"
"""The last elements of the paths of the warnings about that, and about a doubtful ``restore``."""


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
    has_answer: bool = False
    unanswered_s: float = 0.0
    """For how long the last write was awaited in vain. A slow thermostat may still owe that answer."""
    writes: int = 0
    is_operated: bool = False
    """True if a telegram has shown that someone else has moved the control."""


class ServedMode(ServedPoint):
    """Serves an operating mode, and notes its commands for the setpoints that have to wait for them."""

    def begin(self) -> Callable[[], None]:
        """Show the setpoints that there is a mode."""
        self._note(ModeWrite(-math.inf, is_change=False))
        return super().begin()

    async def _send(self, payload: Payload) -> None:
        self._note(ModeWrite(anyio.current_time(), is_change=payload != self._reported))
        await super()._send(payload)

    def _note_wall_switch(self) -> None:
        self._note(ModeWrite(anyio.current_time(), is_change=True))
        super()._note_wall_switch()

    def _note(self, write: ModeWrite) -> None:
        points_on(self._bus, self._point.bus).mode_writes[_room_of(self._point)] = write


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
        self._is_plain = False
        """True if that search has shown that the thermostat takes the setpoint itself."""
        self._unconfirmed: float | None = None
        """A temperature that was sent as it is, and that a slow thermostat may yet report."""
        self._former_setpoint: float | None = None
        """The setpoint before the last change, if no command has caused that."""
        self._changed_at = -math.inf
        self._delay_s = 0.0
        """The longest time that an answer has taken, up to `SLOWEST_S`."""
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
        self._changed_at = anyio.current_time()
        self._unconfirmed = None
        self._former_setpoint = None
        if self._command is not None:
            self._command.changes.append(self.setpoint)
            return
        self._former_setpoint = self._point.datapoint.decode(before)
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
        if not _is_protective(value) or value == self._last_position:
            self._end_protection()
        if has_waiting_command and self._feed is not None and self._point.input is not None:
            with suppress(Failed):  # a reading would cancel the command, as a change at the device does
                self._feed.show(self._point.input.converter.to_tree(value))
                return
        super()._publish(value)

    def _note_wall_switch(self) -> None:
        self._last_goal = None
        if self._command is not None:
            self._command.is_operated = True
        super()._note_wall_switch()

    # -- a command ---------------------------------------------------------------------------------------------

    async def _set(self, value: Any) -> Any:
        """Bring the thermostat to a temperature, and return the setpoint at which that has ended."""
        goal = self._point.datapoint.decode(self._encode(value))
        self._part.note_last_value()
        self._link.works(self._point.path / RESTORE)
        await self._await_mode()
        await self._refresh(self._point.state_address)
        if self._is_overruled():
            return None if self._reported is None else self.setpoint
        if self._control is Control.CELSIUS and (self._reported is None or self._is_lost):
            return await self._send_unseen(value, goal)
        if self._is_lost:
            raise _unreported(self._point.state_address)
        began_at = anyio.current_time()
        try:
            if not self._is_undoing():
                await self._change(goal)
            elif await self._undo(goal) and not is_same(goal, self.setpoint):
                return None  # the mode explains the difference
        except _Superseded:
            return None
        if is_same(goal, self.setpoint):
            return value
        may_yet_report = self._unconfirmed == goal and not self._has_heard(self._point.state_address, since=began_at)
        return None if may_yet_report else self.setpoint

    async def _await_mode(self) -> None:
        """Wait until the setpoint has followed a mode that has just been sent."""
        writes = points_on(self._bus, self._point.bus).mode_writes
        if not writes:
            return
        await anyio.sleep(QUIET_S)  # a rule may name the mode after the setpoint
        sent_at = max(write.time for write in writes.values())  # any mode may be a central one
        until = sent_at + USUAL_S
        own = writes.get(_room_of(self._point))
        if own is not None and anyio.current_time() < own.time + SLOWEST_S:
            sent_at = own.time
            until = sent_at + (SLOWEST_S if own.is_change else USUAL_S)
        await anyio.sleep_until(sent_at + self._delay_s + QUIET_S)
        if anyio.current_time() < until:
            await self._await_report(lambda: self._changed_at >= sent_at, until - anyio.current_time())
            await anyio.sleep(READ_S)
        if anyio.current_time() < sent_at + 2 * SLOWEST_S:
            self._heard_at.clear()  # so that setpoint and shift are read anew

    async def _send_unseen(self, value: Any, goal: float) -> Any:
        """Send a temperature to a thermostat whose setpoint is unknown."""
        sent_at = anyio.current_time()
        address = self._point.state_address
        await self._write(Control.CELSIUS, goal)
        await self._await_cycle(lambda: self._has_heard(address, since=sent_at), CYCLE_S)
        if not self._has_heard(address, since=sent_at):
            raise _silent(address)
        return value if is_same(goal, self.setpoint) else self.setpoint

    async def _change(self, goal: float) -> None:
        """Reach a goal, and note how to undo that."""
        part = self._part
        command = None if part.writing is None else part.writing.command
        origin = Origin(part.slots.last_value.value, command.dot if command else "held", self.setpoint)
        if command is not None or part.slots.is_locked:  # anything else repeats a value
            self._origins = with_origin(self._origins, origin)
            if origin not in self._origins and self._control is Control.CELSIUS and self._last_position is None:
                self._last_position = goal  # an earlier run has sent it, and was interrupted
        await self._reach(goal)

    async def _reach(self, goal: float) -> None:
        if self._has_jumped_to_protection(goal):
            await self._leave_protection(goal)
        if not self._is_at(goal):
            await self._search(goal)
        elif self._point.output is not None and self._point.output.rules.repeat_s is not None:
            await self._repeat(goal)

    def _is_at(self, goal: float) -> bool:
        if self._unconfirmed not in (None, goal):
            return False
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
        try:
            with self._commanding(goal, self._control):
                try:
                    await search.reach(goal)
                finally:
                    self._note_origin(search.origin)
        except Unreached as reason:
            raise self._failure(goal, str(reason), began_at) from None
        self._is_plain = search.is_plain
        if search.follows and not self._is_overruled():
            self._last_goal = goal

    @contextmanager
    def _commanding(self, goal: float, control: Control) -> Iterator[None]:
        """Keep the reports out of the tree until the block ends, and turn :class:`Disturbed` into an outcome."""
        began_at = anyio.current_time()
        command = self._command = _Command(goal, control, self.setpoint)
        self._last_goal = None
        start = self.setpoint
        end = None
        try:
            yield
        except Disturbed:
            end = self._former_setpoint = command.before
        finally:
            self._command = None
            self._origins = after_move(self._origins, (self.setpoint if end is None else end) - start)
            if self._has_heard(self._point.state_address, since=began_at):
                self._publish(self.setpoint)
        if end is None:
            return
        if command.is_operated:
            self._note_wall_switch()
        elif not is_same(goal, self.setpoint):
            raise self._failure(goal, "something else has changed it meanwhile, such as its mode or its dial", began_at)

    def _failure(self, goal: float, reason: str, began_at: float) -> Failed:
        if not self._has_heard(self._point.state_address, since=began_at):
            return _silent(self._point.state_address)
        if self._may_be_protecting(goal):
            return self._await_end_of_protection(goal)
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
            if self._unconfirmed is not None and not follows:
                return Assumptions()
            if self._shows_position() or (follows and self._is_plain):
                return replace(assumptions, position=None, is_plain=True)
            return replace(assumptions, former_setpoint=self._former_setpoint)
        if (reported := self._reported_position(control)) is not None:
            position = reported
        return replace(assumptions, position=position, gain=shift.step, min_shift_k=shift.min, max_shift_k=shift.max)

    def _shows_position(self) -> bool:
        """Return True if the thermostat reports the very temperature that it was last sent."""
        if self._control is not Control.CELSIUS or self._last_position is None:
            return False
        return abs(self._last_position - self.setpoint) < ROUNDING_K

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

    # -- undoing a loan ----------------------------------------------------------------------------------------

    @property
    def _origins(self) -> list[Origin]:
        return read_origins(self._part.origins)

    @_origins.setter
    def _origins(self, origins: list[Origin]) -> None:
        is_control_loop = self._part.is_leased  # which must not wear out the disk
        self._part.origins = None if is_control_loop else [origin._asdict() for origin in origins]

    def _note_origin(self, position: float | None) -> None:
        origins = self._origins
        if not origins or self._control is Control.STEPS:
            return
        if origins[-1].position is None and not origins[-1].moved:
            self._origins = [*origins[:-1], origins[-1]._replace(position=position)]

    def _is_undoing(self) -> bool:
        """Return True for a rule's ``restore``, and for the return from a safety hold."""
        delivery = self._part.writing
        if delivery is None:
            return False
        command = delivery.command or delivery.target.command
        if command is not None and RESTORES in command.mark.after:
            return True
        return delivery.loss is Loss.SAFETY_HOLD and self._origin_of_write() is not None

    def _origin_of_write(self) -> Origin | None:
        assert self._part.writing is not None
        return next((origin for origin in self._origins if origin.value == self._part.writing.value), None)

    async def _undo(self, goal: float) -> bool:
        """Put back what the agent has changed. Returns True if that need not result in the `goal`."""
        origin = self._origin_of_write()
        if origin is None or (origin.position is None and self._control is Control.CELSIUS):
            if not self._is_at(goal):
                await self._reach(goal)
                self._doubt_undoing()
            return False
        self._origins = [known._replace(command="") for known in self._origins]
        unmoved = round(self.setpoint - origin.moved, 2)
        if origin.position is not None:
            await self._put_back(origin.position, unmoved)
            return not is_same(unmoved, goal)
        if self._has_jumped_to_protection(goal):
            raise self._await_end_of_protection(goal)
        if abs(unmoved - origin.setpoint) <= ROUNDING_K:  # an open window may have hidden a step
            unmoved = origin.setpoint
        lowest, highest = sorted((self.setpoint, origin.setpoint))  # a change of mode may have undone it already
        cautious = min(max(unmoved, lowest), highest)
        await self._reach(cautious)
        if not is_same(cautious, unmoved):
            self._doubt_undoing()
        return not is_same(cautious, goal)

    async def _put_back(self, position: float, expected: float) -> None:
        control = self._control
        if control is None:
            raise _unreported(self._status_address or self._point.address)
        began_at = anyio.current_time()
        present = self.setpoint if control is Control.CELSIUS else self._reported_position(control)
        expects_change = position not in (present, self._last_position)
        with self._commanding(expected, control):
            if not await self.turn(position, expects_change=expects_change) and expects_change:
                await self.turn(position, expects_change=False)  # the telegram may have been lost
        if expects_change and not self._has_heard(self._point.state_address, since=began_at):
            raise _silent(self._point.state_address)

    def _doubt_undoing(self) -> None:
        if not self._shows_position():
            message = f"restore has left the thermostat at {self.setpoint:g} °C: check that this suits its mode"
            self._link.failed(self._point.path / RESTORE, "read_back", message, Severity.WARNING)

    # -- frost and heat protection -----------------------------------------------------------------------------

    def _may_be_protecting(self, goal: float) -> bool:
        return _is_protective(self.setpoint) and not _is_protective(goal) and abs(goal - self.setpoint) > NEARBY_K

    def _has_jumped_to_protection(self, goal: float) -> bool:
        is_known = self._point.path in self._link.outputs.absent
        has_jumped = self._former_setpoint is not None and self._may_be_protecting(self._former_setpoint)
        return (is_known or has_jumped) and self._may_be_protecting(goal)

    async def _leave_protection(self, goal: float) -> None:
        """Raise :class:`Failed`, unless the thermostat takes temperatures, and had only been turned down."""
        if self._control is Control.CELSIUS and self._unconfirmed != goal:
            await self._write(Control.CELSIUS, goal)
            self._unconfirmed = goal
            await self._await_report(lambda: not self._may_be_protecting(goal), ANSWER_S)
        if self._may_be_protecting(goal):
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
        needs_undoing = not command.changes and self._unconfirmed is None
        if not needs_undoing and self._has_value_to_deliver():
            raise _Superseded
        command.changes.clear()
        command.before = self.setpoint
        position_before = self._reported_position(command.control)
        patience_s = self._patience_s_for(command, expects_change=expects_change)
        is_as_it_is = command.control is Control.CELSIUS and position == command.goal
        self._unconfirmed = position if is_as_it_is else None
        command.writes += 1
        await self._write(command.control, position)
        if is_as_it_is and expects_change and command.writes == 1:
            patience_s = CYCLE_S
        moved_k = await self._await_answer(command, patience_s)
        reported = self._reported_position(command.control)
        command.is_operated |= self._is_overruled()
        if command.is_operated or _has_changed_twice(command):
            raise Disturbed
        if moved_k and reported is not None and position_before is not None:
            lowest, highest = sorted((position_before, position))
            if not lowest - ROUNDING_K <= reported <= highest + ROUNDING_K:
                raise Disturbed
        is_jump = abs(moved_k) > (NEARBY_K if self._may_be_protecting(command.goal) else LARGEST_REDUCTION_K)
        if is_jump and _is_protective(self.setpoint) and command.control is not Control.CELSIUS:
            raise Disturbed
        return moved_k

    async def _await_answer(self, command: _Command, patience_s: float) -> float:
        sent_at = anyio.current_time()
        await self._await_report(lambda: bool(command.changes) or command.is_operated, min(patience_s, SLOWEST_S))
        await self._await_cycle(lambda: bool(command.changes) or command.is_operated, patience_s - SLOWEST_S)
        if not command.changes:
            command.unanswered_s = min(patience_s, SLOWEST_S)
            return 0.0
        answered_at = anyio.current_time()
        may_be_owed_answer = command.unanswered_s > 0 and answered_at > sent_at + READ_S / 2
        gap_s = command.unanswered_s + 2 * READ_S
        command.unanswered_s = 0.0
        if may_be_owed_answer and await self._wait(lambda: len(command.changes) > 1, gap_s):
            command.before = command.changes.pop(0)
            answered_at = anyio.current_time()
        command.has_answer = True
        self._delay_s = min(max(self._delay_s, answered_at - sent_at), SLOWEST_S)
        await anyio.sleep(QUIET_S)
        return self.setpoint - command.before

    def _patience_s_for(self, command: _Command, *, expects_change: bool) -> float:
        measured_s = min(2 * self._delay_s + READ_S, SLOWEST_S)
        if command.has_answer:
            return measured_s
        is_shifted = self._status is not None and self._status[1] != 0
        return SLOWEST_S if expects_change or is_shifted else max(USUAL_S, measured_s)

    @property
    def _part(self) -> PartState:
        return cast("DriverInterface", self._link.outputs.drivers[self._point.path]).part

    def _has_value_to_deliver(self) -> bool:
        is_driven = self._point.path in self._link.outputs.drivers
        return is_driven and self._part.delivery not in (None, self._part.writing)

    def _is_overruled(self) -> bool:
        """Return True if a wall switch has ended the command, be it at another part of the thermostat."""
        part = self._part
        if part.writing is None or part.delivery is not None:
            return False
        result = part.result(part.writing.command)
        return result is not None and result.outcome is Outcome.OVERRULED

    async def _await_cycle(self, has_come: Callable[[], bool], patience_s: float) -> None:
        """Wait for a periodic report, unless there is a newer value to send."""
        with anyio.move_on_after(patience_s):
            while not has_come() and not self._has_value_to_deliver():
                await self._wait(has_come, READ_S)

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


def _room_of(point: KnxPoint) -> Path:
    return point.path.parent if point.input is None else point.input.dest.parent


def _silent(address: int) -> Failed:
    return Failed("no_answer", f"{address_text(address)} does not report a new state")


def _is_protective(setpoint: float) -> bool:
    return not FROST_CELSIUS < setpoint < HEAT_CELSIUS


def _unreported(address: int) -> Failed:
    return Failed("no_answer", f"the shift cannot be computed until {address_text(address)} has reported")

"""Writes one position to a thermostat, and tells its answer from other changes."""

from __future__ import annotations

from typing import Final

import anyio

from kvagents.knx.reported_setpoint import QUIET_S, READ_S, SLOWEST_S, USUAL_S
from kvagents.knx.setpoint_protection import NEARBY_K, Protection
from kvagents.knx.setpoint_search import LARGEST_REDUCTION_K, ROUNDING_K, Control, Disturbed
from kvagents.knx.thermostat_point import Observations, ThermostatPoint, is_protective


class Superseded(Exception):
    """The output has a newer value."""


class Turns:
    """The thermostat, as a ``SetpointSearch`` sees it."""

    def __init__(self, device: ThermostatPoint) -> None:
        self._device: Final = device
        self._protection: Final = Protection(device)

    @property
    def setpoint(self) -> float:
        """The reported setpoint. Raises :class:`Failed`."""
        return self._device.setpoint

    async def turn(self, position: float, *, expects_change: bool) -> float:
        """Write a position, and return by how much that has moved the setpoint. Raises :class:`Disturbed`."""
        device = self._device
        command = device.command
        assert command is not None
        needs_undoing = not command.changes
        if not needs_undoing and device.has_value_to_deliver():
            raise Superseded
        command.changes.clear()
        command.before = device.setpoint
        position_before = device.reported_position(command.control)
        patience_s = self._patience_s_for(command, expects_change=expects_change)
        await device.write(command.control, position)
        moved_k = await self._await_answer(command, patience_s)
        reported = device.reported_position(command.control)
        command.is_operated |= device.is_overruled()
        if command.is_operated or _has_changed_twice(command):
            raise Disturbed
        if moved_k and reported is not None and position_before is not None:
            lowest, highest = sorted((position_before, position))
            if not lowest - ROUNDING_K <= reported <= highest + ROUNDING_K:
                raise Disturbed
        is_jump = abs(moved_k) > (NEARBY_K if self._protection.may_be_protecting(command.goal) else LARGEST_REDUCTION_K)
        if is_jump and is_protective(device.setpoint):
            raise Disturbed
        return moved_k

    async def _await_answer(self, command: Observations, patience_s: float) -> float:
        device = self._device
        sent_at = anyio.current_time()
        await device.await_report(lambda: bool(command.changes) or command.is_operated, patience_s)
        if not command.changes:
            command.unanswered_s = patience_s
            return 0.0
        answered_at = anyio.current_time()
        may_be_owed_answer = command.unanswered_s > 0 and answered_at > sent_at + READ_S / 2
        gap_s = command.unanswered_s + 2 * READ_S
        command.unanswered_s = 0.0
        if may_be_owed_answer and await device.wait(lambda: len(command.changes) > 1, gap_s):
            command.before = command.changes.pop(0)
            answered_at = anyio.current_time()
        command.has_answer = True
        device.note_delay(answered_at - sent_at)
        await anyio.sleep(QUIET_S)
        return device.setpoint - command.before

    def _patience_s_for(self, command: Observations, *, expects_change: bool) -> float:
        measured_s = self._device.answer_s
        if command.has_answer:
            return measured_s
        is_shifted = self._device.status is not None and self._device.status[1] != 0
        return SLOWEST_S if expects_change or is_shifted else max(USUAL_S, measured_s)


def _has_changed_twice(command: Observations) -> bool:
    """Return True if a second change has followed the answer, and is more than a thermostat that corrects itself."""
    if len(command.changes) < 2:
        return False
    *_, earlier, later = command.changes
    return command.control is Control.STEPS or abs(later - command.goal) >= abs(earlier - command.goal) + ROUNDING_K

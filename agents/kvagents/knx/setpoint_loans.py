"""Changes a setpoint so that a ``restore``, or the end of a safety hold, can undo the change."""

from __future__ import annotations

from typing import Final

import anyio

from kvagents.framework.driving.driver_interface import Loss
from kvagents.knx.reported_setpoint import RESTORE, silent
from kvagents.knx.setpoint_origins import Origin, with_origin
from kvagents.knx.setpoint_protection import Protection
from kvagents.knx.setpoint_search import ROUNDING_K, is_same
from kvagents.knx.setpoint_seeker import Seeker
from kvagents.knx.setpoint_turns import Turns
from kvagents.knx.thermostat_point import ThermostatPoint, unreported
from kvnode.data.errors import Severity


class Loans:
    """Makes and undoes the changes of one thermostat."""

    def __init__(self, device: ThermostatPoint) -> None:
        self._device: Final = device
        self._protection: Final = Protection(device)
        self._seeker: Final = Seeker(device)
        self._turns: Final = Turns(device)

    async def change(self, goal: float) -> None:
        """Reach a goal, and note how to undo that."""
        device = self._device
        part = device.part
        command = None if part.writing is None else part.writing.command
        origin = Origin(part.slots.last_value.value, command.dot if command else "held", device.setpoint)
        if command is not None or part.slots.is_locked:  # anything else repeats a value
            device.origins = with_origin(device.origins, origin)
        await self._seeker.reach(goal)

    def is_undoing(self) -> bool:
        """Return True for a rule's ``restore``, and for the return from a safety hold."""
        delivery = self._device.part.writing
        if delivery is None or not self._device.is_restoring():
            return False
        return delivery.loss is not Loss.SAFETY_HOLD or self._origin_of_write() is not None

    def _origin_of_write(self) -> Origin | None:
        writing = self._device.part.writing
        assert writing is not None
        return next((origin for origin in self._device.origins if origin.value == writing.value), None)

    async def undo(self, goal: float) -> bool:
        """Put back what the agent has changed. Returns True if that need not result in the `goal`."""
        device = self._device
        origin = self._origin_of_write()
        if origin is None:
            if not self._seeker.is_at(goal):
                await self._seeker.reach(goal)
                self._doubt_undoing()
            return False
        device.origins = [known._replace(command="") for known in device.origins]
        unmoved = round(device.setpoint - origin.moved, 2)
        if origin.position is not None:
            await self._put_back(origin.position, unmoved)
            return not is_same(unmoved, goal)
        if self._protection.has_jumped_to_protection(goal):
            raise self._protection.await_end_of_protection(goal)
        if abs(unmoved - origin.setpoint) <= ROUNDING_K:  # an open window may have hidden a step
            unmoved = origin.setpoint
        lowest, highest = sorted((device.setpoint, origin.setpoint))  # a change of mode may have undone it already
        cautious = min(max(unmoved, lowest), highest)
        await self._seeker.reach(cautious)
        if not is_same(cautious, unmoved):
            self._doubt_undoing()
        return not is_same(cautious, goal)

    async def _put_back(self, position: float, expected: float) -> None:
        device = self._device
        control = device.control
        if control is None:
            raise unreported(device.status_address or device.point.address)
        began_at = anyio.current_time()
        present = device.reported_position(control)
        expects_change = position not in (present, device.last_position)
        with self._seeker.commanding(expected, control):
            if not await self._turns.turn(position, expects_change=expects_change) and expects_change:
                await self._turns.turn(position, expects_change=False)  # the telegram may have been lost
        if expects_change and not device.has_heard(device.point.state_address, since=began_at):
            raise silent(device.point.state_address)

    def _doubt_undoing(self) -> None:
        device = self._device
        message = f"restore has left the thermostat at {device.setpoint:g} °C: check that this suits its mode"
        device.link.failed(device.point.path / RESTORE, "read_back", message, Severity.WARNING)

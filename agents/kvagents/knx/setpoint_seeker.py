"""Starts a ``SetpointSearch`` with what is known of a thermostat, and turns its end into an outcome."""

from __future__ import annotations

from collections.abc import Iterator
from contextlib import contextmanager
from typing import Final

import anyio

from kvagents.framework import Failed
from kvagents.knx.datapoints import address_text
from kvagents.knx.reported_setpoint import silent
from kvagents.knx.setpoint_origins import after_move
from kvagents.knx.setpoint_protection import Protection
from kvagents.knx.setpoint_search import ROUNDING_K, Assumptions, Control, Disturbed, SetpointSearch, Unreached, is_same
from kvagents.knx.setpoint_turns import Turns
from kvagents.knx.thermostat_point import Observations, ThermostatPoint, unreported


class Seeker:
    """Brings one thermostat to its goals."""

    def __init__(self, device: ThermostatPoint) -> None:
        self._device: Final = device
        self._protection: Final = Protection(device)
        self._turns: Final = Turns(device)

    async def reach(self, goal: float) -> None:
        """Bring the thermostat to a goal, unless it is there. Raises :class:`Failed` and :class:`Superseded`."""
        if self._protection.has_jumped_to_protection(goal):
            raise self._protection.await_end_of_protection(goal)
        if not self.is_at(goal):
            await self._search(goal)
        elif self._device.point.output is not None and self._device.point.output.rules.repeat_s is not None:
            await self._repeat(goal)

    def is_at(self, goal: float) -> bool:
        """Return True if there is nothing to send for this goal."""
        device = self._device
        is_rounded = goal == device.last_goal and abs(goal - device.setpoint) < ROUNDING_K
        return is_rounded or is_same(goal, device.setpoint)

    async def _repeat(self, goal: float) -> None:
        device = self._device
        if device.control is Control.STEPS or device.control is None:
            return
        if device.last_goal is None or device.last_position is None:
            await self._search(goal)
        else:
            await device.write(device.control, device.last_position)

    async def _search(self, goal: float) -> None:
        device = self._device
        if device.status_address is not None:
            await device.refresh(device.status_address)
            if device.status is None:
                raise unreported(device.status_address)
        elif device.last_position is None and device.control is not Control.STEPS:
            await device.refresh(device.point.address)  # only now, since an actuator may obey the answer
        if device.control is None:
            raise unreported(device.point.address)
        search = SetpointSearch(self._turns, device.control, self._assumptions(device.control))
        if device.control is Control.STEPS:
            device.last_position = 0.0  # each search counts them anew
        began_at = anyio.current_time()
        try:
            with self.commanding(goal, device.control):
                try:
                    await search.reach(goal)
                finally:
                    self._note_origin(search.origin)
        except Unreached as reason:
            raise self._failure(goal, str(reason), began_at) from None
        if search.follows and not device.is_overruled():
            device.last_goal = goal

    def _note_origin(self, position: float | None) -> None:
        origins = self._device.origins
        if not origins or self._device.control is Control.STEPS:
            return
        if origins[-1].position is None and not origins[-1].moved:
            self._device.origins = [*origins[:-1], origins[-1]._replace(position=position)]

    @contextmanager
    def commanding(self, goal: float, control: Control) -> Iterator[None]:
        """Keep the reports out of the tree until the block ends, and turn :class:`Disturbed` into an outcome."""
        device = self._device
        began_at = anyio.current_time()
        command = device.command = Observations(goal, control, device.setpoint)
        device.last_goal = None
        start = device.setpoint
        end = None
        try:
            yield
        except Disturbed:
            end = device.former_setpoint = command.before
        finally:
            device.command = None
            device.origins = after_move(device.origins, (device.setpoint if end is None else end) - start)
            if device.has_heard(device.point.state_address, since=began_at):
                device.show_setpoint()
        if end is None:
            return
        if command.is_operated:
            device.note_operated()
        elif not is_same(goal, device.setpoint):
            raise self._failure(goal, "something else has changed it meanwhile, such as its mode or its dial", began_at)

    def _failure(self, goal: float, reason: str, began_at: float) -> Failed:
        device = self._device
        if not device.has_heard(device.point.state_address, since=began_at):
            return silent(device.point.state_address)
        if self._protection.may_be_protecting(goal):
            return self._protection.await_end_of_protection(goal)
        attempt = f"to {goal:g} °C through its shift at {address_text(device.point.address)}"
        message = f"the thermostat is at {device.setpoint:g} °C, and cannot be set {attempt}: {reason}"
        return Failed("out_of_range", message)

    def _assumptions(self, control: Control) -> Assumptions:
        device = self._device
        shift = device.shift
        follows = device.last_goal is not None
        if control is Control.STEPS:
            return Assumptions(position=0.0, follows=follows)
        has_arrived = device.last_goal is not None and is_same(device.last_goal, device.setpoint)
        position = device.last_position if has_arrived else None
        if (reported := device.reported_position(control)) is not None:
            position = reported
        return Assumptions(
            position=position,
            gain=shift.step,
            last_position=device.last_position,
            follows=follows,
            min_shift_k=shift.min,
            max_shift_k=shift.max,
        )

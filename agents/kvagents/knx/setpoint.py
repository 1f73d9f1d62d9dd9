"""Runs the setpoint of a thermostat.

A command first waits for the operating mode. ``setpoint_loans`` then notes how to undo it, ``setpoint_seeker`` starts
the ``setpoint_search``, and ``setpoint_turns`` makes each write. They all see the bus through ``thermostat_point``.
"""

from __future__ import annotations

from typing import Any, Final

import anyio

from kvagents.framework import Link
from kvagents.knx.bus import KnxConnection
from kvagents.knx.config import KnxPoint
from kvagents.knx.operating_mode import room_of
from kvagents.knx.running_points import points_on
from kvagents.knx.setpoint_loans import RESTORE, Loans
from kvagents.knx.setpoint_search import Control, is_same
from kvagents.knx.setpoint_turns import CYCLE_S, QUIET_S, SLOWEST_S, USUAL_S, Superseded
from kvagents.knx.thermostat_point import READ_S, ThermostatPoint, silent, unreported


class ServedSetpoint(ThermostatPoint):
    """Serves a setpoint that is reported at one address, and set through another."""

    def __init__(self, point: KnxPoint, link: Link, bus: KnxConnection) -> None:
        super().__init__(point, link, bus)
        self._loans: Final = Loans(self)

    async def _set(self, value: Any) -> Any:
        """Bring the thermostat to a temperature, and return the setpoint at which that has ended."""
        goal = self.point.datapoint.decode(self._encode(value))
        self.part.note_last_value()
        self.link.works(self.point.path / RESTORE)
        await self._await_mode()
        await self.refresh(self.point.state_address)
        if self.is_overruled():
            return None if self._reported is None else self.setpoint
        if self.control is Control.CELSIUS and (self._reported is None or self._is_lost):
            return await self._send_unseen(value, goal)
        if self._is_lost:
            raise unreported(self.point.state_address)
        began_at = anyio.current_time()
        try:
            if not self._loans.is_undoing():
                await self._loans.change(goal)
            elif await self._loans.undo(goal) and not is_same(goal, self.setpoint):
                return None  # the mode explains the difference
        except Superseded:
            return None
        if is_same(goal, self.setpoint):
            return value
        may_yet_report = self.unconfirmed == goal and not self.has_heard(self.point.state_address, since=began_at)
        return None if may_yet_report else self.setpoint

    async def _await_mode(self) -> None:
        """Wait until the setpoint has followed a mode that has just been sent."""
        writes = points_on(self._bus, self.point.bus).mode_writes
        if not writes:
            return
        await anyio.sleep(QUIET_S)  # a rule may name the mode after the setpoint
        sent_at = max(write.time for write in writes.values())  # any mode may be a central one
        until = sent_at + USUAL_S
        own = writes.get(room_of(self.point))
        if own is not None and anyio.current_time() < own.time + SLOWEST_S:
            sent_at = own.time
            until = sent_at + (SLOWEST_S if own.is_change else USUAL_S)
        await anyio.sleep_until(sent_at + self.delay_s + QUIET_S)
        if anyio.current_time() < until:
            await self.await_report(lambda: self._changed_at >= sent_at, until - anyio.current_time())
            await anyio.sleep(READ_S)
        if anyio.current_time() < sent_at + 2 * SLOWEST_S:
            self._heard_at.clear()  # so that setpoint and shift are read anew

    async def _send_unseen(self, value: Any, goal: float) -> Any:
        """Send a temperature to a thermostat whose setpoint is unknown."""
        sent_at = anyio.current_time()
        address = self.point.state_address
        await self.write(Control.CELSIUS, goal)
        await self.await_cycle(lambda: self.has_heard(address, since=sent_at), CYCLE_S)
        if not self.has_heard(address, since=sent_at):
            raise silent(address)
        return value if is_same(goal, self.setpoint) else self.setpoint

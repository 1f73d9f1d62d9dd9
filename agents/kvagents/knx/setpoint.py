"""Runs the setpoint of a thermostat that takes a ``shift``.

A command first waits for the operating mode. ``setpoint_loans`` then notes how to undo it, ``setpoint_seeker`` starts
the ``setpoint_search``, and ``setpoint_turns`` makes each write. They all see the bus through ``thermostat_point``.
"""

from __future__ import annotations

from typing import Any, Final

from kvagents.framework import Link
from kvagents.knx.bus import KnxConnection
from kvagents.knx.config import KnxPoint
from kvagents.knx.reported_setpoint import RESTORE
from kvagents.knx.setpoint_loans import Loans
from kvagents.knx.setpoint_search import is_same
from kvagents.knx.setpoint_turns import Superseded
from kvagents.knx.thermostat_point import ThermostatPoint, unreported


class ServedSetpoint(ThermostatPoint):
    """Serves a setpoint that is reported at one address, and shifted through another."""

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
        if self._is_lost:
            raise unreported(self.point.state_address)
        try:
            if not self._loans.is_undoing():
                await self._loans.change(goal)
            elif await self._loans.undo(goal) and not is_same(goal, self.setpoint):
                return None  # the mode explains the difference
        except Superseded:
            return None
        return value if is_same(goal, self.setpoint) else self.setpoint

"""Keeps the deadlines that cars and loads had not met when an earlier run ended. Pure.

A board that boots with the time of a power cut learns only later that a deadline has passed. The deadline is then owed,
as after a boot with the right time. One that is more than a day overdue is given up, and reported until it is met.
"""

from __future__ import annotations

from collections.abc import Mapping
from typing import Final

from kvagents.energy.ems.loads import Need
from kvagents.energy.times import DAY_S


class StoredDeadlines:
    """The deadlines among the `needs` that a run has found at its start, by the name of the car or load."""

    def __init__(self, needs: Mapping[str, Need | None], wall: float) -> None:
        self._unmet = {name: need.by for name, need in needs.items() if need is not None and not need.is_met}
        self.given_up: Final[set[str]] = set()
        self._give_up_overdue(wall)

    def follow(self, needs: Mapping[str, Need | None]) -> None:
        """Forget the deadlines of needs that have been met, or have ended."""
        for name in [*self._unmet, *self.given_up]:
            need = needs.get(name)
            if need is None or need.is_met:
                self._unmet.pop(name, None)
                self.given_up.discard(name)

    def owed(self, wall: float) -> dict[str, float]:
        """Return the deadlines that turn out to have passed, now that the clock has first been set."""
        self._give_up_overdue(wall)
        return {name: by for name, by in self._unmet.items() if by <= wall}

    def _give_up_overdue(self, wall: float) -> None:
        self.given_up.update(name for name, by in self._unmet.items() if by < wall - DAY_S)
        self._unmet = {name: by for name, by in self._unmet.items() if name not in self.given_up}

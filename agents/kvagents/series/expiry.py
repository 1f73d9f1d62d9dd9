"""The time by which points expire. Pure.

Deleting cannot be undone, so this clock follows a leap of the wall clock only after a week. That covers a wrong time
server over a holiday, and a boot in the wrong year. Its last reading is stored, so a restart does not end the doubt.
"""

from __future__ import annotations

from typing import Final

from kvagents.framework.past.track import DAY, SECOND
from kvnode.data.clock import SET_SINCE_S

LEAP: Final = 7 * DAY
"""A smaller step, or a shorter downtime, is believed at once."""
PATIENCE_S: Final = 7 * 86_400.0
PACE: Final = 2
"""How fast it catches up in the meantime, which lets a host that restarts every day catch up too."""


class ExpiryClock:
    """`last` is the last reading of an earlier run in microseconds, or 0."""

    def __init__(self, last: int) -> None:
        self._now = last
        self._steady: float | None = None
        self._waited_s = 0.0
        self.doubt: str | None = None
        """Why it is behind the wall clock, if it is."""

    def advance(self, wall: int, steady: float) -> int:
        """Take a reading of both clocks, and return the time that has surely come."""
        passed_s = 0.0 if self._steady is None else steady - self._steady
        self._steady = steady
        expected = self._now + round(PACE * passed_s * SECOND)
        if wall < SET_SINCE_S * SECOND and self._now:
            return self._now
        self._waited_s += passed_s if self.doubt else 0.0
        if self._now < SET_SINCE_S * SECOND or wall - expected <= LEAP or self._waited_s >= PATIENCE_S:
            self._now, self._waited_s, self.doubt = wall, 0.0, None
        else:
            self._now, self.doubt = expected, f"the date has leapt ahead by {(wall - expected) // DAY} days"
        return self._now

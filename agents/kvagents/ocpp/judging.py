"""Judges a wallbox by its readings: whether its clock is right, and whether it keeps its limit. Pure."""

from __future__ import annotations

import math
from collections import deque
from typing import Final, NamedTuple

PRESENT_S: Final = 30.0
"""The largest age of a reading that counts as a present one."""
STEADY_S: Final = 5.0
JITTER_S: Final = 3.0
GRACE_S: Final = 15.0
"""The time that wallbox and car get to follow a lower limit, or a remedy."""
TOLERANCE: Final = 1.1
TOLERANCE_A: Final = 1.0


class _Lag(NamedTuple):
    seconds: float
    seen_at: float


class BoxClock:
    """Distinguishes readings that were queued offline from those of a box with a wrong clock.

    Both have timestamps that lag behind their arrival. The lag of a queue shrinks with each message, while that of a
    clock is steady.
    """

    def __init__(self) -> None:
        self.behind_s = 0.0
        """Zero for a clock that is about right, and negative for one that is ahead."""
        self._unexplained: _Lag | None = None

    def is_present(self, lag_s: float, now: float) -> bool:
        """Judge a reading by how long before its arrival it was dated."""
        earlier = self._unexplained
        if abs(lag_s) <= PRESENT_S:
            self.behind_s = 0.0
        elif abs(lag_s - self.behind_s) > PRESENT_S:
            if earlier is None or abs(lag_s - earlier.seconds) > JITTER_S:
                self._unexplained = _Lag(lag_s, now)
                return False
            if now - earlier.seen_at < STEADY_S:
                return False
            self.behind_s = lag_s
        self._unexplained = None
        return True


class _Replaced(NamedTuple):
    limit: float
    at: float


class Referee:
    """Counts the strikes of a box that exceeds a limit: one for each :data:`GRACE_S`, until it complies."""

    def __init__(self) -> None:
        self.strikes = 0
        self._limit = math.inf
        self._replaced: Final[deque[_Replaced]] = deque()
        self._struck_at = -math.inf

    def limited(self, limit: float, now: float) -> None:
        """Note a new limit."""
        self._replaced.append(_Replaced(self._limit, now))
        self._limit = limit
        while now - self._replaced[0].at > GRACE_S:
            self._replaced.popleft()

    def is_strike(self, measured: float, now: float) -> bool:
        """Judge a present reading against the highest of the recent limits."""
        recent = [old.limit for old in self._replaced if now - old.at < GRACE_S]
        if measured <= max([self._limit, *recent]) * TOLERANCE + TOLERANCE_A:
            self.strikes = 0
            return False
        if now - self._struck_at < GRACE_S:
            return False
        self.strikes += 1
        self._struck_at = now
        return True

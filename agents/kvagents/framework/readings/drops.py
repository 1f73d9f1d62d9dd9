"""Judges a counter's drop at the moment when it is read. Pure; times are seconds on any steady clock.

An inverter reads 0 at night, and 12 000 kWh again in the morning. A reader that saw the 0 would take it for a reset,
and count the total twice. So after a drop, the counter keeps its level until one of three things happens:

* The readings return to that level. The low ones were a glitch, and nobody has seen them.
* They count on from the low value. The counter was reset or replaced, and the newest reading passes.
* They stay low for too long to be a glitch, and pass too.

How long that is depends on the drop. A counter that restarts every day loses no more than it has just counted. That
is usual for it, and little is at stake. Any other drop waits longer, and a meter's zero for many nights.
"""

from __future__ import annotations

import math
from collections import deque
from dataclasses import dataclass
from typing import Final

NOISE: Final = 0.1
"""A decrease by less than this fraction passes at once. No reader takes it for a reset."""
DAY_S: Final = 86_400.0
USUAL_S: Final = 60.0
UNUSUAL_S: Final = 900.0
ASLEEP_S: Final = 7 * DAY_S
"""The waits for a usual drop, for any other, and for the zero of a meter that may sleep."""
METERS: Final = ("energy", "gas", "water")
SMALL_COUNT: Final = 100
"""A ``count`` below this may be a number of things, such as open windows, which falls at any time."""


@dataclass(slots=True)
class _Day:
    """The steps of the counter within a day."""

    began: float
    total: float = 0.0
    largest: float = 0.0


@dataclass(slots=True)
class _Low:
    """The newest of the readings that are held back."""

    value: float
    is_zero: bool
    since: float
    is_usual: bool
    rises: int = 0


class Drops:
    """The readings of one counter of a `kind`. `level` is the last one that has passed."""

    def __init__(self, kind: str) -> None:
        self._kind: Final = kind
        self.level: float | None = None
        self._low: _Low | None = None
        """Set only while there is a level."""
        self._days: Final[deque[_Day]] = deque(maxlen=2)

    @property
    def due(self) -> float:
        """When the withheld reading will pass, or infinity if there is none."""
        low = self._low
        if low is None:
            return math.inf
        if low.is_usual:
            return low.since + USUAL_S
        return low.since + (ASLEEP_S if low.is_zero and self._kind in METERS else UNUSUAL_S)

    def take(self, value: float, now: float, *, is_zero: bool) -> float:
        """Take a reading, and return the counter's value. If the device's number `is_zero`, an offset may hide that."""
        level = self.level
        if level is None or not self._is_drop(level, value, is_zero=is_zero):
            self._note_step(0 if level is None else abs(value - level), now)
            self.level = value
            self._low = None
            return value
        before = self._low
        low = _Low(value, is_zero, since=now, is_usual=level - value <= 2 * self._counted(now))
        if before is not None and before.is_zero == is_zero:
            low.since = before.since
        self._low = low
        if before is not None and not is_zero:
            low.rises = before.rises + (value > before.value)
            is_small_step = 0 < abs(value - before.value) < NOISE * level
            if is_small_step or low.rises > 1:
                return self._pass(low)
        return self._pass(low) if now >= self.due else level

    def release(self, now: float) -> float | None:
        """Return the reading that is held back, if its time has come."""
        return None if self._low is None or now < self.due else self._pass(self._low)

    def _is_drop(self, level: float, value: float, *, is_zero: bool) -> bool:
        may_fall = level <= 0 or (self._kind == "count" and level < SMALL_COUNT)
        if value >= level or may_fall:
            return False
        return is_zero or value < (1 - NOISE) * level

    def _pass(self, low: _Low) -> float:
        if not low.is_usual:
            self._days.clear()  # those were the steps of another meter, or of a spike
        self.level = low.value
        self._low = None
        return low.value

    def _note_step(self, step: float, now: float) -> None:
        if not self._days or now >= self._days[-1].began + DAY_S:
            self._days.append(_Day(now))
        today = self._days[-1]
        today.total += step
        today.largest = max(today.largest, step)

    def _counted(self, now: float) -> float:
        """Return what was counted in the last day or two. The largest step is left out, as it may be a leap."""
        days = [day for day in self._days if now < day.began + 2 * DAY_S]
        return sum(day.total for day in days) - max((day.largest for day in days), default=0)

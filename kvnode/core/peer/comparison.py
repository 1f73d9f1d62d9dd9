"""The periodic comparison of whole trees on one link (R5)."""

from __future__ import annotations

from dataclasses import dataclass
from typing import Final

from kvnode.core.limits import Limits

MOST_MISMATCHES: Final = 2
"""At this many mismatches in a row, a link starts over with a digest."""


@dataclass(slots=True)
class Comparison:
    """The timer of our checks, and the results of the peer's."""

    check_at: int
    checks: int = 0
    """The number of times that the timer has run out."""
    mismatches: int = 0
    """The number of consecutive checks at which the ends of an idle link knew different ticks.

    Invariant: 0 <= mismatches < MOST_MISMATCHES.
    """
    compared: tuple[int, str] | None = None
    """The wall-clock time and result of the last comparison.

    The result is ``equal``, ``behind`` (one side lacks changes) or ``different`` (although both know the same ticks).
    """
    equal_at: int | None = None
    """The wall-clock time of the last comparison that found the trees equal."""
    differing: int = 0
    """The number of consecutive comparisons with the result ``different``.

    Invariant: 0 before the first comparison, and after the result ``equal``.
    """

    def begin_check(self, now_ms: int, limits: Limits, *, is_metered: bool) -> None:
        """Count a check, and schedule the next. A metered link checks rarely, unless it is new or the trees differ."""
        self.checks += 1
        is_routine = self.checks >= limits.retell_checks and not (self.mismatches or self.differing)
        self.check_at = now_ms + (limits.metered_check_ms if is_metered and is_routine else limits.check_ms)

    def found_equal(self, wall: int) -> bool:
        """Record that the trees are equal. Return True if that is news: the first time, or after a difference."""
        is_news = self.equal_at is None or self.differing > 0
        self.compared = (wall, "equal")
        self.equal_at = wall
        self.differing = 0
        return is_news

    def found_unequal(self, wall: int, limits: Limits, *, knows_same_ticks: bool) -> bool:
        """Record that the trees differ. Return True once, when reconciliation has failed to repair them."""
        if not knows_same_ticks:
            self.compared = (wall, "behind")
            return False
        self.compared = (wall, "different")
        self.differing += 1
        return self.differing == limits.diverged_checks

    def ticks_compared(self, *, are_same: bool, is_idle: bool) -> bool:
        """Take a periodic check of *known*. Return True if a mismatch persists, so that the link needs a new digest."""
        if are_same:
            self.mismatches = 0
        elif is_idle:
            self.mismatches += 1
        if self.mismatches < MOST_MISMATCHES:
            return False
        self.mismatches = 0
        return True

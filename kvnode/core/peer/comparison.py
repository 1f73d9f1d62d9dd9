"""The periodic comparison of whole trees on one link (R5)."""

from __future__ import annotations

from dataclasses import dataclass


@dataclass(slots=True)
class Comparison:
    """The timer of our checks, and the results of the peer's."""

    check_at: int
    checks: int = 0
    """The number of times that the timer has run out."""
    mismatches: int = 0
    """The number of consecutive checks at which the ends of an idle link knew different ticks."""
    compared: tuple[int, str] | None = None
    """The wall-clock time and result of the last comparison.

    The result is ``equal``, ``behind`` (one side lacks changes) or ``different`` (although both know the same ticks).
    """
    equal_at: int | None = None
    """The wall-clock time of the last comparison that found the trees equal."""
    differing: int = 0
    """The number of consecutive comparisons with the result ``different``."""

    def count_check(self) -> None:
        """Note that the timer has run out."""
        self.checks += 1

    def schedule(self, due: int) -> None:
        """Set the time of the next check."""
        self.check_at = due

    def found_equal(self, wall: int) -> None:
        """Record that the trees are equal."""
        self.compared = (wall, "equal")
        self.equal_at = wall
        self.differing = 0

    def found_behind(self, wall: int) -> None:
        """Record that one side lacks changes."""
        self.compared = (wall, "behind")

    def found_different(self, wall: int) -> None:
        """Record that the trees differ, although both sides know the same ticks."""
        self.compared = (wall, "different")
        self.differing += 1

    def count_mismatch(self) -> None:
        """Note that the sides know different ticks, although nothing is on its way."""
        self.mismatches += 1

    def reset_mismatches(self) -> None:
        """Note that they know the same ticks, or start over with a digest."""
        self.mismatches = 0

"""Stamps: hybrid logical clock readings (Kulkarni et al., 2014) as one integer.

The upper bits are wall-clock milliseconds since 1970 UTC, the lower sixteen a counter. A stamp orders concurrent
versions and gives their age; it never decides causality.
"""

from __future__ import annotations

from typing import Final

COUNTER_BITS: Final = 16
MAX_STAMP: Final = 1 << 62
"""The highest stamp. A write over it gets the same stamp, which is safe because stamps do not decide causality."""


def stamp_of(wall_ms: int, counter: int = 0) -> int:
    """Convert a wall-clock time to a stamp."""
    return min((max(wall_ms, 0) << COUNTER_BITS) + counter, MAX_STAMP)


def wall_ms(stamp: int) -> int:
    """Return a stamp's wall-clock part, in milliseconds since 1970 UTC."""
    return stamp >> COUNTER_BITS


class Clock:
    """A hybrid clock that ignores stamps more than `max_skew_ms` ahead.

    It never goes backwards, unless the system clock was that far ahead and has been corrected.
    """

    __slots__ = ("last", "max_skew_ms")

    def __init__(self, max_skew_ms: int, last: int = 0) -> None:
        self.max_skew_ms: Final = max_skew_ms
        self.last = last

    def tick(self, wall: int, above: int = 0) -> int:
        """Return a new stamp greater than both the last one and `above`, the stamp that the write supersedes.

        A superseded stamp from a clock that is far ahead lifts this one stamp, not the clock.
        """
        stamp = wall << COUNTER_BITS
        if stamp <= self.last:
            self.follow(wall)
            stamp = (self.last + 1) | 0  # CPython over-allocates a sum by one digit; `| 0` makes a compact copy
        elif stamp > MAX_STAMP:
            stamp = MAX_STAMP
        self.last = stamp
        if stamp <= above:
            stamp = above + 1
        return stamp if stamp < MAX_STAMP else MAX_STAMP

    def tick_many(self, wall: int, count: int) -> range | None:
        """Return the stamps of `count` calls of :meth:`tick`. Do nothing if they would not be consecutive."""
        first = max(wall << COUNTER_BITS, self.last + 1)
        last = first + count - 1
        if last >= MAX_STAMP or not self.takes(last, wall):
            return None
        self.last = last
        return range(first, last + 1)

    def follow(self, wall: int) -> None:
        """Reset to the system clock if it was set back by more than `max_skew_ms`.

        Otherwise, stamps issued before the correction would skew all later ones.
        """
        if self.last >> COUNTER_BITS > wall + self.max_skew_ms:
            self.last = wall << COUNTER_BITS

    def takes(self, stamp: int, wall: int) -> bool:
        """Return whether a remote stamp, and hence any lower one, is within the skew limit."""
        return wall_ms(stamp) <= wall + self.max_skew_ms

    def observe(self, stamp: int, wall: int) -> bool:
        """Observe a remote stamp. Return False if it was ignored for being too far ahead."""
        if stamp <= self.last:
            return True
        if not self.takes(stamp, wall):
            return wall_ms(self.last) + self.max_skew_ms >= wall_ms(stamp)
        self.last = stamp
        return True

"""Finds differences between two trees by range fingerprints (range-based set reconciliation, Meyer 2022).

Shared entries cost nothing beyond the ranges that lead to a difference: finding d differences among n entries takes
about d log n fingerprints. The module is pure and works for any two sides: the caller queries them and feeds in the
replies.
"""

from __future__ import annotations

from collections.abc import Iterable, Mapping
from typing import Final

from .messages import KeyRange

ASKED_RANGES: Final = 64
"""Maximum number of ranges in one query."""


class Narrowing:
    """A comparison of the range low <= key < high.

    It collects at most `most` differing keys. If there are more, it sets `more` and stops querying.
    """

    def __init__(self, low: bytes, high: bytes, most: int) -> None:
        self._ranges: list[KeyRange] = [(low, high)]
        self._most: Final = most
        self.differing: dict[bytes, tuple[int | None, int | None]] = {}
        """The differing keys, with each side's fingerprint or None if it has no value."""
        self.more = False

    def question(self) -> tuple[KeyRange, ...]:
        """Return the next ranges for one side to split. The result is empty when the comparison is complete."""
        if self.more:
            return ()
        asked, self._ranges = self._ranges[:ASKED_RANGES], self._ranges[ASKED_RANGES:]
        return tuple(asked)

    def parts(self, compared: Iterable[tuple[bytes, bytes, int, int]]) -> None:
        """Process the subranges of a query, each as (low, high, one side's fingerprint, the other's)."""
        self._ranges += [(low, high) for low, high, one, other in compared if one != other]

    def ask_about(self, ranges: Iterable[KeyRange]) -> None:
        """Query these ranges next, in place of one that was too large to list."""
        self._ranges[:0] = ranges

    def leaf(self, one: Mapping[bytes, int], other: Mapping[bytes, int]) -> None:
        """Compare both sides' keys and fingerprints for one range."""
        for key in sorted(key for key in one.keys() | other.keys() if one.get(key) != other.get(key)):
            if len(self.differing) >= self._most:
                self.more = True
                return
            self.differing[key] = one.get(key), other.get(key)

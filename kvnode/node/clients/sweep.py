"""Scans the entries that match any of several patterns."""

from __future__ import annotations

from collections import deque
from collections.abc import Iterable, Iterator
from typing import Final

from kvnode.core.entry import Siblings
from kvnode.core.path import Path, Pattern, key_range_end
from kvnode.core.pattern_index import PatternIndex
from kvnode.core.replica import Replica

from .cursors import Entry, Scan
from .rows import View
from .streams import TURN_KEYS
from .totals import TotalsTree


class Sweep(Scan):
    """A scan, in path order, of the entries visible to the client that match any of several patterns."""

    def __init__(self, patterns: Iterable[Pattern], view: View | None = None, totals: TotalsTree | None = None) -> None:
        self._view: Final = view
        ranges: list[tuple[bytes, bool, Pattern]] = []
        for pattern in patterns:
            ranges.append((pattern.key, pattern.is_exact, pattern))
        ranges.sort(key=lambda found: found[:2])
        self._ranges: Final[deque[tuple[bytes, bytes | None]]] = deque()
        self._index: Final[PatternIndex[None]] = PatternIndex()
        end = b""
        for low, is_exact, pattern in ranges:
            if low >= end or not end:
                end = low if is_exact else key_range_end(low)
                self._ranges.append((low, None if is_exact else end))
            if not is_exact or low < end:
                self._index.add(pattern, None)
        super().__init__(self._ranges[0][0] if self._ranges else b"", end + b"\0", totals)
        self.done = not self._ranges

    @property
    def ranges(self) -> list[tuple[bytes, bytes | None]]:
        """The key ranges left to scan, as (start, end). The end is None for a single path."""
        return list(self._ranges)

    def next(self, replica: Replica) -> Iterator[Entry]:
        """See :meth:`Scan.next`."""
        left = TURN_KEYS
        tree = self.tree_of(replica)
        ranges = self._ranges
        while ranges:
            low, high = ranges[0]
            if high is None:
                siblings = tree.get(low)
                ranges.popleft()
                self.at = low + b"\0"
                left -= 1
                if siblings and shows(self._view, low, siblings):
                    yield low, siblings
                if not left:
                    break
                continue
            for key, siblings in tree.scan_range(max(self.at, low), high):
                self.at = key + b"\0"
                left -= 1
                if self._index.of(key) and shows(self._view, key, siblings):
                    yield key, siblings
                if not left:
                    return
            ranges.popleft()
        self.done = not ranges


def shows(view: View | None, key: bytes, siblings: Siblings) -> bool:
    """Return whether the entry is in the view."""
    return view is None or view(siblings[0].details.path if siblings else Path.from_key(key))

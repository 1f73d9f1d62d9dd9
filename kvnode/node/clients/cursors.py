"""The position of a scan. Between turns it keeps only its current key, and the snapshot that it reads."""

from __future__ import annotations

from abc import ABC, abstractmethod
from bisect import bisect_left
from collections.abc import Iterator
from typing import Final

from kvnode.core.entry import Siblings
from kvnode.core.moments import Moment
from kvnode.core.path import ancestor_key, key_range_end
from kvnode.core.replica import Replica
from kvnode.core.tree import Tree

from .rows import Instant, Scope
from .snapshots import Snapshot
from .streams import TURN_KEYS
from .totals import TotalsTree

JUMP_KEYS: Final = 10
"""Skipping a branch costs about as much as examining this many entries."""

Entry = tuple[bytes, Siblings]


class Scan(ABC):
    """A scan of some entries with low <= key < high, in path order. `totals` is read in place of the stored tree."""

    def __init__(self, low: bytes, high: bytes, totals: TotalsTree | None) -> None:
        self._low: Final = low
        self._high: Final = high
        self._totals: Final = totals
        self.at = low
        self.done = False
        self.snapshot: Snapshot | None = None
        """None while the scan reads the tree as it is."""

    def tree_of(self, replica: Replica) -> Tree | Moment | TotalsTree:
        """Return what the scan reads."""
        if self.snapshot is not None:
            return self.snapshot.tree
        return self._totals or replica.tree

    def freeze(self, replica: Replica, instant: Instant) -> Snapshot:
        """Read the present moment from now on. Call this in the turn of the first step."""
        self.snapshot = Snapshot(replica, self._low, self._high, self._totals, instant)
        return self.snapshot

    def release_passed(self) -> None:
        """Let the snapshot go of what the scan has passed. Call this between steps."""
        if self.snapshot is not None:
            self.snapshot.advance(self.at)

    @property
    def is_overtaken(self) -> bool:
        """True if its snapshot is gone, so that it cannot go on."""
        return self.snapshot is not None and self.snapshot.is_gone

    def close(self) -> None:
        """Close the snapshot, unless it is kept for further pages."""
        if self.snapshot is not None and self.snapshot.name is None:
            self.snapshot.close()

    @abstractmethod
    def next(self, replica: Replica) -> Iterator[Entry]:
        """Yield the next entries, examining at most :data:`TURN_KEYS`.

        Consume the iterator within one turn. If the caller stops early, the scan is left just past the last entry
        yielded.
        """


class Cursor(Scan):
    """A scan of a scope, which starts after the key `after`."""

    def __init__(self, scope: Scope, after: bytes | None = None) -> None:
        super().__init__(scope.low, scope.high, scope.totals)
        self.scope: Final = scope
        if after is not None:
            self.at = max(scope.low, after + b"\0")

    def peek(self, replica: Replica, most: int) -> list[bytes]:
        """Return up to `most` of the next keys without advancing, or none unless the scope includes every key."""
        if self.scope.levels is not None or self.scope.is_filtered():
            return []
        return self.tree_of(replica).first_keys(self.at, self.scope.high, most)

    def next(self, replica: Replica) -> Iterator[Entry]:
        """See :meth:`Scan.next`."""
        left = TURN_KEYS
        scope = self.scope
        is_filtered = scope.is_filtered()
        levels = scope.levels
        tree = self.tree_of(replica)
        while left > 0:
            for key, siblings in tree.scan_range(self.at, scope.high):
                if levels is not None and (branch := ancestor_key(key, levels)) != key:
                    self.at = key_range_end(branch)
                    left -= JUMP_KEYS
                    break
                self.at = key + b"\0"
                left -= 1
                if not is_filtered or scope.holds(key, siblings):
                    yield key, siblings
                if not left:
                    return
            else:
                self.done = True
                return


class ConflictCursor(Cursor):
    """A scan of only the entries that are in conflict. Its scope must be without totals."""

    _keys: list[bytes] | None = None

    def next(self, replica: Replica) -> Iterator[Entry]:
        """See :meth:`Scan.next`."""
        if self._keys is None:
            self._keys = sorted(key for key in replica.state.undecided if self.at <= key < self.scope.high)
        tree = self.tree_of(replica)
        start = bisect_left(self._keys, self.at)
        for key in self._keys[start : start + TURN_KEYS]:
            self.at = key + b"\0"
            replica.tree.scanned += 1
            siblings = tree.get(key)
            if self.scope.holds(key, siblings):
                yield key, siblings
        self.done = start + TURN_KEYS >= len(self._keys)

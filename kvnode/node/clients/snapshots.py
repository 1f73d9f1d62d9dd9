"""Lets a scan that takes several turns read one moment of the tree.

A scan's first step reads the tree itself, since nothing changes during a turn, and most scans end there. Any other
takes a :class:`Snapshot` right after that step.
"""

from __future__ import annotations

import secrets
from typing import Final

from kvnode.core.moments import Moment
from kvnode.core.replica import Replica

from .rows import Instant, Scope
from .totals import TotalsTree
from .validation import RequestError

GONE: Final = "snapshot_gone"
TOO_SLOW: Final = "the reader was too slow: too much has changed since its snapshot began"
KEEP_MS: Final = 300_000
"""How long a snapshot waits for the request of its next page."""
MOST_KEPT: Final = 256
"""Beyond this many waiting snapshots, the one that has waited longest is dropped."""


class Snapshot:
    """A range of keys as it is now. `tree` shows counters as `totals` does, and `instant` is for encoding its rows."""

    def __init__(self, replica: Replica, low: bytes, high: bytes, totals: TotalsTree | None, instant: Instant) -> None:
        self._moments: Final = replica.tree.moments
        self._moment: Final = self._moments.begin(low, high)
        self.tree: Final[Moment | TotalsTree] = self._moment if totals is None else totals.at(self._moment)
        self._low: Final = low
        self.instant: Final = instant
        self.name: str | None = None
        """Set once it is kept for further pages. It then belongs to :class:`KeptSnapshots`."""

    @property
    def is_gone(self) -> bool:
        """True if it has been closed, or has held too much memory."""
        return not self._moment.is_open

    def covers(self, scope: Scope) -> bool:
        """Return whether it was taken of all entries of a scope."""
        return self._low <= scope.low and scope.high <= self._moment.high

    def advance(self, key: bytes) -> bool:
        """Let go of the entries before a key. Return False if it has let go of later ones already."""
        self._moments.advance(self._moment, key)
        return self._moment.low <= key

    def close(self) -> None:
        """Let go of the former entries."""
        self._moments.end(self._moment)


class KeptSnapshots:
    """The snapshots of the listings whose clients may ask for another page. Times are monotonic milliseconds."""

    def __init__(self) -> None:
        self._kept: Final[dict[str, tuple[int, Snapshot]]] = {}
        """Each snapshot with its end, by name. Invariant: ordered by that end."""

    def __len__(self) -> int:
        return len(self._kept)

    def keep(self, snapshot: Snapshot, now_ms: int) -> str:
        """Keep a snapshot for :data:`KEEP_MS` from now, and return its name."""
        name = snapshot.name = snapshot.name or secrets.token_hex(8)
        self._kept.pop(name, None)
        self._kept[name] = now_ms + KEEP_MS, snapshot
        self.expire(now_ms)
        return name

    def find(self, name: str, scope: Scope, start: bytes, now_ms: int) -> Snapshot:
        """Return a snapshot for the page that begins at the key `start`. Raises RequestError."""
        self.expire(now_ms)
        _, snapshot = self._kept.get(name, (0, None))
        if snapshot is None:
            why = f"a node keeps it for {KEEP_MS // 60_000} minutes after each page, and not across a restart"
            raise RequestError(GONE, f"the snapshot of this listing is gone, since {why}; start again")
        if snapshot.is_gone:
            raise RequestError(GONE, f"{TOO_SLOW}; start again")
        if not snapshot.covers(scope):
            raise RequestError("bad_request", "the next page of a listing must have the same path and pattern")
        if not snapshot.advance(start):
            raise RequestError(GONE, "only the last page of a listing can be repeated; start again")
        self.keep(snapshot, now_ms)
        return snapshot

    def expire(self, now_ms: int) -> None:
        """Drop the snapshots that have waited too long."""
        while self._kept:
            name, (end_ms, snapshot) = next(iter(self._kept.items()))
            if end_ms > now_ms and len(self._kept) <= MOST_KEPT:
                return
            del self._kept[name]
            snapshot.close()

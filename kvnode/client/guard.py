"""Keeps a stream from going back while its node is behind (R10). Pure.

A node that is behind serves what it has: too few entries, older values, and values that the reader has seen deleted.
It also takes new writes, and a host that is cut off depends on those. The guard tells the two apart.

A version is *old* if the reader's context has its tick, or a later one of the same incarnation. But the context can
lack a version that was replaced before it reached the reader. A write's stamp exceeds those that it replaces, so such a
version is recognised by a stamp below the last one at its path. Stamps come from clocks, and a node that has lost its
store may have lost the time too. Whatever that node writes from now on is therefore new, regardless of its stamp.

A missing entry counts as deleted only if the node has had the value that the reader holds.
"""

from __future__ import annotations

from collections import OrderedDict
from collections.abc import Callable
from typing import Final

from kvnode.codec.client import known_of
from kvnode.codec.client_messages import COUNTER, Lag, Row, Sib
from kvnode.core.ticks import Known

Dots = tuple[tuple[str, int], ...]

MAX_DELETES: Final = 10_000
"""The number of deleted paths whose stamps are remembered one by one."""


class Stamps:
    """The stamp of the last version that a reader has got at each path."""

    def __init__(self) -> None:
        self.live: Final[dict[bytes, int]] = {}
        self._deleted: Final[OrderedDict[bytes, int]] = OrderedDict()
        self._floor = 0
        """Stands in for the deletes before the first snapshot, and for those that are no longer remembered."""
        self._is_in_first_snapshot = True

    def at(self, key: bytes) -> int:
        """Return the stamp that a version at this path must exceed to be new."""
        if key in self.live:
            return self.live[key]
        return self._deleted.get(key, self._floor)

    def delete(self, key: bytes, stamp: int = 0) -> None:
        """Record a delete, with its stamp if that is known."""
        self._deleted[key] = max(stamp, self.at(key))
        self._deleted.move_to_end(key)
        self.live.pop(key, None)
        if len(self._deleted) > MAX_DELETES:
            _, oldest = self._deleted.popitem(last=False)
            self._floor = max(self._floor, oldest)

    def end_first_snapshot(self) -> None:
        """Treat everything as old that predates the snapshot and was not in it. Later snapshots change nothing."""
        if self._is_in_first_snapshot:
            self._is_in_first_snapshot = False
            self._floor = max(self.live.values(), default=0)


class Guard:
    """Decides what a reader may take from one node that is behind.

    `had_snapshot` returns whether a key was in the scope of a complete snapshot. Elsewhere the reader knows no better
    than the node, and takes any value.
    """

    def __init__(self, lag: Lag, context: Known, stamps: Stamps, had_snapshot: Callable[[bytes], bool]) -> None:
        self._shared: Final = known_of(lag.shared)
        self._new_after: Final = lag.new_after
        self._highest: Final = {incarnation: ticks.highest for incarnation, ticks in context.map.items()}
        self._stamps: Final = stamps
        self._had_snapshot: Final = had_snapshot
        self._confirmed: Final[set[bytes]] = set()
        """The keys at which this node has sent the value that the reader holds."""

    def admit(self, key: bytes, row: Row, held: Dots) -> bool:
        """Return whether a row may replace the live dots that the reader holds, and remember it if so."""
        if not self._is_progress(key, row, held):
            return False
        if row.live:
            self._confirmed.add(key)
        else:
            self._confirmed.discard(key)
        return True

    def node_knows(self, key: bytes, held: Dots) -> bool:
        """Return whether the node has had all of these versions."""
        return key in self._confirmed or all(self._shared.has(*dot) for dot in held)

    def _is_progress(self, key: bytes, row: Row, held: Dots) -> bool:
        if not row.live:
            return self.node_knows(key, held) or any(self._is_new(key, version) for version in row.siblings)
        if not held and not self._had_snapshot(key):
            return True
        if held and row.flags & COUNTER:  # even a new addition gives a wrong total if other shares are missing
            return self.node_knows(key, held)
        shown = [(version.inc, version.tick) for version in row.siblings[: row.live]]
        if shown[0] in held:
            return set(shown) == set(held)
        return self._is_new(key, row.siblings[0])

    def _is_new(self, key: bytes, version: Sib) -> bool:
        if version.tick <= self._highest.get(version.inc, 0):
            return False
        if version.inc in self._new_after and version.tick > self._new_after[version.inc]:
            return True
        return version.body.stamp > self._stamps.at(key)

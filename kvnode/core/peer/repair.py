"""Our queries about paths that differ from a peer's (R5). ``reconcile`` has the protocol."""

from __future__ import annotations

from collections.abc import Iterable
from dataclasses import dataclass, field

from kvnode.core.messages import KeyRange
from kvnode.core.ticks import Dot, Incarnation, Ticks
from kvnode.core.tree import Tree


@dataclass(frozen=True, slots=True)
class Covered:
    """Ticks that a partial replica may adopt after its next comparison, and the epoch of their session."""

    ticks: dict[Incarnation, Ticks]
    epoch: int


@dataclass(slots=True)
class Walk:
    """A reconciliation in progress (R5): ranges to compare and paths to query, with one query in flight."""

    ranges: list[KeyRange]
    paths: list[bytes] = field(default_factory=list)
    named: dict[bytes, tuple[Dot, ...]] = field(default_factory=dict)
    """The paths of the query in flight, with the dots listed for each."""
    awaiting: int = 0
    """The number of queried paths not yet answered."""
    again: bool = False
    """True if another walk must follow, because ranges already compared may have changed."""
    whole: bool = True
    """True if the walk covers everything this node holds, so that finishing it completes the session."""
    is_early: bool = False
    """True for the query that precedes the link's first session (R13)."""
    covered: Covered | None = None

    def add_ranges(self, ranges: Iterable[KeyRange]) -> None:
        """Compare these ranges too."""
        self.ranges += ranges

    def add_paths(self, keys: Iterable[bytes]) -> None:
        """Query these paths too."""
        self.paths += keys

    def take_ranges(self, most: int) -> tuple[KeyRange, ...]:
        """Remove and return the ranges for the next query."""
        ranges = tuple(self.ranges[:most])
        del self.ranges[:most]
        return ranges

    def take_paths(self, most: int, tree: Tree) -> tuple[tuple[bytes, tuple[Dot, ...]], ...]:
        """Put the next paths in flight, and return them with the dots held there."""
        asked = tuple((key, tuple(version.dot for version in tree.get(key))) for key in self.paths[:most])
        del self.paths[:most]
        self.awaiting = len(asked)
        self.named = dict(asked)
        return asked

    def answered(self, paths: int) -> bool:
        """Count the paths of a reply. Return True if they complete the query in flight."""
        if self.awaiting <= 0:
            return False
        self.awaiting -= paths
        return self.awaiting <= 0

    def repeat(self) -> None:
        """Have another walk follow this one."""
        self.again = True


@dataclass(slots=True)
class Repair:
    """The walks of a link, of which one runs at a time."""

    walk: Walk | None = None
    """Invariant: None for a partial peer. Until the link has `settled`, a walk is `whole` or `is_early`."""
    covered: Covered | None = None
    """Ticks to adopt after the next full walk."""
    postponed: set[bytes] = field(default_factory=set)
    """Keys to ask about in the first walk. Fingerprints would not reveal a tombstone that was held back."""
    asked: set[bytes] = field(default_factory=set)
    """Keys whose tombstones were recently queried at this peer."""
    has_ignored_verdict: bool = False
    """True if a refusal (R3) has kept a verdict from being applied, and no walk has begun since."""
    settled: bool = False
    """True once a session has ended with the trees equal or repaired."""

    def cover(self, covered: Covered) -> None:
        """Keep ticks for the next full walk."""
        self.covered = covered

    def begin_walk(self, ranges: list[KeyRange], keys: Iterable[bytes]) -> Walk:
        """Start a full walk, which takes over all that was kept for it."""
        self.walk = Walk(ranges, sorted({*keys, *self.postponed}), covered=self.covered)
        self.covered = None
        self.postponed = set()
        self.has_ignored_verdict = False
        return self.walk

    def query_early(self, keys: list[bytes]) -> Walk:
        """Start a walk over these keys, on a new link."""
        self.walk = Walk([], keys, whole=False, is_early=True)
        return self.walk

    def query_new(self, keys: Iterable[bytes], most: int) -> Walk | None:
        """Start a walk over up to `most` keys that were not queried recently, if the link is free for that."""
        if self.walk is not None or not self.settled:
            return None
        new = [key for key in keys if key not in self.asked][:most]
        if not new:
            return None
        self.asked.update(new)
        self.walk = Walk([], new, whole=False)
        return self.walk

    def query_again(self, key: bytes, most_postponed: int) -> Walk | None:
        """Add a key to the running walk, keep it for the first full one, or return a new walk over this key only."""
        if self.walk is not None and (self.settled or not self.walk.is_early):
            if key not in self.walk.paths:
                self.walk.add_paths([key])
            return None
        if not self.settled:
            if len(self.postponed) < most_postponed:
                self.postponed.add(key)
            return None
        self.walk = Walk([], [key], whole=False)
        return self.walk

    def end_walk(self) -> None:
        """Note that the walk has nothing left to ask."""
        self.walk = None

    def forget_asked(self) -> None:
        """Let all tombstones be queried again."""
        self.asked.clear()

    def ignore_verdict(self) -> None:
        """Note that the walk repairs too little to complete the session."""
        self.has_ignored_verdict = True

    def settle(self, *, is_repaired: bool) -> None:
        """End the session. Unless the tree `is_repaired`, an ignored verdict is still outstanding."""
        self.settled = True
        if is_repaired:
            self.has_ignored_verdict = False

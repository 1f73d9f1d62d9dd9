"""The ticks that a peer has, by our estimate and by its own word (R9)."""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import dataclass, field

from kvnode.core import coverage
from kvnode.core.backlog import Backlog
from kvnode.core.entry import Run, Version
from kvnode.core.series import Series
from kvnode.core.ticks import EMPTY, Incarnation, Known, Ticks


@dataclass(slots=True)
class Progress:
    """Our knowledge of a peer's *known*. The estimate only grows, until a digest replaces it."""

    estimate: Known | None = None
    """The ticks that the peer has or is being sent. None while its digest is not resolved.

    Invariant: None until the handshake ends, which the first estimate brings about.
    """
    base: Known = field(default_factory=Known)
    """The peer's *known* as of its digest. Its first acknowledgements are relative to this."""
    durable: Known = field(default_factory=Known)
    """The ticks that the peer itself has reported as durable on this link."""
    marks: frozenset[Incarnation] = frozenset()
    """Its closing marks (R3)."""

    def forget_estimate(self) -> None:
        """Drop the estimate, until a new digest is resolved."""
        self.estimate = None

    def resolved(self, estimate: Known) -> None:
        """Replace the estimate with the *known* of the peer's digest."""
        self.estimate = estimate
        self.base = estimate.copy()

    def acknowledged(self, durable: Known, marks: frozenset[Incarnation]) -> None:
        """Take the peer's own report of what it has on disk."""
        self.durable = durable
        self.marks = marks

    def has_ranges_now(self, ranges: Mapping[Incarnation, Ticks]) -> None:
        """Record that the peer has or is being sent these ticks."""
        if self.estimate is not None:
            for inc in ranges:
                self.estimate.union(inc, ranges[inc])

    def claim(self, backlog: Backlog, many_holes: int, *, is_partial: bool) -> dict[Incarnation, Ticks]:
        """Count the ranges of a finished session as sent, and return them as its last message names them."""
        assert self.estimate is not None
        claimed = dict(backlog.ranges)
        for inc, ticks in backlog.ranges.items():
            has_many_holes = len(ticks.bounds) // 2 > many_holes
            if has_many_holes and is_partial:
                continue  # the peer gets no ranges, and they count as skipped
            self.estimate.union(inc, ticks)
            if has_many_holes:
                coverage.hit("ranges-joined")  # the ticks that have been sent fill the holes between the ranges
                claimed[inc] |= backlog.missing.get(inc, EMPTY) & self.estimate[inc]
        return claimed

    def append_run(self, run: Run) -> bool:
        """Count a run as sent if it lies beyond all that the peer has of its incarnation. Return True if it does."""
        return self.estimate is not None and self.estimate.extend(*run)

    def has_now(self, version: Version) -> None:
        """Record that the peer has or is being sent this version, and therefore knows the dots in its vector."""
        if self.estimate is not None:
            self.estimate.add(version.inc, version.tick)
            for inc, tick in version.extra.vector.items():
                self.estimate.add(inc, tick)

    def has_series_now(self, series: Series) -> None:
        """Record the same for the versions of a series."""
        if self.estimate is None:
            return
        run = series.run
        # Extending the set copies all its holes, whereas single ticks are buffered.
        is_cheaper_as_run = self.estimate.holes(series.inc) <= len(series.ticks)
        if run is None or not is_cheaper_as_run or not self.estimate.extend(*run):
            self.estimate.add_all(series.inc, series.ticks)

"""The acknowledgements that a peer has been sent, and those that are due (R9). ``acks`` has the protocol."""

from __future__ import annotations

from collections.abc import Iterable
from dataclasses import dataclass, field

from kvnode.core.messages import Process
from kvnode.core.ticks import EMPTY, Incarnation, Known, Ticks, unequal


@dataclass(slots=True)
class Telling:
    """The acknowledgements of one process still to be sent to the peer (None for all), and when they are due."""

    changed: set[Incarnation] | None
    due: int


@dataclass(slots=True)
class ReportedState:
    """The state of one process as last reported to the peer."""

    known: dict[Incarnation, Ticks] = field(default_factory=dict)
    marks: tuple[Incarnation, ...] | None = None
    links: tuple[Process, ...] | None = None
    links_at: int = 0
    at: int = 0

    def take_ranges(
        self, of: Known, changed: set[Incarnation] | None, announced: Known, most_holes: int
    ) -> tuple[dict[Incarnation, tuple[int, ...]], bool]:
        """Return the ticks not yet reported, and count them as reported.

        The first report includes everything. It is encoded as a difference from our last digest if that is shorter, in
        which case the second result is true.
        """
        if changed is None:
            of = of.trimmed(most_holes)
            differing = of.differing(announced)
            self.known = dict(of.map)
            as_digest = len(differing) <= len(of.map)
            return {inc: of[inc].bounds for inc in (differing if as_digest else sorted(of.map))}, as_digest
        ranges = {}
        for inc in sorted(unequal(of.map, self.known, among=changed)):
            before = self.known.get(inc, EMPTY)
            ticks = self.known[inc] = of[inc]
            more = ticks - before
            if len(more.bounds) > len(ticks.bounds):  # holes have been filled
                more = ticks
            if len(more.bounds) > 2 * (most_holes + 1):
                more = (ticks - before).first_ranges(most_holes + 1)
                self.known[inc] = before | more
            if more:
                ranges[inc] = more.bounds
        return ranges, False

    def take_marks(self, marks: tuple[Incarnation, ...], now_ms: int) -> tuple[Incarnation, ...] | None:
        """Note a report with these closing marks. Return them, or None if they are unchanged."""
        is_same = marks == self.marks
        self.marks = marks
        self.at = now_ms
        return None if is_same else marks

    def note_links(self, links: tuple[Process, ...], now_ms: int) -> None:
        """Count these links as reported."""
        self.links = links
        self.links_at = now_ms


@dataclass(slots=True)
class AckQueue:
    """The reports for a peer, by the process that they are about."""

    tell: dict[Process, Telling] = field(default_factory=dict)
    """Invariant: empty, as is `told`, until the handshake has ended."""
    told: dict[Process, ReportedState] = field(default_factory=dict)
    """The state last reported for each process, so that acknowledgements need only carry changes."""
    ack_at: int | None = None
    """The time at which the first report is due.

    Invariant: None while `tell` is empty.
    """
    hurry: int | None = None
    """The token of the transaction that a writer on the peer is waiting for."""
    must_restart: bool = False
    """True if the peer may have discarded our full report, because a new digest overtook the one that it refers to."""
    wanted: dict[Incarnation, int] = field(default_factory=dict)
    """If the peer is a leaf, the ticks for which it has requested acknowledgements; see leaves.py."""

    def restart(self) -> None:
        """Forget all reports, so that the next ones are complete."""
        self.tell = {}
        self.told = {}
        self.must_restart = False

    def overtaken(self) -> None:
        """Note that we send a digest before the peer has answered the last one."""
        if self.told:
            self.must_restart = True

    def reported(self, process: Process) -> ReportedState:
        """Return the state last reported for a process, which starts empty."""
        if process not in self.told:
            self.told[process] = ReportedState()
        return self.told[process]

    def forget(self, process: Process) -> None:
        """Make the next report about a process complete."""
        self.told.pop(process, None)

    def add_own(self, process: Process, changed: set[Incarnation] | None, due: int) -> None:
        """Schedule our own report, or bring it forward."""
        telling = self.tell.get(process)
        if telling is None:
            self.tell[process] = Telling(None if changed is None else set(changed), due)
        else:
            telling.due = min(telling.due, due)
            if telling.changed is not None and changed:
                telling.changed |= changed
        self._wake_by(due)

    def add_relayed(self, process: Process, changed: Iterable[Incarnation], due: int) -> None:
        """Schedule a report about another process. One that is scheduled already keeps its time."""
        telling = self.tell.get(process)
        if telling is None:
            telling = self.tell[process] = Telling(set() if process in self.told else None, due)
        if telling.changed is not None:
            telling.changed.update(changed)
        self._wake_by(telling.due)

    def take_all(self) -> dict[Process, Telling]:
        """Remove and return the scheduled reports."""
        scheduled = self.tell
        self.tell = {}
        self.ack_at = None
        return scheduled

    def put_back(self, process: Process, telling: Telling, *, wake_at: int | None) -> None:
        """Keep a report for later. Without `wake_at`, it waits until another one is due."""
        self.tell[process] = telling
        if wake_at is not None:
            self._wake_by(wake_at)

    def _wake_by(self, due: int) -> None:
        if self.ack_at is None or due < self.ack_at:
            self.ack_at = due

    def hurry_until(self, token: int) -> None:
        """Report without delay until this transaction is durable."""
        self.hurry = token

    def stored(self, token: int) -> None:
        """Go back to the usual delay if the awaited transaction is among those that are durable now."""
        if self.hurry is not None and self.hurry <= token:
            self.hurry = None

    def want(self, inc: Incarnation, tick: int, most: int) -> None:
        """Note a leaf's request for acknowledgements."""
        remember(self.wanted, inc, tick, most)


def remember(ticks: dict[Incarnation, int], inc: Incarnation, tick: int, most: int) -> None:
    """Raise the wanted tick of an incarnation. Beyond `most` incarnations, the one asked for longest ago is dropped."""
    ticks[inc] = max(ticks.pop(inc, 0), tick)
    if len(ticks) > most:
        del ticks[next(iter(ticks))]

"""The sessions towards a peer (R4). ``sync`` has the protocol.

Each resolved digest of the peer starts over, in any phase::

    restart              finish, of a session that settles
    -------> COPYING ------------------------------------> COMPLETE
              |   ^
         hold v   | release_if_due, suspend
              HELD
"""

from __future__ import annotations

from collections import deque
from collections.abc import Iterable, Iterator
from dataclasses import dataclass, field
from enum import Enum, auto

from kvnode.core import coverage
from kvnode.core.backlog import Backlog
from kvnode.core.entry import Version
from kvnode.core.offers import ENVELOPE_BYTES, size_of, size_of_all
from kvnode.core.peer.progress import Progress
from kvnode.core.series import series_of
from kvnode.core.ticks import Incarnation, Known, Ticks
from kvnode.core.tree import Tree


class OutboundPhase(Enum):
    """The state of the session that answers the peer's last digest."""

    COPYING = auto()
    """It is running, or waits for the digest."""
    HELD = auto()
    """The peer is catching up from another node. No session runs."""
    COMPLETE = auto()
    """Further sessions only send what the live changes have left out."""


@dataclass(frozen=True, slots=True)
class Sending:
    """A difference session towards the peer (R4): keys still to send, and what was frozen at its start."""

    keys: deque[bytes]
    slices: Iterator[list[bytes]]
    """The keys that follow `keys`."""
    backlog: Backlog
    incs: tuple[Incarnation, ...]
    settle: bool
    covered: dict[Incarnation, Ticks]
    """The ticks sent to a partial peer in place of the backlog's ranges; see gaps.py."""

    def list_next_slice(self) -> bool:
        """Add the next slice to `keys`. Return False if all slices have been listed."""
        keys = next(self.slices, None)
        if keys is None:
            return False
        self.keys.extend(keys)
        return True

    def take_chunk(self, tree: Tree, progress: Progress, chunk_bytes: int) -> tuple[list[Version], int]:
        """Return the next versions that the peer lacks, with their size, and count them as sent."""
        estimate = progress.estimate
        assert estimate is not None
        chunk = self._take_series(tree, progress, chunk_bytes)
        size = size_of_all(chunk)
        while self.keys and size < chunk_bytes:
            lacking = [v for v in tree.get(self.keys[0]) if not estimate.has(v.inc, v.tick)]
            if len(lacking) <= 1:
                self.keys.popleft()
            if lacking:
                version = lacking[0]
                progress.has_now(version)
                chunk.append(version)
                size += size_of(version)
        return chunk, size

    def _take_series(self, tree: Tree, progress: Progress, chunk_bytes: int) -> list[Version]:
        """Take up to a chunk of the first keys at once, if their versions form a series that the peer lacks."""
        assert progress.estimate is not None
        versions: list[Version] = []
        room = chunk_bytes
        for held in map(tree.held, self.keys):
            if room <= 0 or not isinstance(held, Version):
                break
            versions.append(held)
            room -= len(held.body) + ENVELOPE_BYTES
        series = series_of(versions)
        if series is None or not progress.estimate.lacks_all(series.inc, series.ticks):
            return []
        coverage.hit("series-copied")
        progress.has_series_now(series)
        for _ in versions:
            self.keys.popleft()
        return versions


@dataclass(slots=True)
class OutboundSessions:
    """The running session, and the work that is left for the next one."""

    phase: OutboundPhase = OutboundPhase.COPYING
    """Invariant: HELD only for a full peer with an estimate. In COPYING, an estimate implies a session that settles."""
    held_until: int = 0
    """In the phase HELD, the time at which the session starts after all."""
    epoch: int = 0
    """The number of digests that the peer has sent."""
    sending: Sending | None = None
    """Invariant: None while the peer is held or has no estimate. A session is paused, or waits for the window."""
    pump_at: int | None = None
    """The time at which a session goes on that has used up its turn.

    Invariant: None while no session runs.
    """
    skipped: Known = field(default_factory=Known)
    """Ticks that sessions need not list again, because they have been sent or cannot be."""
    dirty: dict[Incarnation, None] = field(default_factory=dict)
    """The incarnations in which ``known - estimate`` may have ticks that the running session does not cover."""
    lazy_at: int | None = None
    """The time at which a session over those is due.

    Invariant: None without an estimate, and while `dirty` is empty.
    """
    stale: bool = False
    """True if a partial peer may hold a version that a verdict dropped here. Only a comparison can reveal that.

    Invariant: only a partial peer is stale.
    """

    @property
    def is_idle(self) -> bool:
        """True if no session is held, scheduled or running."""
        return self.phase is not OutboundPhase.HELD and self.lazy_at is None and self.sending is None

    def requested(self) -> None:
        """Count a digest from the peer."""
        self.epoch += 1

    def suspend(self) -> None:
        """Send nothing more until the peer's digest is resolved."""
        self._end_session()
        self.lazy_at = None
        if self.phase is OutboundPhase.HELD:
            self.phase = OutboundPhase.COPYING

    def restart(self, incs: Iterable[Incarnation]) -> None:
        """Forget all that was sent, because a digest has replaced the estimate."""
        self.phase = OutboundPhase.COPYING
        self._end_session()
        self.skipped = Known()
        self.replace_dirty(incs)

    def hold(self, until: int) -> None:
        """Defer the session, or defer it further."""
        self.phase = OutboundPhase.HELD
        self.held_until = until

    def release_if_due(self, now_ms: int) -> bool:
        """End a hold that has run out. Return True if the session must start now.

        A scheduled session is dropped in either case, because the held one covers its work.
        """
        self.lazy_at = None
        if self.held_until > now_ms:
            return False
        self.phase = OutboundPhase.COPYING
        return True

    # -- the next session ------------------------------------------------------------------------------------

    def mark_dirty(self, inc: Incarnation) -> None:
        """Include an incarnation in the next session."""
        self.dirty[inc] = None

    def replace_dirty(self, incs: Iterable[Incarnation]) -> None:
        """Make the next session cover these incarnations, in this order."""
        self.dirty = dict.fromkeys(incs)

    def schedule(self, inc: Incarnation, due: int) -> None:
        """Include an incarnation in the next session, and have that start by this time."""
        self.dirty[inc] = None
        if self.lazy_at is None or due < self.lazy_at:
            self.lazy_at = due

    def schedule_comparison(self, inc: Incarnation, due: int) -> None:
        """Schedule a session to a partial peer that ends with a comparison, because a version was dropped here."""
        self.stale = True
        self.schedule(inc, due)

    def take_due_session(self, now_ms: int, *, is_window_full: bool) -> bool:
        """Return True if the scheduled session must start now.

        If it is due but has to wait, the timer stops. The end of the running session, or the drained link, starts it.
        """
        if self.lazy_at is None or self.lazy_at > now_ms:
            return False
        self.lazy_at = None
        return self.sending is None and not is_window_full

    def listed(self) -> None:
        """Note that a backlog has taken over all the work that was left."""
        self.dirty.clear()
        self.lazy_at = None
        self.stale = False

    def skip(self, backlog: Backlog, estimate: Known) -> None:
        """Keep later sessions from listing again what is not for this peer. The estimate fills the holes in that."""
        for inc, ticks in backlog.skipped.items():
            self.skipped.union(inc, ticks | estimate[inc])

    # -- the running session ---------------------------------------------------------------------------------

    def begin(self, sending: Sending) -> None:
        """Start a session."""
        self.sending = sending

    def pause(self, until: int) -> None:
        """Interrupt the session, which has used up its turn."""
        self.pump_at = until

    def resume(self) -> None:
        """End the pause."""
        self.pump_at = None

    def finish(self, *, settle: bool) -> None:
        """End the session."""
        self._end_session()
        if settle:
            self.phase = OutboundPhase.COMPLETE

    def _end_session(self) -> None:
        self.sending = None
        self.pump_at = None

"""The sessions towards a peer (R4). ``sync`` has the protocol.

Each resolved digest of the peer starts over, in any phase::

    restart              finish, of a session that settles
    -------> COPYING ------------------------------------> COMPLETE
              |   ^
         hold v   | release, suspend
              HELD
"""

from __future__ import annotations

from collections import deque
from collections.abc import Iterable, Iterator
from dataclasses import dataclass, field
from enum import Enum, auto

from kvnode.core.backlog import Backlog
from kvnode.core.ticks import Incarnation, Known, Ticks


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


@dataclass(slots=True)
class OutboundSessions:
    """The running session, and the work that is left for the next one."""

    phase: OutboundPhase = OutboundPhase.COPYING
    held_until: int = 0
    """In the phase HELD, the time at which the session starts after all."""
    epoch: int = 0
    """The number of digests that the peer has sent."""
    sending: Sending | None = None
    pump_at: int | None = None
    """The time at which a session goes on that has used up its turn."""
    skipped: Known = field(default_factory=Known)
    """Ticks that sessions need not list again, because they have been sent or cannot be."""
    dirty: dict[Incarnation, None] = field(default_factory=dict)
    """The incarnations in which ``known - estimate`` may have ticks that the running session does not cover."""
    lazy_at: int | None = None
    """The time at which a session over those is due."""
    stale: bool = False
    """True if a partial peer may hold a version that a verdict dropped here. Only a comparison can reveal that."""

    @property
    def is_idle(self) -> bool:
        """True if no session is held, scheduled or running."""
        return self.phase is not OutboundPhase.HELD and self.lazy_at is None and self.sending is None

    def requested(self) -> None:
        """Count a digest from the peer."""
        self.epoch += 1

    def suspend(self) -> None:
        """Send nothing more until the peer's digest is resolved."""
        self.sending = None
        self.lazy_at = None
        self.release()

    def restart(self, incs: Iterable[Incarnation]) -> None:
        """Forget all that was sent, because a digest has replaced the estimate."""
        self.phase = OutboundPhase.COPYING
        self.sending = None
        self.skipped = Known()
        self.replace_dirty(incs)

    def hold(self, until: int) -> None:
        """Defer the session, or defer it further."""
        self.phase = OutboundPhase.HELD
        self.held_until = until

    def release(self) -> None:
        """Stop deferring the session."""
        if self.phase is OutboundPhase.HELD:
            self.phase = OutboundPhase.COPYING

    # -- the next session ------------------------------------------------------------------------------------

    def mark_dirty(self, inc: Incarnation) -> None:
        """Include an incarnation in the next session."""
        self.dirty[inc] = None

    def replace_dirty(self, incs: Iterable[Incarnation]) -> None:
        """Make the next session cover these incarnations, in this order."""
        self.dirty = dict.fromkeys(incs)

    def mark_stale(self) -> None:
        """Make the next session to a partial peer end with a comparison."""
        self.stale = True

    def schedule(self, due: int) -> None:
        """Have the next session start by this time."""
        if self.lazy_at is None or due < self.lazy_at:
            self.lazy_at = due

    def unschedule(self) -> None:
        """Stop the timer, because an event will start the next session."""
        self.lazy_at = None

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
        self.sending = None
        if settle:
            self.phase = OutboundPhase.COMPLETE

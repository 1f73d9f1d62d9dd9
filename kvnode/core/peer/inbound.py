"""The sessions from a peer (R4), and the refusals that void them (R3).

Each digest of ours is a ``request``, which begins an epoch in the phase COPYING or HELD. The end of that epoch's first
session leads to COMPLETE. It does so from HELD too, because the peer does not wait for ever.
"""

from __future__ import annotations

from collections.abc import Iterable, Sequence
from dataclasses import dataclass, field
from enum import Enum, auto

from kvnode.core.entry import Version
from kvnode.core.messages import Versions
from kvnode.core.offers import size_of_all
from kvnode.core.ticks import Incarnation


class InboundPhase(Enum):
    """The state of the session that answers our last digest."""

    COPYING = auto()
    """It is running, or waits for the digest."""
    HELD = auto()
    """We have asked the peer to defer it, because we are catching up from another node."""
    COMPLETE = auto()


@dataclass(slots=True)
class InboundSessions:
    """The receiving side of a link."""

    phase: InboundPhase = InboundPhase.COPYING
    epoch: int = 0
    """The number of digests that we have sent."""
    received_at: int | None = None
    """The time at which a full peer's session was requested or last delivered data.

    Invariant: set only in the phase COPYING, and never for a partial peer.
    """
    refused: set[Incarnation] = field(default_factory=set)
    """Closed incarnations with ticks that were refused in this epoch.

    Invariant: empty unless taint == epoch.
    """
    taint: int = -1
    """The epoch of the last refusal. The ranges of sessions up to that epoch are void.

    Invariant: taint <= epoch.
    """
    group: list[Version] = field(default_factory=list)
    """The versions received so far of a group that takes effect together."""
    group_bytes: int = 0
    """Invariant: 0 exactly if `group` is empty."""

    def request(self, now_ms: int, *, hold: bool, is_partial: bool) -> None:
        """Begin an epoch. Other links do not wait for the session of a peer that `is_partial`."""
        self.phase = InboundPhase.HELD if hold else InboundPhase.COPYING
        self.received_at = None if hold or is_partial else now_ms
        self.epoch += 1
        self.refused.clear()

    def keep_alive(self, now_ms: int) -> None:
        """Note that the session, if there is one, has not stalled."""
        if self.received_at is not None:
            self.received_at = now_ms

    def refuse(self, incs: Iterable[Incarnation]) -> None:
        """Void the ranges of this epoch, because ticks of these incarnations were refused."""
        self.taint = self.epoch
        self.refused.update(incs)

    def complete(self) -> None:
        """Note that the session has ended."""
        self.phase = InboundPhase.COMPLETE
        self.received_at = None

    def gather(self, message: Versions, most_bytes: int) -> Sequence[Version] | None:
        """Return the versions that take effect with this message, or None while their group is incomplete."""
        if not (message.more or self.group):
            return message.versions
        self.group += message.versions
        self.group_bytes += size_of_all(message.versions)
        if message.more and self.group_bytes < most_bytes:
            return None
        versions = self.group
        self.group = []
        self.group_bytes = 0
        return versions

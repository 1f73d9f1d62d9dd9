"""The changes that a peer should get from other nodes. ``lazy_push`` has the protocol."""

from __future__ import annotations

from collections.abc import Iterable
from dataclasses import dataclass, field

from kvnode.core.ticks import Incarnation


@dataclass(slots=True)
class Awaited:
    """A tick that the peer should receive from other nodes, and when the wait began."""

    tick: int
    since: int


@dataclass(slots=True)
class Deferred:
    """The relays that are put off on one link."""

    awaited: dict[Incarnation, Awaited] = field(default_factory=dict)
    """Incarnations whose missing ticks other nodes should send, longest wait first.

    Invariant: ordered by `since`. Empty without an estimate, and for a partial peer.
    """
    ack_lag_ms: int = 0
    """The smoothed time that the peer takes to acknowledge changes from other nodes."""

    def wait_for(self, inc: Incarnation, tick: int, now_ms: int) -> None:
        """Leave this change, and later ones of its incarnation, for other nodes to send."""
        if inc not in self.awaited:
            self.awaited[inc] = Awaited(tick, now_ms)

    def cancel(self, incs: Iterable[Incarnation]) -> None:
        """Stop waiting for these incarnations."""
        for inc in incs:
            if inc in self.awaited:
                del self.awaited[inc]

    def cancel_all(self) -> None:
        """Stop waiting, because the estimate is being replaced."""
        self.awaited.clear()

    def arrived(self, inc: Incarnation, now_ms: int) -> None:
        """Measure the time that an awaited tick has taken."""
        took_ms = now_ms - self.awaited[inc].since
        self.ack_lag_ms += (took_ms - self.ack_lag_ms) // 4

    def time_out(self, incs: Iterable[Incarnation], patience_ms: int) -> None:
        """Stop waiting for these, and back off until the lag has been measured again (Karn's algorithm in TCP)."""
        self.cancel(incs)
        self.ack_lag_ms = patience_ms

"""Lazy push: defers changes and sessions that a peer gets from other nodes (Plumtree, Leitao et al., 2007).

This applies to single changes that the peer receives from their origin, and to whole sessions while it catches up
elsewhere. Deferred dots are never recorded as sent, so they stay in ``known - estimate``. A peer whose
acknowledgements show progress is left alone, however much it lacks; one that stalls is sent everything. The
timeout adapts to the peer's acknowledgement latency, so that a slow disk is not mistaken for a broken link.
"""

from __future__ import annotations

from collections.abc import Iterable
from typing import Final

from . import coverage
from .effects import Now
from .peer.outbound import OutboundPhase
from .peer_state import PeerState
from .state import State
from .ticks import Incarnation


class LazyPush:
    """The deferred changes on all links of a replica."""

    def __init__(self, state: State) -> None:
        self._state: Final = state

    def leave_missing(self, link: PeerState, incs: Iterable[Incarnation], now: Now) -> None:
        """Leave the peer's missing ticks of these incarnations for other nodes to send."""
        assert link.progress.estimate is not None
        for inc in incs:
            link.deferred.cancel((inc,))
            missing = self._state.known[inc] - link.progress.estimate[inc]
            if missing:
                link.deferred.wait_for(inc, missing.bounds[0], now.mono)

    def hold(self, link: PeerState, now: Now) -> None:
        """Leave the peer's whole backlog to the node it is catching up from."""
        coverage.hit("session-held")
        link.outbound.hold(now.mono + self._state.limits.held_most_ms)

    def acknowledged(self, link: PeerState, now: Now) -> None:
        """Record that the peer has acknowledged more and is making progress."""
        estimate = link.progress.estimate
        assert estimate is not None
        if link.outbound.phase is OutboundPhase.HELD:
            self.hold(link, now)
        arrived = [inc for inc, awaited in link.deferred.awaited.items() if estimate.has(inc, awaited.tick)]
        for inc in arrived:
            link.deferred.arrived(inc, now.mono)
        self.leave_missing(link, arrived, now)

    def overdue(self, link: PeerState, now: Now) -> list[Incarnation]:
        """Stop deferring the incarnations that no other node seems to be sending, and return them."""
        patience = self._patience_ms(link)
        due = [inc for inc, awaited in link.deferred.awaited.items() if awaited.since + patience <= now.mono]
        if due:
            link.deferred.time_out(due, patience)
        return due

    def next_deadline(self, link: PeerState) -> int | None:
        """Return the next time at which :meth:`overdue` may have a result."""
        for awaited in link.deferred.awaited.values():  # the first one is the oldest
            return awaited.since + self._patience_ms(link)
        return None

    def _patience_ms(self, link: PeerState) -> int:
        limits = self._state.limits
        return min(max(limits.lazy_ms, 2 * link.deferred.ack_lag_ms), limits.lazy_most_ms)

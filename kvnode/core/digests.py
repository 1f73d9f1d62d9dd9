"""Digests: peers exchange their known ticks, and start sessions one at a time (R4, R9).

A digest lists the most recently changed incarnations in full, plus a hash of all others. If that is not enough, the
receiver requests the bucket hashes, and then the buckets that differ. A node that is already receiving a session asks
its other peers to defer theirs, since they would send the same data.
"""

from __future__ import annotations

from collections.abc import Callable
from functools import lru_cache
from hashlib import blake2b
from typing import Final

from . import coverage
from .effects import Now
from .messages import Digest, DigestAsk, DigestBuckets, DigestParts, PeerMessage, Ranges
from .peer.exchange import Owed
from .peer.inbound import InboundPhase
from .peer_state import PeerState
from .state import State
from .ticks import EMPTY, Incarnation, Known, Ticks, is_incarnation

_BUCKETS: Final = 64
_CACHED_INCARNATIONS: Final = 1 << 14
_MOST_LISTED: Final = 256
"""Maximum number of differing incarnations that a digest lists individually."""

SendTo = Callable[[PeerState, PeerMessage], None]
OnResolved = Callable[[PeerState, Known, Now], None]
"""A callback that receives the peer's *known* once its digest is resolved."""


class Digests:
    """The exchange of digests on all links of one replica."""

    def __init__(self, state: State, links: dict[int, PeerState], send: SendTo, on_resolved: OnResolved) -> None:
        self._state: Final = state
        self._links: Final = links
        self._send: Final = send
        self._on_resolved: Final = on_resolved

    # -- sending ---------------------------------------------------------------------------------------------

    def greeted(self, link: PeerState, now: Now, *, equal: bool) -> None:
        """Start the digest exchange after the hellos, unless both sides know the same ticks.

        The dialling side sends its digest. The other replies with the exact differences if it can determine them, or
        else with its own digest. One side holds the latest changes, so usually one of them can. Buckets are compared
        only if neither can.
        """
        if equal:
            self._on_resolved(link, link.exchange.announced.copy(), now)
        elif link.dialled:
            self.send_digest(link, now)
        else:
            link.exchange.await_digest()

    def send_digest(
        self, link: PeerState, now: Now, listed: list[Incarnation] | None = None, *, lost: bool = False
    ) -> None:
        """Send a digest of our *known*, replacing the peer's estimate and starting an inbound session.

        The incarnations in `listed`, by default the most recently changed, are included in full.
        """
        hold = self._state.view is None and self._is_fed_beside(link, now)
        if link.inbound.phase is not InboundPhase.COMPLETE:
            link.acks.overtaken()
        link.inbound.request(now.mono, hold=hold, is_partial=link.partial)
        known = self._state.known.trimmed(self._state.limits.digest_holes)
        link.exchange.announce(known)
        if listed is None or len(listed) > _MOST_LISTED:
            listed = list(known.map)[-self._state.limits.recent_incarnations :]
        recent = {inc: known[inc].bounds for inc in listed}
        self._send(link, Digest(recent, known.hash(without=listed), lost, hold))

    def _is_fed_beside(self, link: PeerState, now: Now) -> bool:
        """Return whether another link has an inbound session that one on this link would duplicate."""
        until = self.fed_until(link)
        return until is not None and until > now.mono

    def is_fed(self, link: PeerState, now: Now) -> bool:
        """Return whether an inbound session is in progress on this link."""
        return link.inbound.received_at is not None and link.inbound.received_at + self._state.limits.hold_ms > now.mono

    def fed_until(self, link: PeerState) -> int | None:
        """Return the time until which sessions on other links count as active if nothing more arrives."""
        times = [at for k in self._links.values() if k is not link and (at := k.inbound.received_at) is not None]
        return max(times) + self._state.limits.hold_ms if times else None

    def go_on(self, now: Now) -> None:
        """Let one waiting peer start its session, if no inbound session is in progress."""
        for link in self._links.values():
            if link.inbound.phase is InboundPhase.HELD and not self._is_fed_beside(link, now):
                estimate = link.progress.estimate
                listed = None if estimate is None else self._state.known.differing(estimate)
                self.send_digest(link, now, listed)

    def answer(self, link: PeerState, estimate: Known, now: Now) -> None:
        """Send our *known* as a difference from the peer's resolved one, if a reply is owed."""
        if link.exchange.resolved():
            self.send_digest(link, now, self._state.known.differing(estimate))

    # -- hearing ---------------------------------------------------------------------------------------------

    def on_digest(self, link: PeerState, message: Digest, now: Now) -> None:
        """Handle the peer's digest. If its hash of the unlisted incarnations differs from ours, compare buckets."""
        known = self._state.known
        recent = read_ranges(message.recent)
        owes_first = link.exchange.owed is Owed.FIRST_DIGEST
        link.exchange.received(message)
        link.outbound.requested()
        if link.outbound.sending is not None:
            coverage.hit("session-restarted")
        if known.hash(without=recent) == message.rest_hash:
            estimate = known.copy()
            for inc, ticks in recent.items():
                estimate.replace(inc, ticks)
            self._on_resolved(link, estimate, now)
            return
        link.progress.forget_estimate()
        link.outbound.suspend()
        link.deferred.cancel_all()
        link.exchange.begin_resolving()
        if owes_first:
            self.send_digest(link, now, lost=True)
        else:
            coverage.hit("digest-buckets")
            self._ask(link, None)

    def _ask(self, link: PeerState, buckets: tuple[int, ...] | None) -> None:
        link.exchange.asked()
        self._send(link, DigestAsk(buckets))

    def on_ask(self, link: PeerState, message: DigestAsk, now: Now) -> None:
        """Reply using *known* as of our digest, since acknowledgements in flight refer to exactly that state."""
        if message.buckets is None:
            self._send(link, DigestBuckets(_bucket_hashes(link.exchange.announced)))
            return
        asked = {bucket for bucket in message.buckets if 0 <= bucket < _BUCKETS}
        full = {inc: ticks.bounds for inc, ticks in link.exchange.announced.map.items() if _bucket_of(inc) in asked}
        self._send(link, DigestParts(tuple(sorted(asked)), full))

    def on_buckets(self, link: PeerState, message: DigestBuckets, now: Now) -> None:
        """Use our own data for buckets whose hashes match, and request the others in full."""
        if not link.exchange.answered() or len(message.hashes) != _BUCKETS:
            return
        known = self._state.known
        differing = {bucket for bucket, own in enumerate(_bucket_hashes(known)) if own != message.hashes[bucket]}
        equal = {inc: ticks for inc, ticks in known.map.items() if _bucket_of(inc) not in differing}
        estimate = link.exchange.add_buckets(equal)
        if differing:
            self._ask(link, tuple(sorted(differing)))
        else:
            self._on_resolved(link, estimate, now)

    def on_parts(self, link: PeerState, message: DigestParts, now: Now) -> None:
        """Complete the estimate with the differing buckets."""
        if not link.exchange.answered():
            return
        estimate = link.exchange.add_buckets(read_ranges(message.known))
        self._on_resolved(link, estimate, now)


def read_ranges(ranges: Ranges) -> dict[Incarnation, Ticks]:
    """Validate ranges from external input. Raises ValueError if they are malformed."""
    out: dict[Incarnation, Ticks] = {}
    for inc, bounds in ranges.items():
        if not is_incarnation(inc):
            raise ValueError(f"{inc!r} is not an incarnation")
        out[inc] = Ticks.checked(bounds) if bounds else EMPTY
    return out


def _bucket_hashes(known: Known) -> tuple[int, ...]:
    hashes = [0] * _BUCKETS
    for inc, hashed in known.hashes().items():
        hashes[_bucket_of(inc)] ^= hashed
    return tuple(hashes)


@lru_cache(maxsize=_CACHED_INCARNATIONS)
def _bucket_of(inc: Incarnation) -> int:
    return blake2b(inc.encode(), digest_size=1).digest()[0] % _BUCKETS

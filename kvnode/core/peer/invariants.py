"""Checks the invariants that are written beside the fields of a peer's state. Pure.

They hold between any two inputs of a replica. The simulator and the tests check them there; a running node does not
import this module.
"""

from __future__ import annotations

from collections.abc import Iterator

from kvnode.core.peer.comparison import MOST_MISMATCHES
from kvnode.core.peer.exchange import Owed
from kvnode.core.peer.inbound import InboundPhase
from kvnode.core.peer.outbound import OutboundPhase
from kvnode.core.peer_state import LinkPhase, PeerState


def check_peer(peer: PeerState) -> list[str]:
    """Return a sentence for each invariant that is broken."""
    return [
        *_handshake(peer),
        *_view(peer),
        *_digests(peer),
        *_outbound(peer),
        *_inbound(peer),
        *_gossip(peer),
        *_reconciliation(peer),
    ]


def _handshake(peer: PeerState) -> Iterator[str]:
    if (peer.phase is LinkPhase.CONNECTED) != (peer.name == ""):
        yield "a peer has a name exactly from its hello on"
    if peer.phase is LinkPhase.INTRODUCED:
        return
    if peer.progress.estimate is not None:
        yield "the first estimate ends the handshake"
    if peer.acks.tell or peer.acks.told:
        yield "no acknowledgement is scheduled or sent before the handshake has ended"


def _view(peer: PeerState) -> Iterator[str]:
    if not peer.partial == (peer.view is not None) == (peer.view_filter is not None):
        yield "exactly a partial peer has a view and its filter"
    if peer.partial:
        yield from _partial_peer(peer)
        return
    if peer.leaf:
        yield "only a partial peer is a leaf"
    if peer.outbound.stale:
        yield "only a partial peer is stale"


def _partial_peer(peer: PeerState) -> Iterator[str]:
    if peer.outbound.phase is OutboundPhase.HELD:
        yield "a partial peer is never held"
    if peer.deferred.awaited:
        yield "no change for a partial peer is left to other nodes"
    if peer.inbound.received_at is not None:
        yield "no link waits for the session of a partial peer"
    if peer.repair.walk is not None:
        yield "a partial peer is never queried"
    if peer.doubts.doubted:
        yield "no version from a partial peer is held back"


def _digests(peer: PeerState) -> Iterator[str]:
    exchange = peer.exchange
    if not 0 <= exchange.late_answers <= exchange.asks:
        yield "0 <= late_answers <= asks"
    if exchange.owed is Owed.FIRST_DIGEST and peer.dialled:
        yield "the side that has dialled does not wait for the first digest"
    if peer.progress.estimate is None:
        return
    if exchange.owed is not Owed.NOTHING:
        yield "a digest is owed only while there is no estimate"
    if exchange.resolving is not None:
        yield "a digest is being resolved only while there is no estimate"
    if exchange.early_acks:
        yield "acknowledgements are kept only while there is no estimate"


def _outbound(peer: PeerState) -> Iterator[str]:
    outbound = peer.outbound
    if outbound.lazy_at is not None and not outbound.dirty:
        yield "a scheduled session has a dirty incarnation"
    if outbound.pump_at is not None and outbound.sending is None:
        yield "only a running session is paused"
    if peer.progress.estimate is None:
        if not outbound.is_idle:
            yield "no session is held, scheduled or running without an estimate"
    elif outbound.sending is not None:
        yield from _running_session(peer, settles=outbound.sending.settle)
    elif outbound.phase is OutboundPhase.COPYING:
        yield "a resolved digest is answered by a session that settles"


def _running_session(peer: PeerState, *, settles: bool) -> Iterator[str]:
    outbound = peer.outbound
    channel = peer.channel
    if outbound.phase is OutboundPhase.HELD:
        yield "a held peer runs no session"
    if outbound.phase is OutboundPhase.COPYING and not settles:
        yield "a resolved digest is answered by a session that settles"
    room = channel.chunk_bytes if peer.slow else channel.window_bytes
    if outbound.pump_at is None and channel.window < room:
        yield "a running session is paused, or waits for the link to drain"


def _inbound(peer: PeerState) -> Iterator[str]:
    inbound = peer.inbound
    if inbound.received_at is not None and inbound.phase is not InboundPhase.COPYING:
        yield "only a running inbound session has a time of its last data"
    if inbound.taint > inbound.epoch:
        yield "taint <= epoch"
    if inbound.refused and inbound.taint != inbound.epoch:
        yield "a refusal voids the ranges of its epoch"
    if bool(inbound.group) != bool(inbound.group_bytes):
        yield "exactly an incomplete group has a size"


def _gossip(peer: PeerState) -> Iterator[str]:
    if peer.acks.ack_at is not None and not peer.acks.tell:
        yield "the timer of acknowledgements runs only while one is scheduled"
    if peer.neighbours.links != frozenset(peer.neighbours.listed or ()):
        yield "a peer's links are those that it has listed"
    if not peer.deferred.awaited:
        return
    if peer.progress.estimate is None:
        yield "no change is left to other nodes without an estimate"
    began = [awaited.since for awaited in peer.deferred.awaited.values()]
    if began != sorted(began):
        yield "the longest wait for another node comes first"


def _reconciliation(peer: PeerState) -> Iterator[str]:
    comparison = peer.comparison
    if not 0 <= comparison.mismatches < MOST_MISMATCHES:
        yield "0 <= mismatches < MOST_MISMATCHES"
    if comparison.differing and (comparison.compared is None or comparison.compared[1] == "equal"):
        yield "equal trees end the count of differences"
    if peer.reply.resume_at is not None and peer.reply.steps is None:
        yield "only an unfinished reply is resumed"
    walk = peer.repair.walk
    if walk is not None and not (walk.whole or walk.is_early or peer.repair.settled):
        yield "single paths are queried only after the first full comparison"

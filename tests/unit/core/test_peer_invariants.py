"""The check of a peer's state names each broken invariant, changes nothing, and is not part of a node."""

from __future__ import annotations

import subprocess
import sys
from copy import deepcopy
from functools import reduce

import pytest

from kvnode.core.peer.deferred import Awaited
from kvnode.core.peer.exchange import Owed
from kvnode.core.peer.invariants import check_peer
from kvnode.core.peer.outbound import OutboundPhase, Sending
from kvnode.core.peer.repair import Walk
from kvnode.core.peer_state import LinkPhase
from kvnode.core.ticks import Known
from tests.support.replicas import Net

SESSION = Sending(None, None, None, (), True, {})
PARTIAL = {"partial": True, "view": (), "view_filter": ()}


@pytest.fixture(scope="module")
def idle_peer():
    net = Net("A", "B")
    net.link("A", "B")
    net.run()
    (peer,) = net["A"].links.values()
    return peer


@pytest.mark.parametrize(
    ("damage", "invariant"),
    [
        ({"name": ""}, "has a name"),
        ({"phase": LinkPhase.GREETED}, "first estimate ends the handshake"),
        ({"phase": LinkPhase.GREETED}, "no acknowledgement is scheduled"),
        ({"partial": True}, "has a view"),
        ({"leaf": True}, "is a leaf"),
        ({"outbound.stale": True}, "is stale"),
        ({**PARTIAL, "outbound.phase": OutboundPhase.HELD}, "never held"),
        ({**PARTIAL, "deferred.awaited": {"a": Awaited(1, 0)}}, "no change for a partial peer"),
        ({**PARTIAL, "inbound.received_at": 1}, "no link waits"),
        ({**PARTIAL, "repair.walk": Walk([])}, "never queried"),
        ({**PARTIAL, "doubts.doubted": {("a", 1)}}, "held back"),
        ({"exchange.late_answers": 1}, "late_answers <= asks"),
        ({"exchange.owed": Owed.FIRST_DIGEST}, "has dialled"),
        ({"exchange.owed": Owed.DIFFERENCES}, "is owed only"),
        ({"exchange.resolving": Known()}, "being resolved only"),
        ({"exchange.early_acks": [None]}, "are kept only"),
        ({"outbound.lazy_at": 1}, "has a dirty incarnation"),
        ({"outbound.pump_at": 1}, "only a running session is paused"),
        ({"outbound.sending": SESSION, "progress.estimate": None}, "running without an estimate"),
        ({"outbound.phase": OutboundPhase.COPYING}, "a session that settles"),
        ({"outbound.sending": SESSION, "outbound.phase": OutboundPhase.HELD}, "held peer runs no session"),
        ({"outbound.sending": SESSION}, "waits for the link to drain"),
        ({"inbound.received_at": 1}, "time of its last data"),
        ({"inbound.taint": 99}, "taint <= epoch"),
        ({"inbound.refused": {"a"}}, "voids the ranges"),
        ({"inbound.group_bytes": 1}, "has a size"),
        ({"acks.ack_at": 1, "acks.tell": {}}, "timer of acknowledgements"),
        ({"neighbours.links": frozenset({("C", 1)})}, "has listed"),
        ({"deferred.awaited": {"a": Awaited(1, 0)}, "progress.estimate": None}, "other nodes without an estimate"),
        ({"deferred.awaited": {"a": Awaited(1, 5), "b": Awaited(1, 4)}}, "longest wait"),
        ({"comparison.mismatches": 2}, "mismatches <"),
        ({"comparison.differing": 1}, "count of differences"),
        ({"reply.resume_at": 1}, "unfinished reply"),
        ({"repair.walk": Walk([], whole=False), "repair.settled": False}, "first full comparison"),
    ],
)
def test_a_broken_invariant_is_named(idle_peer, damage, invariant):
    peer = deepcopy(idle_peer)
    assert check_peer(peer) == []
    for path, value in damage.items():
        *parts, field = path.split(".")
        setattr(reduce(getattr, parts, peer), field, value)
    before = repr(peer)
    assert invariant in "\n".join(check_peer(peer))
    assert repr(peer) == before


@pytest.mark.slow
def test_a_node_does_not_import_the_check():
    program = "import sys, kvnode.building.service; sys.exit('kvnode.core.peer.invariants' in sys.modules)"
    subprocess.run([sys.executable, "-c", program], check=True)

"""The reports that a restart causes, and the work that earlier runs leave for a hub. Counted, not timed."""

from __future__ import annotations

import sys

import pytest

from bench.growth import hubs
from bench.growth.measure import REST_MS, SETTLE_MS
from bench.growth.mesh import Node
from kvnode.core.limits import Limits
from kvnode.core.messages import MORE_LINKS, Ack, AckState, MoreLinks
from tests.support.replicas import Net, enc, linked
from tests.support.strangers import Stranger


def reports(net: Net, source: str, target: str, name: str) -> list[AckState]:
    return [state for ack in net.sent(Ack, source, target) for state in ack.states if state.name == name]


def mesh_at_rest() -> Net:
    """Return a mesh in which the link between E and F came last, so that the others have relayed for them before."""
    net = linked(*"ABCDEF", mesh=True)
    net.cut("E", "F")
    net.run(net.limits.beat_ms)
    net.link("E", "F")
    net.run(SETTLE_MS)
    net.log.clear()
    return net


def test_two_peers_pass_on_the_last_acknowledgement_of_a_stopped_node() -> None:
    net = mesh_at_rest()
    net.hold("F", "E")
    dot = net.write("E", "lamp", 1)
    net.run()
    assert "F" not in net["E"].ackers(dot)
    net.crash("F")
    net.run()
    assert "F" in net["E"].ackers(dot)
    assert [peer for peer in "ABCD" if reports(net, peer, "E", "F")] == ["A", "B"]


def test_other_peers_step_in_if_those_two_hang() -> None:
    net = mesh_at_rest()
    for peer in "ABF":
        net.hold(peer, "E")
    dot = net.write("E", "lamp", 1)
    net.run()
    net.cut("E", "F")
    net.run(net.limits.beat_ms + SETTLE_MS)
    assert "F" in net["E"].ackers(dot)


def test_an_older_peer_gets_the_whole_list_after_a_loss() -> None:
    net = linked("A", "B")
    older = Stranger(net, "A", "Y", features=(MORE_LINKS,))
    older.introduce()
    net.run()
    older.got.clear()
    net.cut("A", "B")
    net.run()
    assert not older.took(MoreLinks)
    assert older.took(Ack)[0].states[0].links == (("Y", older.session),)


def test_a_list_that_waits_for_the_digest_does_not_bring_a_lost_link_back() -> None:
    net = Net("A")
    net.write("A", "lamp", 1)
    peer = Stranger(net, "A", "Y")
    peer.send(Ack((AckState("Y", peer.session, 1, {}, (), (("B", 1), ("C", 1))),)))
    peer.send(MoreLinks((("D", 1),), lost=(("B", 1),)))
    assert net["A"].links[peer.link].exchange.early_acks
    peer.introduce()
    assert net["A"].links[peer.link].neighbours.near == {"C", "D"}


def test_a_greeting_reaches_one_peer_and_is_not_relayed() -> None:
    net = linked(*"ABCD")
    net["B"].events.greet(net["B"].links[net.links_of("B", "C")[0]], enc({}), "node")
    net.flow()
    assert [name for name, node in net.nodes.items() if node.events] == ["C"]


@pytest.mark.parametrize(("ticks_after_restart", "reported"), [((1, 9), {2}), ((1, 5), {1, 2})])
def test_an_earlier_process_is_reported_only_if_it_held_more(ticks_after_restart, reported) -> None:
    net = linked("A", "B")
    relay = Stranger(net, "A", "Y")
    relay.introduce()
    for session, ticks in (1, (1, 9)), (2, ticks_after_restart):
        relay.send(Ack((AckState("X", session, 1, {"X~0000000000000001": ticks}, (), ()),)))
        net.run()
    net.log.clear()
    net.run(REST_MS)
    assert {state.session for state in reports(net, "A", "B", "X")} == reported


def test_a_hub_spreads_its_relays_over_turns() -> None:
    net = Net(*"HABCD", limits=Limits(relay_slice=1))
    for site in "ABCD":
        net.link(site, "H")
        net.write(site, "up", 1)
    net.run(5_000)
    dot = net.write("H", "lamp", 1)
    informed = set()
    for _ in range(2 * net.limits.relay_ack_delay_ms):
        net.run(1)
        informed.add(sum(len(net[site].ackers(dot)) == 4 for site in "ABCD"))
    assert informed == {0, 1, 2, 3, 4}


def most_calls_in_a_turn(hub: Node, duration_ms: int) -> int:
    """Count the calls of Python functions in each turn of a hub."""
    turns = []
    take_turn = hub._turn

    def count(_frame, event, _argument) -> None:
        turns[-1] += event == "call"

    def counted_turn() -> None:
        turns.append(0)
        profiler = sys.getprofile()
        sys.setprofile(count)
        try:
            take_turn()
        finally:
            sys.setprofile(profiler)

    hub._turn = counted_turn
    hub.mesh.run_for(duration_ms)
    assert hub.mesh.agree()
    return max(turns)


@pytest.mark.slow
def test_earlier_runs_add_few_calls_to_the_longest_turn_of_a_hub() -> None:
    fresh, used = (most_calls_in_a_turn(hubs.cluster(12, runs).nodes[0], REST_MS + SETTLE_MS) for runs in (2, 25))
    assert used < 1.5 * fresh

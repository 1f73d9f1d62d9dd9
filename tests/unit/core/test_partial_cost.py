"""What a partial replica stores and hears does not grow with the rest of the cluster."""

from __future__ import annotations

import pytest

from kvnode.core.change import Change
from kvnode.core.messages import Ack, AckAsk, PrintAsk
from kvnode.core.path import Path
from tests.support.replicas import Net, enc, linked
from tests.support.strangers import Stranger

VIEW = ("p.#", "@.#")


def with_leaf(*members: str) -> Net:
    """A chain of members, and the partial replica S on the first one."""
    net = linked(*members)
    net.start("S", view=VIEW)
    net.link("S", members[0])
    net.run(5_000)
    net.log.clear()
    return net


@pytest.mark.parametrize("volatile", [False, True])
def test_gaps_are_closed_on_a_standing_link(volatile: bool) -> None:
    net = with_leaf("A", "B")
    if volatile:
        net.write("B", "@.volatile.all", {"pattern": "#"})
    for number in range(100):
        net.write("B", "q.x", number)
        inc = net.write("B", "p.x", number).inc
        net.run(10)
    assert len(net["S"].known[inc].bounds) >= 200
    net.run(30_000)
    assert net["S"].known[inc] == net["B"].known[inc]
    assert (net.read("S", "p.x"), net.read("S", "q.x")) == (99, None)
    net.log.clear()
    net.run(100_000)
    assert not net.sent(PrintAsk)


def test_closing_marks_of_others_do_not_pile_up() -> None:
    net = with_leaf("A", "B")
    net.cut("A", "S")
    net.write("A", "q.x", 1)
    net.run()
    net.restart("A")
    net.write("A", "q.x", 2)
    net.link("S", "A")
    net.hold("A", "S")
    for _ in range(20):  # a slow line: the mark arrives before the comparison ends
        net.run(100)
        net.deliver("A", "S", 1)
    net.release("A", "S")
    assert net["S"].state.closed
    net.link("A", "B")
    for number in range(100):
        net.write("B", "q.x", number)
        net.write("B", "p.x", number)
        net.run(10)
    net.run(60_000)
    assert not net["S"].state.closed


def acknowledgements(net: Net, source: str, target: str) -> list:
    return [state for message in net.sent(Ack, source, target) for state in message.states]


def test_a_leaf_hears_almost_nothing_of_traffic_outside_its_view() -> None:
    net = with_leaf("A", "B", "C")
    for number in range(100):
        net.write("C", "q.x", number)
        net.run(200)
    assert [state.name for state in acknowledgements(net, "A", "S")] == ["A", "A"]


def test_only_signs_of_life_of_a_leaf_are_relayed() -> None:
    net = with_leaf("A", "B")
    for number in range(100):
        net.write("S", "p.x", number)
        net.run(200)
    relayed = [state for state in acknowledgements(net, "A", "B") if state.name == "S"]
    assert 2 <= len(relayed) <= 5
    assert not any(state.known or state.as_digest for state in relayed)
    assert {state.name for state in acknowledgements(net, "A", "S")} == {"A"}


def test_a_mesh_carries_a_leafs_signs_of_life_once_per_member() -> None:
    net = with_leaf("A", "B", "C")
    net.link("A", "C")
    net.run(10_000)
    net.log.clear()
    net.run(20_000)
    assert {state.name for state in acknowledgements(net, "A", "C")} == {"A", "S"}
    assert {state.name for state in acknowledgements(net, "B", "C")} == {"B"}


def test_a_cloned_leaf_at_another_relay_is_reported() -> None:
    net = with_leaf("A", "B")
    net.start("clone", name="S", view=VIEW)
    net.link("clone", "B")
    net.run(30_000)
    assert all("duplicate_session" in node.kinds() for node in net.nodes.values())


@pytest.mark.parametrize("how", ["linked", "offline", "unchanged", "behind another leaf"])
def test_a_waiting_writer_hears_from_every_member(how: str) -> None:
    net, writer = with_leaf("A", "B", "C"), "S"
    if how == "behind another leaf":
        net.start(writer := "T", view=VIEW)
        net.link("T", "S")
    net.write("B", "p.x", 1)
    net.run()
    if how == "offline":
        net.cut("A", "S")
    change = Change(Path.parse("p.x"), enc(1), if_changed=how == "unchanged")
    (wrote,) = net[writer].propose([change], net.now, prompt=True)
    if how == "offline":
        net.flow()
        net.link("A", "S")
    net.run()
    assert net[writer].ackers(wrote.dot) == {"A", "B", "C"}
    net.log.clear()
    net.write(writer, "p.x", 2)
    net.run(20_000)
    assert {state.name for state in acknowledgements(net, "A", "S")} == {"A"}


def test_a_partial_replica_under_a_members_name_does_not_acknowledge_for_it() -> None:
    net = linked("A", "B", "C")
    net.crash("C")
    dot = net.write("A", "q.x", 1)
    net.run()
    net.start("C", view=VIEW)
    net.link("B", "C")
    net.run(20_000)
    assert net["C"].known.has(*dot)
    assert (net["A"].ackers(dot), net["B"].ackers(dot)) == ({"B"}, {"A"})


def test_a_malformed_question_cuts_the_link() -> None:
    stranger = Stranger(Net("A"), "A")
    stranger.send(AckAsk({"nonsense": 1}))
    assert stranger.is_cut

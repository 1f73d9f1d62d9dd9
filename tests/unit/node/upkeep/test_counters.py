"""The conditions for folding a counter's shares."""

from __future__ import annotations

from kvnode.core.view import SYSTEM_PATTERNS
from kvnode.node.upkeep.counters import has_all_that_members_have
from tests.support.replicas import Net


def test_a_member_that_is_still_linked_to_the_earlier_run_holds_up_the_fold() -> None:
    net = Net("A", "B")
    net.link("A", "B")
    net.run()
    (old_link,) = net.links_of("B", "A")
    net.start("A", store=net.crash("A", links_stay=True))
    net.link("A", "B")
    net.run(5_000)
    assert not has_all_that_members_have(net["A"])
    net["B"].unlinked(old_link, net.now)
    net.run(100)
    assert has_all_that_members_have(net["A"])


def test_the_barrier_is_acknowledged_only_with_what_a_member_held_in_memory() -> None:
    net = Net("A", "B")
    net.link("A", "B")
    net.run()
    lazy = net.write("B", "x", 1, lazy=True)
    net.run(100)
    assert not net["A"].ackers(lazy)
    barrier = net["A"].write_barrier(net.now)
    net.run(100)
    assert net["A"].ackers(barrier) == net["A"].ackers(lazy) == {"B"}


def test_a_retired_node_does_not_rejoin_by_a_barrier() -> None:
    net = Net("A", "B")
    net.link("A", "B")
    net.run()
    net["A"].retire("A", net.now)
    assert net["A"].write_barrier(net.now) is None
    assert net["A"].members() == {"B"}


def test_a_partial_replica_hears_that_distant_members_have_its_barrier() -> None:
    net = Net("A", "B")
    net.start("S", view=("visits.#", *SYSTEM_PATTERNS))
    net.link("S", "A", "B")
    net.run()
    assert has_all_that_members_have(net["S"])
    barrier = net["S"].write_barrier(net.now)
    net.run()
    assert net["S"].ackers(barrier) == {"A", "B"}

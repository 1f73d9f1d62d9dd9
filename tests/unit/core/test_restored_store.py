"""A restored store holds values whose deletes its peers have forgotten, until a comparison has cleared it (R5)."""

from __future__ import annotations

from collections.abc import Callable

from tests.support.replicas import Net


def restored() -> Net:
    """A starts from a backup with `x`, which B has deleted. It refuses the rest of its earlier run at first (R3)."""
    net = Net("A", "B")
    net.link("A", "B")
    net.write("B", "x", 1)
    net.run()
    backup = net.nodes["A"].store.copy()
    net.write("A", "y", 1)
    net.delete("B", "x")
    net.run()
    assert net.at("B", "x") == ()
    net.crash("A")
    net.restart("B")  # so that it cannot tell A that its store is outdated
    net.start("A", store=backup)
    net.write("A", "z", 1)
    net.run()
    return net


def deliver_until(net: Net, condition: Callable[[], bool]) -> None:
    """Let B's messages reach A one by one."""
    net.hold("B", "A")
    for _ in range(200):
        if condition():
            return
        net.flow()
        if not net.deliver("B", "A", 1):
            net.run(10)
    raise AssertionError("it never happened")


def test_a_comparison_whose_verdicts_were_ignored_does_not_count() -> None:
    net = restored()
    net.link("A", "B")
    net.flow()
    assert net.read("A", "x") == 1
    assert not net["A"].has_compared_all()
    assert not net["A"].settle.has_caught_up
    deliver_until(net, net["A"].has_compared_all)
    assert (net.read("A", "x"), net.read("A", "y")) == (None, 1)
    assert net["A"].is_reconciled()


def test_a_link_that_breaks_before_the_comparison_leaves_it_owed() -> None:
    net = restored()
    assert net["A"].is_reconciled()
    net.link("A", "B")
    deliver_until(net, lambda: net["B"].known <= net["A"].known)
    net.cut("A", "B")
    assert net.read("A", "x") == 1
    assert not net["A"].is_reconciled()
    net.link("A", "B")
    net.run()
    assert net.read("A", "x") is None
    assert net["A"].is_reconciled()


def test_a_peer_that_cannot_store_the_closing_mark_does_not_hold_up_the_start_for_ever() -> None:
    net = Net("A", "B")
    net.link("A", "B")
    net.run()
    net.nodes["B"].stuck = True
    net.write("A", "x", 1)
    net.run()
    net.nodes["A"].stuck = True
    net.write("A", "x", 2)
    net.run()
    net.restart("A")
    net.write("A", "z", 1)
    net.link("A", "B")
    net.run(net.limits.check_ms + 1_000)
    assert net["A"].has_compared_all()
    assert not net["A"].is_reconciled()
    net.unstick("B")
    net.run()
    assert net.read("A", "x") == 2
    assert net["A"].is_reconciled()

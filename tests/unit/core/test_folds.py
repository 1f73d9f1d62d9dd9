"""A counter's total never jumps while a replica catches up on its folds (R13)."""

from __future__ import annotations

import pytest

from kvnode.core.change import Change
from kvnode.core.limits import Limits
from kvnode.core.path import Path
from kvnode.data.counters import run_name
from tests.support.replicas import Net, enc, linked

SMALL = Limits(chunk_bytes=256, window_bytes=512)
RUNS = [f"visits.{run_name('A', session)}" for session in range(3)]
TOTAL = 1 + 10 + 100


def total(net: Net) -> int:
    return sum(net.read("B", path) or 0 for path in ("visits.A", *RUNS))


def count(net: Net) -> None:
    for power, path in enumerate(RUNS):
        net.write("A", path, 10**power)
    net.run()
    assert total(net) == TOTAL


def fold(net: Net, run: int, node: str = "A") -> None:
    new_sum = (net.read(node, "visits.A") or 0) + net.read(node, RUNS[run])
    net.propose(node, Change(Path.parse("visits.A"), enc(new_sum)), Change(Path.parse(RUNS[run]), None))


def fill(net: Net) -> None:
    for number in range(20):
        net.write("A", f"other.:{number}", "some text that takes room")


def totals_while_catching_up(net: Net, meanwhile=lambda: None) -> set[int]:
    """Let B take one message at a time, and return each total that it shows."""
    net.link("A", "B")
    net.hold("A", "B")
    totals = set()
    for step in range(200):
        net.run(20)
        if step == 4:
            meanwhile()
        net.deliver("A", "B", 1)
        totals.add(total(net))
        for link in net.links_of("A", "B"):
            net["A"].writable(link, net.now)
    assert net.read("B", "visits.A") == 11
    return totals


def fold_twice(net: Net, node: str = "A") -> None:
    fold(net, 0, node)
    fill(net)
    fold(net, 1, node)
    net.run()


def test_two_folds_during_an_absence_arrive_together():
    net = linked("A", "B", limits=SMALL)
    count(net)
    net.cut("A", "B")
    fold_twice(net)
    assert totals_while_catching_up(net) == {TOTAL}


def test_a_fold_that_overtakes_a_session_takes_the_earlier_one_along():
    net = linked("A", "B", limits=SMALL)
    count(net)
    net.cut("A", "B")
    fill(net)
    fold(net, 0)
    assert totals_while_catching_up(net, lambda: fold(net, 1)) == {TOTAL}


@pytest.mark.parametrize("kind", ["partial", "restored"])
def test_a_replica_for_which_the_deletes_have_not_waited_drops_its_shares_as_it_gets_their_sum(kind):
    net = Net("A", limits=SMALL)
    net.start("B", view=("visits.#", "other.#") if kind == "partial" else None)
    net.link("A", "B")
    count(net)
    backup = net.nodes["B"].store.copy()
    if kind == "partial":
        net.cut("A", "B")
    fold_twice(net)
    assert net.at("A", RUNS[0]) == ()
    assert net["A"].state.folds.groups == {}
    if kind == "restored":
        net.crash("B")
        net.start("B", store=backup)
    assert totals_while_catching_up(net) == {TOTAL}


@pytest.mark.parametrize("folder", ["A", "B"])
def test_a_restored_node_that_refuses_its_former_run_at_first_still_counts_each_share_once(folder):
    net = linked("A", "B", limits=SMALL)
    count(net)
    net.write("B", f"a.{run_name('B', 0)}", 1)
    net.run()
    backup = net.nodes["B"].store.copy()
    net.write("B", f"a.{run_name('B', 0)}", 2)
    fold_twice(net, folder)
    net.crash("B")
    net.start("B", store=backup)
    net.write("B", "closes_the_former_run", 1)
    net.run()
    assert totals_while_catching_up(net) == {TOTAL}


def test_a_live_batch_is_not_cut_where_the_window_ends():
    net = linked("A", "B", limits=SMALL)
    net.hold("A", "B")
    changes = [Change(Path(("x", number)), None if number == 3 else enc("some text")) for number in range(30)]
    net.propose("A", *changes)
    net.flow()
    net.deliver("A", "B", 100)
    assert net.read("B", "x.:29") == "some text"

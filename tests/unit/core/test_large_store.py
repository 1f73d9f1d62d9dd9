"""Work that grows with the store is done in slices, and a replica knows how far it is behind."""

from __future__ import annotations

import random
from collections.abc import Callable
from dataclasses import replace

import pytest

from bench.calls import Calls
from kvnode.core.dot_index import DotIndex
from kvnode.core.limits import Limits
from kvnode.core.messages import Ack, Digest, End, PathAsk, PathTell, Versions
from kvnode.core.path import Path
from kvnode.core.ticks import Ticks
from tests.support.replicas import Net, linked

SMALL = Limits(slice_keys=20, many_holes=5, window_bytes=2_000, chunk_bytes=500, behind_changes=50)


def churn(net: Net, count: int) -> None:
    """Write values at A, and then every other one again."""
    for number in (*range(count), *range(0, count, 2)):
        net.write("A", f"d.g{number // 10}.k{number % 10}", number)
    net.flow()
    assert net["A"].tree.count_values() > count


def begin_copy(net: Net) -> None:
    """Link B to A, and let only the first messages of the copy arrive."""
    net.link("B", "A")
    net.hold("A", "B")
    for _ in range(20):
        net.flow()
        net.deliver("A", "B", 1)
        net["A"].writable(net.links_of("A", "B")[0], net.now)


def calls_of(work: Callable[[], object]) -> int:
    calls = Calls()
    with calls.counted():
        work()
    return calls.count


def longest_turn(count: int, view: tuple[str, ...] | None, bytes_per_s: int | None) -> int:
    """Copy a store to B, and return the most function calls that A has made for one input."""
    net = Net("A", limits=SMALL)
    churn(net, count)
    net.start("B", view=view)
    net.link("B", "A")
    for link in net["A"].links.values():
        link.slow = bytes_per_s is not None
    turns: list[int] = []
    for name in ("receive", "wake", "writable"):
        method = getattr(net["A"], name)
        setattr(net["A"], name, lambda *args, method=method: turns.append(calls_of(lambda: method(*args))))
    net.run()
    assert net["B"].behind_by() == 0
    assert len(list(net["B"].tree.scan(("d",)))) == (count if view is None else count // 10)
    return max(turns)


@pytest.mark.slow
@pytest.mark.parametrize(("view", "bytes_per_s"), [(None, None), (("+.+.k1",), None), (None, 11_520)])
def test_the_longest_turn_of_a_copy_hardly_grows(view: tuple[str, ...] | None, bytes_per_s: int | None) -> None:
    assert longest_turn(800, view, bytes_per_s) < 2 * longest_turn(100, view, bytes_per_s)


def test_a_snapshot_of_the_index_ignores_later_changes() -> None:
    index = DotIndex()
    ticks = sorted({*range(1, 700), *random.Random(1).sample(range(700, 9_000), 200)})
    for tick in ticks:
        index.set(tick, b"%d" % tick)
    spans = [range(1, 1 << 62), range(300, 310), range(255, 4_000)]
    snapshots = [index.snapshot(span) for span in spans]
    for tick in ticks:
        index.discard(tick, b"%d" % tick)
    for span, snapshot in zip(spans, snapshots, strict=True):
        assert list(snapshot) == [(tick, b"%d" % tick) for tick in ticks if tick in span]


def test_holes_cost_few_transactions_and_one_range() -> None:
    net = Net("A", "B", limits=SMALL)
    churn(net, 400)
    net.link("B", "A")
    net.run()
    assert net.converged()
    assert net["B"].state.next_token < len(net.sent(Versions, "A")) // 4
    assert max(len(bounds) for end in net.sent(End, "A") for bounds in end.ranges.values()) == 2


def test_only_the_transactions_of_a_first_session_are_marked_as_catching_up(monkeypatch: pytest.MonkeyPatch) -> None:
    net = Net("A", "B", limits=SMALL)
    churn(net, 100)
    persist = net["B"].state._persist
    marks = {}

    def noting_marks():
        transaction = persist()
        marks.update(dict.fromkeys(transaction.rows, transaction.catching_up))
        return transaction

    monkeypatch.setattr(net["B"].state, "_persist", noting_marks)
    net.link("B", "A")
    net.run()
    net.write("A", "later", 1)
    net.run()
    assert [marks[key] for key, _ in net["B"].tree.scan(("d",))] == [True] * 100
    assert not marks[Path.parse("later").key]


def test_the_holes_are_not_copied_for_each_message(monkeypatch: pytest.MonkeyPatch) -> None:
    net = Net("A", "B", limits=SMALL)
    churn(net, 1_000)
    build = Ticks.__init__
    holes = []

    def noting_holes(ticks, bounds=()):
        holes.append(len(bounds) // 2)
        build(ticks, bounds)

    monkeypatch.setattr(Ticks, "__init__", noting_holes)
    net.link("B", "A")
    net.run()
    assert net.converged()
    assert sum(count > 400 for count in holes) < len(net.sent(Versions, "A")) // 4


def test_a_copy_resumes_with_more_holes_than_a_message_may_name() -> None:
    net = Net("A", "B", limits=replace(SMALL, digest_holes=10, ack_holes=5))
    churn(net, 400)
    begin_copy(net)
    net.cut("A", "B")
    net.run()
    assert net["B"].known.holes(net["A"].state.inc) > 30
    net.link("B", "A")
    net.run()
    assert net.converged()
    assert net["A"].acks.floor(net["A"].state.inc).is_whole
    assert max(len(bounds) for digest in net.sent(Digest) for bounds in digest.recent.values()) == 22
    assert max(len(bounds) for ack in net.sent(Ack) for one in ack.states for bounds in one.known.values()) <= 12


def test_a_redundant_write_stores_the_copied_version_that_it_relies_on() -> None:
    net = Net("A", "B", limits=SMALL)
    churn(net, 400)
    begin_copy(net)
    (version,) = net.at("B", "d.g5.k1")
    assert not net["B"].durable_here(version.dot)
    assert net.write("B", "d.g5.k1", 51, if_changed=True) == version.dot
    net.flow()
    assert net["B"].durable_here(version.dot)


def test_waiting_tombstones_cost_a_write_nothing_and_go_when_the_member_is_back() -> None:
    def cost(tombstones: int) -> int:
        net = linked("A", "B")
        net.cut("A", "B")
        for number in range(tombstones):
            net.delete("A", f"d.k{number}")
        net.run()
        calls = calls_of(lambda: (net.write("A", "x", 1), net.run(500)))
        assert net["A"].state.tombstones == tombstones
        net.link("A", "B")
        net.run()
        assert net["A"].state.tombstones == net["B"].state.tombstones == 0
        return calls

    assert cost(600) < 1.1 * cost(5)


def test_a_repair_reply_waits_for_the_link_to_drain() -> None:
    net = linked("A", "B", limits=SMALL)
    for number in range(20):
        net.write("A", f"k{number}", "x" * 1_000)
    net.run()
    net.hold("A", "B")
    (link,) = net["A"].links.values()
    query = PathAsk(tuple((Path((f"k{number}",)).key, ()) for number in range(20)), False)
    net["A"].settle.answer_paths(link, query, net.now)
    net.flow()
    assert len(net.sent(PathTell)) == 2
    net.release("A", "B")
    net.flow()
    assert len(net.sent(PathTell)) == 20


def test_values_that_expire_together_are_announced_in_slices_and_once() -> None:
    net = Net("A", limits=SMALL)
    for number in range(50):
        net.write("A", f"k{number}", 1, expiry=net.now.wall + 100)
    net.flow()
    notes = net.nodes["A"].notes
    notes.clear()
    net.t += 200
    net.wake()
    net.flow()
    assert len(notes) == SMALL.slice_keys
    net.run()
    assert len(notes) == len(set(notes)) == 50


def test_a_replica_is_behind_but_current_during_a_copy_and_not_behind_when_cut_off() -> None:
    net = Net("A", "B", limits=SMALL)
    churn(net, 200)
    begin_copy(net)
    inc = net["A"].state.inc
    assert net["B"].behind_by() == len(net["A"].known[inc]) - len(net["B"].known[inc]) > 0
    assert net["B"].is_current
    net.cut("A", "B")
    assert net["B"].behind_by() == 0
    assert not net["B"].settle.has_caught_up
    net.link("B", "A")
    net.run()
    assert net["B"].behind_by() == 0
    assert net["B"].settle.has_caught_up

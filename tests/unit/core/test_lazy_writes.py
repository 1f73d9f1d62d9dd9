"""Lazy writes (R12): stored together and in time, and no conflict if a crash loses one."""

from __future__ import annotations

from typing import Any

import pytest

from kvnode.core.change import Change
from kvnode.core.effects import Refused, Wrote
from kvnode.core.entry import decode_record
from kvnode.core.limits import Limits
from kvnode.core.messages import Receipt, Versions
from kvnode.core.path import Path
from tests.support.replicas import Net, dec, enc, linked

LAZY_MS = Limits().max_lazy_ms


def reading(net: Net, label: str, path: str, value: object, *, lazy: bool = True, **more: Any) -> Wrote:
    wrote = net[label].propose([Change(Path.parse(path), enc(value), lazy=lazy, **more)], net.now)
    assert not isinstance(wrote, Refused)
    net.flow()
    return wrote[0]


def stored(net: Net, label: str, path: str) -> list[object]:
    record = net.nodes[label].store.rows.get(Path.parse(path).key)
    return [] if record is None else [dec(bytes(v.details.value)) for v in decode_record(record)]


def held(net: Net, label: str, path: str) -> list[object]:
    return [dec(bytes(v.details.value)) for v in net.at(label, path) if not v.is_tombstone]


def test_readings_are_replicated_at_once_and_stored_in_time() -> None:
    net = linked("A", "B")
    for value in range(20):
        wrote = reading(net, "A", "x", value)
        assert held(net, "B", "x") == [value]
        net.run(1_000)
    assert stored(net, "A", "x") == stored(net, "B", "x") == []
    assert not net["A"].durable_here(wrote.dot)
    assert not net["A"].ackers(wrote.dot)
    net.run(LAZY_MS - 20_000)
    assert stored(net, "A", "x") == stored(net, "B", "x") == [19]
    assert net["A"].ackers(wrote.dot) == {"B"}


def test_any_other_write_is_stored_at_once_with_the_readings_before_it() -> None:
    net = linked("A", "B")
    reading(net, "A", "x", 1)
    reading(net, "A", "command", True, lazy=False)
    for label in "AB":
        assert (stored(net, label, "x"), stored(net, label, "command")) == ([1], [True])


@pytest.mark.parametrize("limits", [Limits(max_lazy_rows=3), Limits(max_lazy_bytes=300)])
def test_what_waits_is_bounded(limits: Limits) -> None:
    net = Net("A", limits=limits)
    net.run()
    for path in "xy":
        reading(net, "A", path, "v" * 100)
    assert stored(net, "A", "x") == []
    reading(net, "A", "z", "v" * 100)
    assert stored(net, "A", "x")


def test_a_reading_does_not_stand_in_for_a_write_to_disk() -> None:
    net = linked("A", "B")
    reading(net, "A", "x", 1)
    assert reading(net, "A", "x", 1, if_changed=True).unchanged
    assert not reading(net, "A", "x", 1, if_changed=True, lazy=False).unchanged
    assert stored(net, "B", "x") == [1]


@pytest.mark.parametrize("clock_ms", [1_000, -3_600_000])
@pytest.mark.parametrize("after", ["reading", "write", "delete"])
def test_a_lost_reading_yields_to_the_next_write_of_its_node(after: str, clock_ms: int) -> None:
    net = linked("A", "B")
    reading(net, "A", "x", "stored", lazy=False)
    net.run()
    lost = reading(net, "A", "x", "lost")
    net.ahead = clock_ms
    node = net.restart("A")
    assert held(net, "A", "x") == ["stored"]
    if after == "delete":
        net.delete("A", "x")
    else:
        assert reading(net, "A", "x", "new", lazy=after == "reading").dot.inc != lost.dot.inc
    written_ms = net.at("A", "x")[0].details.time_ms
    net.link("A", "B")
    net.run(1_000)
    for label in "AB":
        assert held(net, label, "x") == ([] if after == "delete" else ["new"])
        assert not net[label].state.conflicts
        assert all(v.details.time_ms == written_ms for v in net.at(label, "x"))
    assert not any("lost" in values for _, values in node.notes)


def test_a_lost_reading_comes_back_if_nothing_replaced_it() -> None:
    net = linked("A", "B")
    reading(net, "A", "x", "lost")
    net.restart("A")
    net.link("A", "B")
    net.run(1_000)
    assert held(net, "A", "x") == ["lost"]


def test_readings_of_two_nodes_still_conflict() -> None:
    net = linked("A", "B")
    net.cut("A", "B")
    reading(net, "A", "x", 1)
    reading(net, "B", "x", 2)
    net.link("A", "B")
    net.run()
    assert list(net["A"].state.conflicts) == list(net["B"].state.conflicts) == [Path.parse("x").key]


def test_a_reading_that_never_rests_loses_its_vector() -> None:
    net = linked("A", "B")
    net.write("B", "x", 0)
    net.run()
    net.nodes["B"].stuck = True
    for value in range(100):
        reading(net, "A", "x", value)
        if value % 5 == 0:  # B's disk is always behind
            waiting = net.nodes["B"].waiting
            while waiting:
                net["B"].persisted(waiting.popleft().token, net.now)
        net.run(1_000)
    assert not net.at("A", "x")[0].vector


def test_a_mesh_carries_one_copy_of_a_reading_for_each_node() -> None:
    net = Net(*"ABC")
    net.mesh(*"ABC")
    net.run(5_000)
    net.log.clear()
    for value in range(10):
        reading(net, "A", "x", value)
        net.run(1_000)
    assert {sender for sender, _, message in net.log if isinstance(message, Versions)} == {"A"}
    assert any(isinstance(message, Receipt) for _, _, message in net.log)
    net.hold("A", "C")
    reading(net, "A", "x", "relayed")
    net.run(1_000)
    assert held(net, "C", "x") == ["relayed"]

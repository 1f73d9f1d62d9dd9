"""A node hears that it was retired."""

from __future__ import annotations

from collections.abc import Callable, Sequence
from typing import Any

import pytest

from kvnode.core.effects import Notify
from kvnode.core.path import Path
from kvnode.core.replica import Replica
from kvnode.node.upkeep.retired import tell_when_retired
from tests.support.nets import Net

RECORD = "@.nodes.B"


class Told:
    """In the place of a driver: calls back, and keeps what is reported."""

    def __init__(self, name: str, replica: Replica | None = None) -> None:
        self.replica = replica or Net(name)[name]
        self.reports: list[tuple[str, str]] = []
        self.joined = 0
        self._look: Callable[[Sequence[Notify]], None] = lambda changes: None
        tell_when_retired(self, self.join)  # type: ignore[arg-type]  # all that it needs of a driver

    def join(self) -> None:
        self.joined += 1

    def on_system_notify(self, look: Callable[[Sequence[Notify]], None]) -> None:
        self._look = look

    def report(self, kind: str, subject: str, text: str) -> None:
        self.reports.append((kind, text))

    def change(self, path: str, siblings: Any) -> None:
        other = Notify(Path.parse("x").key, siblings)
        self._look([other, Notify(Path.parse(path).key, siblings), other])


def retired() -> Net:
    net = Net("A", "B")
    net.link("A", "B")
    net.write("B", "x", 1)
    net.run()
    net.cut("A", "B")
    return net


def test_what_another_node_did_is_told_and_the_node_joins() -> None:
    net = retired()
    told, other = Told("B"), Told("A")
    told.change(RECORD, net.at("B", RECORD))
    assert not told.reports, "its record as it should be"
    assert net["A"].retire("B", net.now) is None
    for one in (told, other):
        one.change(RECORD, net.at("A", RECORD))
    ((kind, text),) = told.reports
    assert (kind, told.joined, other.reports) == ("retired", 1, [])
    assert text.startswith("this node was retired by A and becomes a member again.")
    assert "kv node retire B" in text
    told.change(RECORD, ())
    assert "retired by another node" in told.reports[-1][1]


def test_a_node_that_retired_itself_says_what_to_do_and_does_not_join() -> None:
    net = retired()
    assert net["B"].retire("B", net.now) is None
    told = Told("B")
    told.change(RECORD, net.at("B", RECORD))
    ((kind, text),) = told.reports
    assert (kind, told.joined) == ("retired", 0)
    assert "stop it now" in text
    net.delete("B", "x")
    told.change("x", net.at("B", "x"))
    assert len(told.reports) == 1, "other deletes are nothing to tell"


@pytest.mark.parametrize("remembered", [True, False])
def test_a_retired_node_that_is_started_again_says_so(remembered: bool) -> None:
    net = Net("A", "B")
    net.link("A", "B")
    net.run()
    if remembered:
        net.cut("A", "B")
    assert net["B"].retire("B", net.now) is None
    net.run()
    assert bool(net.at("B", RECORD)) is remembered
    net.start("B", store=net.crash("B"), member=False)
    told = Told("B", net["B"])
    ((kind, text),) = told.reports
    assert (kind, told.joined) == ("retired", 1)
    assert text.startswith("this node had been retired when it was started and becomes a member again.")


def test_a_new_node_and_one_whose_store_lost_its_record_were_never_retired() -> None:
    assert not Told("C").reports
    net = Net("C")
    net.write("C", "x", 1)
    net.flow()
    store = net.crash("C")
    del store.rows[Path.parse("@.nodes.C").key]
    net.start("C", store=store, doubts=("a record is missing",), member=False)
    assert not Told("C", net["C"]).reports


def test_a_retired_node_with_a_new_store_settles_its_record() -> None:
    net = Net("A", "B", "C")  # C stays away, so that the retirement is remembered
    for name in "BC":
        net.link("A", name)
    net.run()
    net.cut("A", "C")
    net.crash("B")
    assert net["A"].retire("B", net.now) is None
    net.start("B")
    net.link("A", "B")
    net.run()
    assert len(net.at("B", RECORD)) == 2
    told = Told("B")
    told.change(RECORD, net.at("B", RECORD))
    assert (told.joined, told.reports) == (1, [])
    net["B"].identity.announce((), net.now)
    assert len(net.at("B", RECORD)) == 1

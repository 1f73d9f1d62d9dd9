"""The shorter ways for many writes, changes and rows give the same results as those for one."""

from __future__ import annotations

from types import SimpleNamespace
from typing import Any

import pytest
from hypothesis import example, given, settings
from hypothesis import strategies as st

from kvnode.codec import peer
from kvnode.codec.client import decode_answer, encode_part
from kvnode.codec.client_messages import FULL, Message
from kvnode.codec.values import pack
from kvnode.core.change import Change
from kvnode.core.effects import Notify
from kvnode.core.limits import Limits
from kvnode.core.messages import Versions
from kvnode.core.path import ROOT, Path, Pattern
from kvnode.node.acks import DISK, MEMORY
from kvnode.node.clients import listings
from kvnode.node.clients.cursors import Cursor
from kvnode.node.clients.filtered_context import FilteredContext
from kvnode.node.clients.listings import TreeStream
from kvnode.node.clients.rows import RowEncoder, Scope
from kvnode.node.clients.streams import Stream
from kvnode.node.clients.watch import WatchIndex, WatchStream
from kvnode.node.pending import PendingWrite
from kvnode.node.proposer import Proposer
from kvnode.security.rights import READ, WRITE, Rights, Rule
from tests.support.replicas import Net

# -- writes that arrive together -----------------------------------------------------------------------------------

_write = st.tuples(
    st.integers(0, 3),
    st.sampled_from(["create", "unchanged", "delete", "invalid", "overdue", "abandoned", "memory"]) | st.just(""),
)


def _pending(net: Net, number: int, key: int, oddity: str, answered: list[int]) -> PendingWrite:
    value = {"delete": None, "invalid": b"\xc1"}.get(oddity, pack(key))
    expect = frozenset() if oddity == "create" else None
    change = Change(Path(("k", key)), value, expect=expect, if_changed=oddity == "unchanged")
    due = net.now.mono + (0 if oddity == "overdue" else 1_000)
    write = PendingWrite([change], MEMORY if oddity == "memory" else DISK, due, lambda _: answered.append(number))
    write.answered = oddity == "abandoned"
    return write


@given(st.lists(_write, min_size=2, max_size=7), st.sampled_from([None, None, "the disk is full"]))
@example([(0, ""), (0, "create")], None)
@example([(0, ""), (1, ""), (2, ""), (3, "")], None)
@example([(0, "memory"), (1, "")], None)
def test_writes_together_or_singly(specs: list[tuple[int, str]], failure: str | None) -> None:
    outcomes = []
    for together in (True, False):
        net, answered, counters = Net("A"), list[int](), {"writes": 0, "refused": 0}
        proposer = Proposer(net["A"], SimpleNamespace(failure=failure), counters)
        writes = [_pending(net, number, *spec, answered) for number, spec in enumerate(specs)]
        if together:
            proposer.apply_all(writes, net.now)
        else:
            for write in writes:
                proposer.apply(write, net.now)
        results = [(write.wrote, repr(write.error), write in proposer.applied) for write in writes]
        outcomes.append((results, answered, counters, proposer.needs_disk, net.dump("A")))
    assert outcomes[0] == outcomes[1]


def test_a_long_batch_is_encoded_once_for_all_links(monkeypatch: pytest.MonkeyPatch) -> None:
    net = Net("A", "B", "C", limits=Limits(chunk_bytes=500))
    net.mesh("A", "B", "C")
    net.run()
    encoded, to_wire = [], peer._to_wire
    monkeypatch.setattr(peer, "_to_wire", lambda message: encoded.append(message) or to_wire(message))
    net.propose("A", *[Change(Path(("k", n)), pack(n)) for n in range(30)])
    net.run()
    sizes = [len(message.versions) for message in encoded if isinstance(message, Versions)]
    assert len(sizes) > 2
    assert sum(sizes) == 30
    assert net.converged()


# -- rights --------------------------------------------------------------------------------------------------------

_pattern = st.lists(st.sampled_from(["a", "b", "@", ":1", "+", "#"]), min_size=1, max_size=3).map(".".join).map(Pattern)
_mode = st.sampled_from([READ, WRITE])
_rule = st.builds(Rule, _pattern, st.lists(_pattern, max_size=1).map(tuple), _mode)
_path = st.lists(st.sampled_from(["a", "b", "@", "x", "y", "+", 1, 2]), max_size=3).map(tuple)


@given(st.lists(_rule, max_size=3), st.lists(st.tuples(_path, _mode), min_size=5, max_size=30))
@example([Rule(Pattern("#"), (), READ)], [(("x",), READ), (("@",), READ), (("x",), WRITE)])
@example([Rule(Pattern("+"), (Pattern("b"),), READ)], [(("x",), READ), (("b",), READ)])
def test_a_remembered_rule_is_the_one_that_covers_the_path(rules: list[Rule], questions: list[tuple]) -> None:
    rights = Rights(rules)
    for path, mode in questions:
        assert rights.rule_for(path, mode) == next((rule for rule in rules if rule.covers(path, mode)), None)


# -- scans and watches ---------------------------------------------------------------------------------------------

SCOPES = {
    "all": lambda: Scope(ROOT),
    "subtree": lambda: Scope(Path(("k",))),
    "depth": lambda: Scope(Path(("k",)), depth=1),
    "pattern": lambda: Scope(ROOT, Pattern("k.+.below")),
    "rights": lambda: Scope(Path(("k",)), view=lambda path: path[-1] != 7),
}
_oddities = st.dictionaries(st.integers(0, 39), st.sampled_from(["delete", "lease", "below", "other"]), max_size=4)


def _changes(oddities: dict[int, str]) -> list[Change]:
    changes = []
    for number in range(40):
        oddity = oddities.get(number, "")
        path = {"below": ("k", number, "below"), "other": ("other", number)}.get(oddity, ("k", number))
        value = None if oddity == "delete" else pack(number)
        changes.append(Change(Path(path), value, ttl_ms=1 if oddity == "lease" else None))
    return changes


def _output(stream: Stream, credits: int) -> list[Any]:
    """Return the rows and other messages of a stream, granting it `credits` at a time."""
    items: list[Any] = []

    def emit(message: Message) -> int:
        decoded = decode_answer(encode_part(message))
        rows = getattr(decoded, "rows", [decoded])
        assert len(rows) <= credits
        items.extend(rows)
        return 1

    stream.credits = credits
    while stream.ready:
        stream.produce(emit)
        stream.credits = credits
    return items


@given(_oddities, st.sampled_from(sorted(SCOPES)), st.sampled_from([3, 7, 100]), st.booleans())
@settings(max_examples=50)
def test_a_scan_by_frames_or_by_rows(oddities: dict[int, str], scope: str, credits: int, values: bool) -> None:
    net = Net("A")
    net.propose("A", *_changes(oddities))
    encoder = RowEncoder(net["A"], lambda: net.now.wall + 5, values=values)
    outputs = []
    for fewest in (2, 1_000):
        with pytest.MonkeyPatch.context() as patch:
            patch.setattr(listings, "FEWEST_AT_ONCE", fewest)
            stream = TreeStream(1, credits, Cursor(SCOPES[scope]()), net["A"], encoder, conflicts=False)
            outputs.append(_output(stream, credits))
    assert outputs[0] == outputs[1]


def test_the_system_tree_is_never_read_by_frames() -> None:
    """Users with limited rights get only excerpts of some of its entries."""
    net = Net("A")
    paths = [Path.parse(text) for text in ("1", "@.status.agent.knx.house", "k")]
    net.propose("A", *[Change(path, pack(1)) for path in paths])
    encoder = RowEncoder(net["A"], lambda: 0)
    keys = [path.key for path in paths]
    assert encoder.plain_rows(keys, net["A"].tree.held_at(keys), 10_000) == []
    assert len(encoder.plain_rows(keys[::2], net["A"].tree.held_at(keys[::2]), 10_000)) == 2


@given(_oddities, st.booleans(), st.sampled_from([10, 38, 40, 100]), st.booleans())
@settings(max_examples=40)
def test_changes_for_watches_together_or_singly(oddities: dict[int, str], latest: bool, room: int, live: bool) -> None:
    outputs = []
    for together in (True, False):
        net, index = Net("A"), WatchIndex()
        node = net["A"]
        node.take_effects()
        encoder = RowEncoder(node, lambda: 0)
        watches = [
            WatchStream(1, 1, scope(), node, encoder, latest=latest, max_queue=room) for scope in SCOPES.values()
        ]
        context = FilteredContext(is_strict=True)
        watches.append(WatchStream(1, 1, SCOPES["subtree"](), node, encoder, filtered=context))
        woken = set()
        for number, watch in enumerate(watches):
            index.add(watch)
            watch.wake = lambda number=number, woken=woken: woken.add(number)
            watch.begin(FULL)
            if live:
                _output(watch, 100)
        net.propose("A", *_changes(oddities))
        changes = [effect for effect in node.take_effects() if isinstance(effect, Notify)]
        for part in [changes] if together else [[change] for change in changes]:
            index.notify(part)
        outputs.append((woken, context.end_pass(node.known), [_output(watch, 100) for watch in watches]))
    assert outputs[0] == outputs[1]

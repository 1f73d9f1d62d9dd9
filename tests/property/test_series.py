"""A series has exactly the effect of its single versions: where it is written, merged, relayed and copied."""

from __future__ import annotations

import random
import sys
from collections import Counter
from collections.abc import Callable, Iterator
from contextlib import contextmanager

import pytest
from hypothesis import example, given, settings
from hypothesis import strategies as st

from bench.calls import OwnCalls
from kvnode.core import coverage, replica, series, tree
from kvnode.core.change import Change
from kvnode.core.dot_index import DotIndex
from kvnode.core.effects import Now
from kvnode.core.hlc import MAX_STAMP, Clock, stamp_of
from kvnode.core.limits import Limits
from kvnode.core.messages import Digest, End, Versions
from kvnode.core.path import Path
from kvnode.core.ticks import Ticks, incarnation, volatile_twin
from tests.support.replicas import WALL, Net, enc
from tests.support.strangers import Stranger, Z, version

LIMITS = Limits(chunk_bytes=1_500)
ODDITIES = ("delete", "lease", "expiry", "unchanged", "twice", "lazy", "system", "volatile")
RULES = {
    "policy": {"pattern": "k.#", "policy": "max"},
    "history": {"pattern": "k.#", "versions": 3},
    "volatile": {"pattern": "k.hot"},
}

_writer = st.sampled_from("AAAB")
_batch = st.tuples(
    st.just("batch"),
    _writer,
    st.integers(0, 20),
    st.sampled_from([1, 4, 5, 12, 30]),
    st.booleans(),
    st.sampled_from(["", "", "", *ODDITIES]) | st.just(""),
)
_step = st.one_of(
    _batch,
    _batch,
    st.tuples(st.just("run"), st.sampled_from([0, 60, 2_000])),
    st.tuples(st.sampled_from(["restart", "away", "back"]), st.sampled_from("ABC")),
    st.tuples(st.just("rule"), st.sampled_from(sorted(RULES))),
    st.tuples(st.just("clock"), st.sampled_from([0, 0, 100_000])),
)


def _changes(first: int, count: int, lazy: bool, oddity: str) -> list[Change]:
    """Return plain writes, with one other among them if there is an `oddity`."""
    changes = [Change(Path(("k", n)), enc(n), "test", lazy=lazy) for n in range(first, first + count)]
    path = Path(("k", first + count))
    odd = {
        "delete": Change(path, None),
        "lease": Change(path, enc(1), ttl_ms=5_000),
        "expiry": Change(path, enc(1), expiry=WALL + 101_000),
        "unchanged": Change(changes[0].path, enc(first), if_changed=True),
        "twice": Change(changes[0].path, enc("again"), lazy=lazy),
        "lazy": Change(path, enc(1), lazy=not lazy),
        "system": Change(Path.parse("@.policy.k"), enc(RULES["policy"]), lazy=lazy),
        "volatile": Change(Path.parse("k.hot"), enc(1), lazy=lazy),
    }
    if oddity:
        changes.insert(count // 2 + 1, odd[oddity])
    return changes


def _connect(net: Net, name: str) -> None:
    for other in sorted(set("ABC") - {name}):
        if not net.links_of(name, other):
            net.link(name, other)


def _take(net: Net, step: tuple) -> object:
    match step:
        case ("batch", name, *how):
            return net.propose(name, *_changes(*how))
        case ("run", ms):
            net.run(ms)
        case ("restart", name):
            net.restart(name)
        case ("away", name):
            for other in sorted(set("ABC") - {name}):
                net.cut(name, other)
        case ("back", name):
            _connect(net, name)
        case ("rule", kind):
            net.write("A", f"@.{kind}.rule", RULES[kind])
        case ("clock", ahead_ms):
            net.ahead = ahead_ms
    return None


def _outcome(net: Net, name: str) -> object:
    node, state = net.nodes[name], net[name].state
    entries = [(key, [(v.dot, v.body, v.stamp, v.extra) for v in siblings]) for key, siblings in state.tree.scan()]
    live = {inc: (index.count, list(index.snapshot(range(1 << 20)))) for inc, index in state.live.items()}
    counts = (state.body_bytes, state.tombstones, state.clock.last, state.tree.print_of_all, state.store_at)
    indexes = (live, set(state.conflicts), set(state.unsettled), state.known.map, state.durable.map)
    return entries, counts, indexes, list(node.notes), list(node.reports), vars(node.store.copy())


def _history(steps: list[tuple]) -> list[object]:
    """Take the steps in a cluster of three. Return all that could be seen after each, and the versions sent."""
    net = Net("A", "B", "C", limits=LIMITS)
    net.mesh("A", "B", "C")
    net.run(100)
    seen: list[object] = []
    for step in [*steps, ("back", "A"), ("back", "B"), ("run", 2_000)]:
        seen.append(_take(net, step))
        net.flow()
        seen += [_outcome(net, name) for name in "ABC"]
    return [*seen, [item for item in net.log if isinstance(item[2], Versions | End)]]


@contextmanager
def _marks() -> Iterator[Counter[str]]:
    marks = Counter[str]()
    coverage.set_hook(lambda name: marks.update([name]))
    try:
        yield marks
    finally:
        coverage.set_hook(None)


def _compare(steps: list[tuple], history: Callable[[list[tuple]], object] = _history) -> Counter[str]:
    """Take the steps with and without series, and return the marks that were hit with them."""
    with pytest.MonkeyPatch.context() as patch:
        patch.setattr(tree, "_CHUNK", 4)
        patch.setattr(tree, "_WAITING", 10)
        with _marks() as marks:
            at_once = history(steps)
        patch.setattr(series, "SHORTEST", sys.maxsize)
        patch.setattr(replica, "SHORTEST", sys.maxsize)
        with _marks() as single_marks:
            singly = history(steps)
    assert not any(name.startswith("series-") for name in single_marks)
    assert at_once == singly
    return marks


@pytest.mark.slow
@given(st.lists(_step, min_size=4, max_size=14))
@settings(max_examples=60)
@example([("rule", "volatile"), ("batch", "A", 0, 5, False, "volatile")])
@example([("batch", "B", 0, 5, False, ""), ("batch", "A", 0, 5, False, ""), ("batch", "A", 0, 5, False, "")])
@example([("away", "B"), ("batch", "B", 0, 5, False, ""), ("batch", "A", 0, 5, False, "")])
@example([("clock", 100_000), ("batch", "A", 0, 5, False, ""), ("clock", 0), ("batch", "A", 0, 5, False, "")])
def test_series_or_single_versions(steps: list[tuple]) -> None:
    _compare(steps)


@pytest.mark.parametrize("oddity", ODDITIES)
def test_a_batch_with_one_odd_change(oddity: str) -> None:
    _compare([("batch", "A", 0, 12, False, ""), ("batch", "A", 3, 5, False, oddity)])


@pytest.mark.parametrize("lazy", [False, True])
def test_a_copy_with_holes_goes_in_series(lazy: bool) -> None:
    batches = [("batch", "A", 0, 30, lazy, ""), ("batch", "A", 5, 4, lazy, ""), ("batch", "A", 20, 12, lazy, "")]
    marks = _compare([("rule", "history"), ("away", "C"), *batches])
    assert marks["series-written"] == 3
    assert marks["series-copied"] > 0
    assert marks["series-merged"] > 6


Y = incarnation("Y", 2)
_message = st.tuples(
    st.sampled_from(["near", "far"]),
    st.sampled_from([Z, Z, Y, volatile_twin(Z)]),
    st.sampled_from([1, 3, 7, 13, 19]),
    st.sampled_from([1, 1, 2]),
    st.sampled_from(["", "", "", "system", "rejoining", "listener has the first"]),
)


def _series(inc: str, first: int, step: int, oddity: str) -> Versions:
    """Return six versions. Each dot stands for one change, whose path follows from it."""
    ticks = range(first, first + 6 * step, step)
    versions = [version(f"k.n{tick % 12}", tick, tick, inc) for tick in ticks]
    if oddity == "system":
        versions.append(version("@.history.rule", 100, RULES["history"], inc))
    return Versions(tuple(versions))


def _received(messages: list[tuple]) -> list[object]:
    """Let a node get series from two peers, relay them to a listener that is linked to one, and copy them later."""
    net = Net("A", limits=Limits(chunk_bytes=400, window_bytes=800))
    node = net["A"]
    peers = {"near": Stranger(net, "A", "S", session=1), "far": Stranger(net, "A", "T", session=2)}
    listener = Stranger(net, "A", "L", session=3, links=(("S", 1),))
    for stranger in (*peers.values(), listener):
        stranger.send(Digest({}, 0))
        node.links[stranger.link].inbound.complete()
    seen: list[object] = []
    for source, inc, *how in messages:
        series = _series(inc, *how)
        node.state.rejoining = "rejoining" in how
        if "listener has the first" in how:
            node.links[listener.link].progress.has_now(series.versions[0])
        peers[source].send(series)
        seen += [_outcome(net, "A"), list(node.state.deferred), bool(node.state.history.keeps), len(listener.got)]
    newcomer = Stranger(net, "A", "N", session=4)
    for seq, message in enumerate([Digest({}, 0), series], newcomer.seq):  # the second overtakes the copy
        node.receive(newcomer.link, seq, message, net.now)
    net.run(1_000)
    return [*seen, [[sent for sent in stranger.got if isinstance(sent, Versions)] for stranger in (listener, newcomer)]]


@given(st.lists(_message, min_size=1, max_size=5))
@settings(max_examples=30)
@example([("far", Y, 1, 1, ""), ("far", Z, 13, 1, "")])
@example([("far", Z, 13, 1, ""), ("far", Z, 1, 1, "")])
@example([("far", Z, 1, 1, "system"), ("far", Y, 7, 1, "rejoining")])
@example([("far", volatile_twin(Z), 1, 1, ""), ("far", Z, 7, 1, "listener has the first")])
@example([("near", Z, 1, 1, ""), ("far", Z, 7, 1, "")])
@example([("far", Z, 1, 1, ""), ("far", Y, 1, 1, ""), ("far", Y, 7, 1, "")])
def test_series_in_any_order_from_any_peer(messages: list[tuple]) -> None:
    _compare(messages, _received)


@given(st.integers(1, 12), st.integers(1, 3), st.integers(1, 12), st.integers(4, 6), st.booleans())
@example(1, 3, 3, 4, False)
@example(8, 2, 5, 4, False)
@example(3, 1, 3, 4, True)
def test_a_batch_brings_nothing_back_that_is_known(
    first_known: int, known_count: int, first: int, count: int, singly: bool
) -> None:
    """Known ticks are superseded, be it by a range or a version, however little of a batch overlaps them."""
    net = Net("A")
    stranger = Stranger(net, "A")
    stranger.send(Digest({}, 0))
    known = range(first_known, first_known + known_count)
    if singly:
        for tick in known:
            net["A"].state.learn_dot(Z, tick)
    else:
        net["A"].state.learn(Z, Ticks.of(*known))
    ticks = range(first, first + count)
    batch = Versions(tuple(version(f"k.n{tick}", tick) for tick in ticks))
    net["A"].receive(stranger.link, stranger.seq, batch, net.now)
    held = {siblings[0].tick for _, siblings in net["A"].tree.scan(("k",))}
    assert held == set(ticks) - set(known)


@given(
    st.sampled_from([0, stamp_of(WALL), stamp_of(WALL + 60_000, 65_530), stamp_of(WALL + 70_000), MAX_STAMP - 3]),
    st.sampled_from([-5, WALL - 1, WALL, WALL + 1, MAX_STAMP >> 16]),
    st.integers(1, 10),
)
def test_many_stamps_are_those_of_single_ticks(last: int, wall: int, count: int) -> None:
    at_once, singly = Clock(60_000, last), Clock(60_000, last)
    stamps = at_once.tick_many(wall, count)
    if stamps is not None:
        assert list(stamps) == [singly.tick(wall) for _ in range(count)]
    assert at_once.last == singly.last


@given(st.lists(st.tuples(st.integers(1, 900), st.integers(1, 600), st.integers(1, 6)), max_size=4))
@settings(max_examples=40)
def test_many_ticks_are_indexed_like_single_ones(spans: list[tuple[int, int, int]]) -> None:
    index, model = DotIndex(), dict[int, bytes]()
    for first, count, step in spans:
        places = {tick: b"%d %d" % (first, tick) for tick in range(first, first + count, step)}
        index.set_all(list(places), list(places.values()))
        model |= places
        assert index.count == len(model)
        assert list(index.snapshot(range(2_000))) == sorted(model.items())


def test_repeating_a_batch_takes_hardly_more_calls_than_writing_it() -> None:
    now = Now(mono=0, wall=WALL)
    node = replica.Replica("A", session=1, random_bits=random.Random(1).getrandbits, now=now)
    node.propose([Change(Path(("first",)), enc(1))], now)
    changes = _changes(0, 1_100, lazy=False, oddity="")
    written = OwnCalls()
    with written.counted():
        node.propose(changes, now)
    repeated = OwnCalls()
    with repeated.counted():
        node.propose(changes, now)
    assert repeated.count - written.count < len(changes) / 5

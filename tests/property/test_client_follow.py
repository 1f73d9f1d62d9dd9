"""Following several patterns gives what a watch of each would give, once and in order, whatever happens to connections,
patterns and the reader. Real replicas, the real client and the real bytes, but no I/O.
"""

from __future__ import annotations

import random
from collections import deque
from typing import cast

import pytest
from hypothesis import given
from hypothesis import strategies as st

from kvnode.client.follow import FollowStream
from kvnode.client.items import Change, EventItem, EventsLost, Gap, Uptodate
from kvnode.client.session import Session
from kvnode.codec import client_messages as p
from kvnode.codec.client import decode_answer, decode_request, framed, known_of
from kvnode.codec.follow_messages import Follow
from kvnode.codec.framing import FrameDecoder
from kvnode.codec.values import pack
from kvnode.core.change import Change as Write
from kvnode.core.effects import Deliver, Notify, Persist, Send
from kvnode.core.path import Path, Pattern
from kvnode.core.ticks import Dot
from kvnode.node.clients import follow as serving
from kvnode.node.clients.streams import event_row

from .test_client_watch import NAMES, SEEDS, WEIGHTS, Cluster

PATHS = [Path.parse(text) for text in ("x", "x.y", "x.:1", "x.y.z", "other")]
PAIR = [Path.parse("pair.a"), Path.parse("x.pair")]
"""They are only written together, and with equal values."""
PATTERNS = ["x", "x.#", "x.+", "+.y.#", "#", "other", "pair.a", "#.:1", "x.y.z"]


class FollowedCluster(Cluster):
    """Its nodes have streams that follow patterns."""

    def __init__(self) -> None:
        self.followers = {name: serving.Followers() for name in NAMES}
        super().__init__()

    def pair(self, name: str, value: int) -> None:
        self.nodes[name].propose([Write(path, pack(value)) for path in PAIR], self.now)
        self.execute(name)

    def event(self, name: str, path: Path, number: int) -> None:
        self.nodes[name].send_event(path, pack(number), name, self.now)
        self.execute(name)

    def execute(self, name: str) -> None:
        node = self.nodes[name]
        while effects := node.take_effects():
            changes: list[Notify] = []
            for effect in effects:
                match effect:
                    case Persist():
                        node.persisted(effect.token, self.now)
                    case Notify():
                        changes.append(effect)
                    case Deliver(event):
                        self.followers[name].notify(changes)
                        changes = []
                        self.followers[name].deliver(event_row(event))
                    case Send(_, seq, message) if self.wires is not None:
                        self.wires[NAMES[name == "a"]].append((seq, message))
            self.followers[name].notify(changes)


class Follower:
    """A client, with the judgement of what it is told. It is the client's session, too: `sent` goes to the node."""

    handover = None

    def __init__(self, cluster: FollowedCluster, rng: random.Random) -> None:
        self.cluster = cluster
        self.latest, self.initial = rng.random() < 0.3, rng.random() < 0.8
        self.max_queue = rng.choice([1, 3, 1000, 1000])
        self.sent: deque[p.Message] = deque()
        self.wire: deque[bytes] = deque()
        self.at: str | None = None
        self.stream: serving.FollowStream | None = None
        self.patterns = dict.fromkeys(rng.sample(PATTERNS, rng.randrange(4)))
        self.client = FollowStream(
            cast(Session, self),
            tuple(self.patterns),
            latest=self.latest,
            initial=self.initial,
            window=rng.choice([1, 1, 2, 1000]),
        )
        self.waits = set(self.patterns)
        """Patterns that are yet to be told complete."""
        self.readings: dict[Path, Change] = {}
        self.past: dict[Path, set[Dot]] = {}
        self.events: list[int] = []
        self.steps: list[tuple[Path | None, object]] = []
        self.gaps = 0
        self.resetting = False

    # -- as the session of the client

    def next_id(self) -> int:
        return 7

    def steady(self) -> float:
        return 0.0

    def send(self, message: p.Message) -> None:
        if self.at is not None:
            self.sent.append(message)

    def forget(self, id: int, *, cancel: bool) -> None:
        raise AssertionError("it has ended")

    # -- connections

    def connect(self, name: str) -> None:
        self.disconnect()
        self.at = name
        self.sent.append(self.client.request())

    def disconnect(self) -> None:
        if self.stream is not None:
            self.stream.close()
        self.at = self.stream = None
        self.wire.clear()
        self.sent.clear()
        self.client.broken()

    def serve(self) -> None:
        """Let the node take one request."""
        if self.at is None or not self.sent:
            return
        (payload,) = FrameDecoder().feed(framed(self.sent.popleft()))
        match decode_request(payload):
            case Follow() as request if self.stream is None:
                self._open(request, self.at)
            case Follow() as request:
                self.stream.remove(request.remove)
                self.stream.add(request.number, map(Pattern, request.add))
            case p.Grant(_, credits) if self.stream is not None:
                self.stream.grant(credits)
            case p.Resync() if self.stream is not None:
                self.stream.begin(p.FULL)
            case other:
                raise AssertionError(other)

    def _open(self, request: Follow, at: str) -> None:
        node = self.cluster.nodes[at]
        self.stream = serving.FollowStream(
            request.id,
            request.credits,
            self.cluster.followers[at].index,
            node,
            self.cluster.encoders[at],
            latest=request.latest,
            max_queue=self.max_queue,
            refresh_after=3,
        )
        self.stream.add(request.number, map(Pattern, request.add))
        context = None if request.context is None else known_of(request.context)
        if context is None or context <= node.known:
            self.stream.begin(p.DELTA if request.mirrored else p.FULL, context)
        else:
            self.stream.begin(p.RESET, reason="the node is behind")

    def produce(self, turns: int) -> None:
        for _ in range(turns):
            self.serve()
            if self.stream is not None and self.stream.ready:
                self.stream.produce(self._emit)

    def _emit(self, message: p.Message) -> int:
        self.wire.append(framed(message))
        return len(self.wire[-1]) - 4

    def take(self, count: int) -> None:
        for _ in range(min(count, len(self.wire))):
            for payload in FrameDecoder().feed(self.wire.popleft()):
                message = decode_answer(payload)
                assert message is not None
                self.client.feed(message, len(payload))

    # -- patterns

    def add(self, texts: list[str]) -> None:
        self.client.add(*texts)
        self.waits |= set(texts)
        self.patterns |= dict.fromkeys(texts)

    def remove(self, texts: list[str]) -> None:
        self.read()
        self.client.remove(*texts)
        for text in texts:
            self.patterns.pop(text, None)
            self.waits.discard(text)
        told = self.patterns if self.initial else [text for text in self.patterns if text not in self.waits]
        self.readings = {
            path: change for path, change in self.readings.items() if any(Pattern(text).matches(path) for text in told)
        }

    def covers(self, path: Path) -> bool:
        return any(Pattern(text).matches(path) for text in self.patterns)

    # -- what the reader is told

    def read(self) -> None:
        """Read all that has come."""
        while self.client._inbox:
            self._item(self.client._inbox.take())
        if not self.waits and not self.resetting and self.initial and all(map(self.covers, PAIR)):
            shown = {self.readings[path].value if path in self.readings else None for path in PAIR}
            assert len(shown) == 1, f"a write was seen in part: {shown}"

    def _item(self, item: object) -> None:
        match item:
            case Change():
                self._change(item)
            case Gap():
                self.gaps += 1
                self.resetting = True
                self.waits = set(self.patterns)
            case Uptodate():
                assert set(item.patterns) <= set(self.patterns)
                self.waits -= set(item.patterns)
                self.resetting = False
            case EventItem():
                assert self.covers(item.path)
                assert item.value not in self.events, "an event came twice"
                self.events.append(item.value)
            case EventsLost():
                pass

    def _change(self, change: Change) -> None:
        path = change.path
        assert self.covers(path), f"{path} is not followed"
        old = self.readings.get(path)
        if self.initial and not self.latest:  # what was not told, or not read, may be told as deleted
            assert (change.dots, change.conflict) != (
                old.dots if old else frozenset(),
                old.conflict if old else False,
            ), f"{change} came twice"
            assert not change.deleted or old is not None, f"{change}: there was nothing to delete"
        before = old.dots if old else frozenset()
        past = self.past.setdefault(path, set())
        assert self.resetting or not change.dots & past, f"{path} went back to {change.dots & past}"
        past |= before - change.dots
        if self.resetting:
            past.clear()
        if change.deleted:
            self.readings.pop(path, None)
        else:
            self.readings[path] = change

    def finish(self) -> None:
        """Run until all has been told; then it must show what the node shows."""
        self.cluster.settle()
        if self.at is None:
            self.connect("a")
        while self.client._inbox or self.wire or self.sent or (self.stream is not None and self.stream.ready):
            self.produce(1)
            self.take(1)
            self.read()
        assert self.at is not None
        node = self.cluster.nodes[self.at]
        shown = {
            Path.from_key(key): frozenset(v.dot for v in siblings if not v.is_tombstone)
            for key, siblings in node.tree.scan()
            if self.covers(Path.from_key(key)) and any(not v.is_tombstone for v in siblings)
        }
        told = {path: change.dots for path, change in self.readings.items()}
        assert told == (shown if self.initial else {path: dots for path, dots in shown.items() if path in told})
        assert not self.waits, "not all patterns were told complete"


def run(seed: int) -> Follower:
    rng = random.Random(seed)
    cluster = FollowedCluster()
    follower = Follower(cluster, rng)
    weights = WEIGHTS | {"pair": 6, "event": 3, "add": 2, "remove": 1, "read": 6}
    for number, what in enumerate(rng.choices(list(weights), list(weights.values()), k=rng.randrange(20, 200))):
        match what:
            case "write" | "delete":
                value = None if what == "delete" else rng.randrange(4)
                cluster.write(rng.choice(NAMES), rng.choice(PATHS), value)
            case "pair" | "event":
                where = rng.choice(NAMES)
                cluster.pair(where, number) if what == "pair" else cluster.event(where, rng.choice(PATHS), number)
            case "cut" if cluster.wires is not None:
                cluster.cut()
            case "link" if cluster.wires is None:
                cluster.link()
            case "deliver":
                cluster.deliver(rng.randrange(1, 4))
            case "settle" | "disconnect" | "read":
                getattr(cluster if what == "settle" else follower, what)()
            case "connect":
                follower.connect(rng.choice(NAMES))
            case "produce" | "take":
                getattr(follower, what)(rng.randrange(1, 4))
            case "add" | "remove":
                getattr(follower, what)(rng.sample(PATTERNS, rng.randrange(1, 3)))
    if cluster.wires is None:
        cluster.link()
    follower.finish()
    return follower


@pytest.mark.slow
@pytest.mark.parametrize("first", range(0, SEEDS, SEEDS // 4))
def test_it_is_the_union_of_watches(first: int) -> None:
    """The seed of a failure is in its message."""
    for seed in range(first, first + SEEDS // 4):
        try:
            run(seed)
        except AssertionError as err:
            raise AssertionError(f"seed {seed}: {err}") from err


def followed(*patterns: str, max_queue: int = 1_000) -> Follower:
    """One that has been told what there is, and reads what comes."""
    follower = Follower(FollowedCluster(), random.Random(0))
    follower.client = FollowStream(cast(Session, follower), patterns)
    follower.patterns, follower.waits = dict.fromkeys(patterns), set(patterns)
    follower.latest, follower.initial, follower.max_queue = False, True, max_queue
    follower.connect("a")
    while follower.waits:
        follower.produce(1)
        follower.take(1)
        follower.read()
    return follower


@pytest.mark.slow
@given(st.lists(st.tuples(st.sampled_from([*PATHS, None]), st.integers(0, 3)), max_size=40))
def test_a_connected_reader_sees_every_value_and_event_in_order(writes: list[tuple[Path | None, int]]) -> None:
    follower = followed("x.#", "other", "#")
    follower.steps.clear()
    for path, value in writes:
        if path is None:
            follower.cluster.event("a", PATHS[0], value)
        else:
            follower.cluster.write("a", path, value)
    follower.produce(100)
    follower.take(100)
    while follower.client._inbox:
        item = follower.client._inbox.take()
        assert isinstance(item, (Change, EventItem))
        follower.steps.append((item.path if isinstance(item, Change) else None, item.value))
    assert follower.steps == writes


def test_a_slow_reader_is_told_of_the_gap() -> None:
    follower = followed("x", max_queue=5)
    for value in range(2_000):
        follower.cluster.write("a", PATHS[0], value)
    follower.finish()
    assert follower.gaps == 1
    assert follower.readings[PATHS[0]].value == 1_999


def test_a_resume_sends_only_what_is_new() -> None:
    follower = followed("x.#", "other")
    for path in PATHS:
        follower.cluster.write("a", path, 1)
    follower.finish()
    follower.disconnect()
    follower.cluster.write("b", PATHS[3], 5)
    follower.cluster.settle()
    follower.connect("b")
    follower.produce(100)
    sent = [decode_answer(payload) for data in follower.wire for payload in FrameDecoder().feed(data)]
    rows = [row.siblings[0].body.path for message in sent if isinstance(message, p.Rows) for row in message.rows]
    assert rows == [PATHS[3]]
    follower.finish()

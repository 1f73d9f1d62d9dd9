"""A bridge whose remote broker is busy, refuses messages, disconnects or falls silent, in virtual time."""

from __future__ import annotations

import math
from collections.abc import AsyncIterator, Sequence
from contextlib import asynccontextmanager
from datetime import UTC, datetime, timedelta
from typing import Any
from unittest.mock import AsyncMock, Mock

import anyio
import pytest
from trio.testing import MockClock

from kvagents.framework.errors import Failed
from kvagents.framework.planning.config import Config
from kvagents.framework.supervision.retry import RetryPolicy
from kvagents.mqtt.agent import Mqtt
from kvagents.mqtt.codec import (
    Connack,
    Connect,
    Decoder,
    Pingreq,
    Pingresp,
    Property,
    Puback,
    Publish,
    Reason,
    Suback,
    Subscribe,
    encode,
)
from kvagents.mqtt.io import client
from kvagents.mqtt.io.bridge import KEEP_ALIVE_S, _Bridge
from kvagents.mqtt.own_events import OwnEvents
from kvagents.mqtt.session import Message
from kvagents.mqtt.tree.authors import event_marks, qos_of
from kvnode.client import Change, EventItem, Uptodate
from kvnode.client.errors import error, unavailable
from kvnode.codec.peer import MAX_FRAME_BYTES
from kvnode.core.path import Path
from kvnode.data.lateness import delay_of, may_act
from kvnode.transport.base import running
from kvnode.transport.connection import Connection
from kvnode.transport.stream import StreamConnection

pytestmark = [pytest.mark.anyio, pytest.mark.slow]
ENTRY = Path.parse("agent.mqtt.house")
LONG_S = 10 * KEEP_ALIVE_S


@pytest.fixture
def anyio_backend() -> Any:
    return "trio", {"clock": MockClock(autojump_threshold=0)}


class Remote:
    """The byte stream to a broker that refuses the topics in `refusals` and falls silent at `cut`."""

    def __init__(self) -> None:
        self.refusals: dict[str, int] = {}
        self.cut = datetime.max.replace(tzinfo=UTC)
        self.topics: list[str] = []
        self.levels: list[int] = []
        self.pings = 0
        self.login_result = 0
        self.fatal: set[str] = set()
        """A message to one of these topics ends the connection."""
        self.retained: dict[str, bytes] = {}
        self.limits: dict[int, Any] = {Property.MAXIMUM_PACKET_SIZE: 100}

    @asynccontextmanager
    async def dial(self, *args: object) -> AsyncIterator[Connection]:
        self._decoder = Decoder(5)
        self._is_open = True
        self._answers, self._unread = anyio.create_memory_object_stream[bytes](math.inf)
        with self._answers, self._unread:
            async with running(StreamConnection(self, "remote")) as wire:
                yield wire

    async def send(self, data: bytes) -> None:
        for packet in self._decoder.feed(data) if wall() < self.cut else ():
            if self._is_open:
                self._answer(packet)

    def _answer(self, packet: object) -> None:
        if isinstance(packet, Connect):
            self.say(Connack(False, self.login_result, self.limits))
        elif isinstance(packet, Pingreq):
            self.pings += 1
            self.say(Pingresp())
        elif isinstance(packet, Subscribe):
            messages = (Publish(topic, payload, 0, True) for topic, payload in self.retained.items())
            self.say(Suback(packet.packet_id, (0,)), *messages)
        elif isinstance(packet, Publish):
            self.topics.append(packet.topic)
            self.levels.append(packet.qos)
            if packet.topic in self.fatal or packet.qos > self.limits.get(Property.MAXIMUM_QOS, 2):
                self._is_open = False
                self._answers.close()
                return
            if packet.retain:
                self.retained[packet.topic] = packet.payload
            if packet.qos:
                self.say(Puback(packet.packet_id, self.refusals.get(packet.topic, 0)))

    def say(self, *packets: Any) -> None:
        self._answers.send_nowait(b"".join(encode(packet, 5) for packet in packets))

    async def receive(self, size: int) -> bytes:
        return await self._unread.receive()

    async def aclose(self) -> None: ...


def wall() -> datetime:
    return datetime.fromtimestamp(anyio.current_time(), UTC)


@pytest.fixture
def remote(monkeypatch: pytest.MonkeyPatch) -> Remote:
    remote = Remote()
    monkeypatch.setattr(client, "_dialled", remote.dial)
    return remote


def bridge_with(
    *messages: tuple[str, str], topics: str = "# out 1", seen: datetime | None = None, snapshot: Sequence[Change] = ()
) -> tuple[_Bridge, Mock]:
    """Return a bridge with these topics and payloads queued, and its link."""
    link = Mock(path=ENTRY, wall=wall, policy=RetryPolicy())
    stored = {"id": "cluster", "seen": seen}
    link.in_trial.return_value = False
    link.kv = AsyncMock()
    link.kv.get.return_value = Mock(value=stored)
    link.tell.side_effect = lambda _, value: stored.update(value)
    link.machine.secret.return_value = {}
    plan = Mqtt().plan(Config(ENTRY, {ENTRY: {"bridge": "remote.invalid", "topics": [topics]}}))
    bridge = _Bridge(ENTRY, plan.bindings[ENTRY], link, OwnEvents(), 1)
    for item in (*snapshot, Uptodate()):
        bridge.hear(item)
    for topic, payload in messages:
        bridge.hear(Mock(EventItem, path=Path(("mqtt", topic)), value=payload, author="test"))
    return bridge, link


def change(topic: str, age_s: float = 0) -> Change:
    time = wall() - timedelta(seconds=age_s)
    return Mock(Change, path=Path(("mqtt", topic)), value="here", author="test", time=time, dot=object(), deleted=False)


async def failure_of(bridge: _Bridge) -> str:
    """Run one connection. Return the reason why it failed; empty if it lasted."""
    why = ""
    try:
        with anyio.move_on_after(LONG_S):
            await bridge.serve()
    except* Failed as errors:
        why = str(errors.exceptions[0])
    return why


async def test_a_refused_message_is_reported_and_dropped(remote: Remote) -> None:
    remote.refusals["secret"] = Reason.NOT_AUTHORIZED
    bridge, link = bridge_with(("secret", "1"), ("next", "2"))
    assert not await failure_of(bridge)
    assert remote.topics == ["secret", "next"]
    assert link.failed.call_args.args[2].endswith("secret: not authorized")
    link.works.assert_not_called()


async def test_a_message_beyond_the_brokers_size_limit_is_not_sent(remote: Remote) -> None:
    bridge, link = bridge_with(("picture", "x" * 100), ("picture", "x"))
    assert not await failure_of(bridge)
    assert remote.topics == ["picture"]
    assert link.failed.call_args.args[2].endswith("picture: packet too large")
    link.works.assert_called_once()


async def test_a_message_over_quota_is_sent_again(remote: Remote) -> None:
    remote.refusals["a"] = Reason.QUOTA_EXCEEDED
    bridge, _ = bridge_with(("a", "1"), ("b", "2"))
    assert "quota exceeded" in await failure_of(bridge)
    remote.refusals.clear()
    assert not await failure_of(bridge)
    assert remote.topics == ["a", "a", "b"]


async def test_a_pulled_cable_ends_the_connection(remote: Remote) -> None:
    remote.cut = wall() + timedelta(seconds=LONG_S / 2)
    bridge, link = bridge_with()
    assert "does not answer" in await failure_of(bridge)
    assert link.tell.call_args.args[1]["seen"] < remote.cut, "changes since the cut must win when reconciling"


@pytest.mark.parametrize(("announced", "longest"), [(10, 10), (0, KEEP_ALIVE_S), (3_600, KEEP_ALIVE_S)])
async def test_the_brokers_keep_alive_is_respected(remote: Remote, announced: int, longest: int) -> None:
    remote.limits = {Property.SERVER_KEEP_ALIVE: announced}
    bridge, _ = bridge_with()
    assert not await failure_of(bridge)
    assert remote.pings >= LONG_S / longest


async def test_a_refused_login_points_to_the_secrets(remote: Remote) -> None:
    remote.login_result = Reason.NOT_AUTHORIZED
    bridge, _ = bridge_with()
    assert "password of remote.invalid in the secrets file" in await failure_of(bridge)


async def test_a_secret_with_a_ca_is_never_sent_unencrypted(remote: Remote) -> None:
    bridge, link = bridge_with()
    link.machine.secret.return_value = {"password": "sesame", "ca": "ca.pem"}
    assert "tls" in await failure_of(bridge)


async def test_a_live_message_that_keeps_ending_the_connection_is_dropped(remote: Remote) -> None:
    remote.fatal.add("bad")
    bridge, link = bridge_with(("bad", "1"), ("next", "2"), ("bad", "3"), ("last", "4"))
    assert not [await failure_of(bridge) for _ in range(5)][-1]
    assert remote.topics == ["bad", "bad", "bad", "next", "bad", "last"]
    assert "message to bad" in link.failed.call_args.args[2]


@pytest.mark.parametrize("topics", ["# both 0", "# both 1", "# out 0"])
async def test_a_retained_message_that_keeps_ending_the_connection_is_dropped(remote: Remote, topics: str) -> None:
    remote.fatal.add("bad")
    bridge, link = bridge_with(topics=topics, snapshot=[change("a"), change("bad"), change("z")])
    assert [await failure_of(bridge) for _ in range(6)][-2:] == ["", ""]
    assert list(remote.retained) == ["a", "z"]
    assert not await failure_of(bridge)
    reports = [call for call in link.mock_calls if call[0] in ("failed", "works")]
    assert "message to bad" in str(reports[-1]), "the error stays open"
    remote.fatal.clear()
    bridge.hear(change("bad"))
    assert not await failure_of(bridge)
    assert "bad" in remote.retained


@pytest.mark.parametrize("restarts", [False, True])
@pytest.mark.parametrize("topics", ["# both 0", "# both 1", "# out 1"])
async def test_a_queued_change_survives_a_dropped_connection(remote: Remote, topics: str, restarts: bool) -> None:
    remote.retained = {"old": b"there", "new": b"there"}
    remote.fatal.add("new")
    snapshot = [change("old", age_s=30), change("new", age_s=10)]
    bridge, link = bridge_with(topics=topics, seen=wall() - timedelta(seconds=20), snapshot=snapshot)
    assert await failure_of(bridge)
    remote.fatal.clear()
    if restarts:
        bridge, _ = bridge_with(topics=topics, seen=link.tell.call_args.args[1]["seen"], snapshot=snapshot)
    assert not await failure_of(bridge)
    assert remote.retained == {"old": b"there", "new": b"here"}


async def test_a_change_that_replicates_late_is_sent(remote: Remote) -> None:
    bridge, _ = bridge_with(seen=wall())
    bridge.hear(change("late", age_s=100))
    assert not await failure_of(bridge)
    assert remote.topics == ["late"]


async def test_a_repeated_snapshot_is_not_sent(remote: Remote) -> None:
    old = change("old", age_s=100)
    bridge, _ = bridge_with(seen=wall(), snapshot=[old])
    bridge.hear(old)
    assert not await failure_of(bridge)
    assert remote.topics == []


async def test_the_brokers_highest_qos_and_lack_of_retain_are_respected(remote: Remote) -> None:
    remote.limits = {Property.MAXIMUM_QOS: 0, Property.RETAIN_AVAILABLE: 0}
    bridge, link = bridge_with(("live", "1"), snapshot=[change("kept")])
    assert not await failure_of(bridge)
    assert remote.topics == ["live"]
    assert link.failed.call_args.args[2].endswith("kept: retain not supported")


@pytest.mark.parametrize("retain", [False, True])
async def test_a_broker_that_is_never_quiet_is_bridged(remote: Remote, retain: bool) -> None:
    remote.retained["there"] = b"1"
    bridge, link = bridge_with(("here", "2"), topics="# both 0")
    async with anyio.create_task_group() as tasks:
        tasks.start_soon(bridge.serve)
        for _ in range(10):
            await anyio.sleep(0.3)
            remote.say(Publish("power", b"3", 0, retain))
        tasks.cancel_scope.cancel()
    assert remote.topics == ["here"]
    link.kv.batch.assert_called()


@pytest.mark.parametrize(("count", "size"), [(10_001, 1), (20, 500_000)])
async def test_many_retained_messages_are_written_within_the_nodes_limits(
    remote: Remote, count: int, size: int
) -> None:
    remote.retained = {"huge": b"x" * MAX_FRAME_BYTES} | {str(number): b"x" * size for number in range(count)}
    bridge, link = bridge_with(topics="# in 0")
    written = []

    def batch(writes: list[Any], **_: object) -> None:
        if len(writes) > 10_000 or sum(len(put.value) for put in writes) >= MAX_FRAME_BYTES:
            raise error("too_large", "too large")
        written.extend(writes)

    link.kv.batch.side_effect = batch
    assert not await failure_of(bridge)
    assert len(written) == count


@pytest.mark.parametrize(("outcome", "acts"), [("not_done", True), ("unknown", False)])
async def test_live_messages_wait_for_the_node_and_name_their_delay(remote: Remote, outcome: str, acts: bool) -> None:
    bridge, link = bridge_with(topics="# in 1")
    link.kv.send.side_effect = [*[unavailable("no node", outcome)] * 3, None, None, None]
    async with anyio.create_task_group() as tasks:
        tasks.start_soon(failure_of, bridge)
        for payload, pause_s in ((b"wet", 10), (b"dry", 1), (b"prompt", 10)):
            await anyio.sleep(pause_s)
            remote.say(Publish("leak", payload, 1, packet_id=1))
    sent = [(call.args[1], call.kwargs["author"]) for call in link.kv.send.call_args_list[3:]]
    assert [(value, round(delay_of(author)), may_act(author)) for value, author in sent] == [
        ("wet", 3, acts),
        ("dry", 3, True),
        ("prompt", 0, True),
    ]


async def test_a_live_message_keeps_its_qos_in_both_directions(remote: Remote) -> None:
    bridge, link = bridge_with(topics="# both 1")
    for qos in (0, 1):
        bridge.hear(EventItem(Path(("mqtt", "out")), "on", "mqtt" + event_marks(Message("out", b"on", qos)), "a", 1))
    async with anyio.create_task_group() as tasks:
        tasks.start_soon(failure_of, bridge)
        await anyio.sleep(KEEP_ALIVE_S)
        remote.say(Publish("in", b"on"), Publish("in", b"on", 1, packet_id=1))
    assert remote.levels == [0, 1]
    assert [qos_of(call.kwargs["author"], 1) for call in link.kv.send.call_args_list] == [0, 1]

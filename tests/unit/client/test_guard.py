"""Every kind of stream on a node that is behind, for an operator and for a user who may read only a part."""

from __future__ import annotations

from collections.abc import AsyncIterator, Callable
from contextlib import asynccontextmanager
from typing import Any

import pytest

from kvnode.client import ABSENT, Change, Client, KvError, Uptodate, connect
from kvnode.client.mirror import Update
from kvnode.core.effects import Now
from kvnode.node.clients import open_streams
from kvnode.node.clients.gate import Gate
from kvnode.node.diagnosis.findings import of_status
from kvnode.node.driver import system_clock
from kvnode.store.memory import MemoryDisk
from kvnode.transport.memory import MemoryTransport
from kvnode.transport.tasks import background_tasks
from tests.harness.inprocess import eventually, running_node
from tests.harness.served import FAST, ServedNode
from tests.unit.client.test_resume import also_on, pair

pytestmark = pytest.mark.anyio

Open = Callable[[Client], Any]
STREAMS: dict[str, Open] = {
    "watch": lambda kv: kv.watch("w", wait_s=0),
    "follow": lambda kv: kv.follow(["w.#"], wait_s=0),
    "mirror": lambda kv: kv.mirror("w", wait_s=0),
    "kv watch": lambda kv: kv.watch("w", wait_s=0, unknown_as_deleted=False),
}
every_stream = pytest.mark.parametrize("start", STREAMS.values(), ids=STREAMS)


@pytest.fixture(autouse=True, params=["operator", "user"])
def rights(request: pytest.FixtureRequest, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(open_streams, "RECHECK_S", 0.005)
    if request.param == "user":
        view = property(lambda gate: lambda path: path[0] != "@", lambda gate, value: None)
        monkeypatch.setattr(Gate, "view", view, raising=False)


class Reader:
    """Records the changes that follow the first snapshot."""

    def __init__(self, kv: Client, stream: Any) -> None:
        self.kv = kv
        self.stream = stream
        self.changes: list[tuple[str, Any]] = []
        self.markers: list[bool] = []

    async def run(self) -> None:
        async for item in self.stream:
            if isinstance(item, Uptodate):
                self.markers.append(item.is_current)
            elif isinstance(item, Update) or (isinstance(item, Change) and self.markers):
                self.changes.append((str(item.path), item.value))

    async def news(self, node: ServedNode) -> list[tuple[str, Any]]:
        """Return the changes since the last call. A new write, which sorts last, shows that all have arrived."""
        mark = ("w.zz", node.rng.random())
        await node.set(*mark)
        await eventually(lambda: mark in self.changes)
        news = [change for change in self.changes if change[0] != "w.zz"]
        self.changes.clear()
        return news


@asynccontextmanager
async def reading(clients: MemoryTransport, start: Open) -> AsyncIterator[Reader]:
    async with (
        connect(["memory:a", "memory:b"], transport=clients, options=FAST) as kv,
        start(kv) as stream,
        background_tasks() as tasks,
    ):
        reader = Reader(kv, stream)
        tasks.start_soon(reader.run)
        await eventually(lambda: stream.is_current)
        yield reader


def cut(network: MemoryTransport, *names: str) -> None:
    network.refused = set(names)
    network.cut()


@asynccontextmanager
async def returning(clients: MemoryTransport, peers: MemoryTransport, node: ServedNode) -> AsyncIterator[ServedNode]:
    """Run a node in the place of ``a``, at the readers' second address."""
    async with running_node(node, peers), background_tasks() as tasks:
        listener = await clients.listen(ServedNode("b").address)
        tasks.start_soon(listener.serve, node._accept)
        cut(clients, "a")
        yield node


@every_stream
@pytest.mark.parametrize("has_seen_changes", [True, False])
async def test_a_failover_brings_only_what_is_new(start: Open, has_seen_changes: bool) -> None:
    async def diverge() -> None:
        await a.set("w.changed", 2)
        await a.set("w.added", 2)
        await a.set("w.deleted", None)

    peers, clients = MemoryTransport(), MemoryTransport()
    async with pair(peers) as (a, b), also_on(clients, a, b):
        for path in ("w.deleted_there", "w.changed", "w.deleted"):
            await b.set(path, 1)
            await a.until(path, 1)
        cut(peers, "a", "b")
        if not has_seen_changes:
            await diverge()
        async with reading(clients, start) as reader:
            if has_seen_changes:
                await diverge()
            await reader.news(a)
            await b.set("w.deleted_there", None)
            cut(clients, "a")
            await eventually(lambda: reader.kv.node == "b")
            assert await reader.news(b) == [("w.deleted_there", ABSENT)]
            assert not reader.stream.is_current
            peers.refused = set()
            await eventually(lambda: reader.stream.is_current)
            assert await reader.news(b) == []
            assert reader.markers in ([], [True, False, True])


@every_stream
async def test_an_empty_node_with_a_wrong_clock_deletes_nothing_and_passes_on_new_writes(start: Open) -> None:
    old, new, clients = MemoryTransport(), MemoryTransport(), MemoryTransport()
    async with running_node(ServedNode("a"), old) as a, also_on(clients, a), reading(clients, start) as reader:
        async with running_node(ServedNode("b"), old, seeds=["a"]) as b:  # it joins after the reader's snapshot
            await eventually(lambda: "b" in a.replica.members())
            await a.set("w.kept", 1)
            await reader.news(a)
            await eventually(lambda: a.replica.known <= b.replica.known)
        empty = ServedNode("a", seed=1)
        empty.driver._clock = lambda: Now(system_clock().mono, system_clock().wall - 30_000)
        async with returning(clients, new, empty):
            assert await reader.news(empty) == []
            for value in (1, None):
                await empty.set("w.brief", value)
                assert await reader.news(empty) == [("w.brief", value or ABSENT)]
            assert not reader.stream.is_current
            async with running_node(ServedNode("b", disk=b.disk, seed=1), new, seeds=["a"]):
                await eventually(lambda: reader.stream.is_current)
                assert await reader.news(empty) == []


@every_stream
@pytest.mark.parametrize("end", ["asked", "member retired", "member lacks it too"])
async def test_the_reader_follows_a_node_that_will_not_catch_up(start: Open, end: str) -> None:
    old, new, clients = MemoryTransport(), MemoryTransport(), MemoryTransport()
    async with running_node(ServedNode("a"), old) as a, also_on(clients, a), reading(clients, start) as reader:
        async with running_node(ServedNode("b"), old, seeds=["a"]) as b:
            await eventually(lambda: "b" in a.replica.members())
        await a.set("w.x", 1)
        restored = ServedNode("a", disk=MemoryDisk(a.disk.snapshot()), seed=1)
        await a.set("w.x", 2)
        await reader.news(a)
        async with returning(clients, new, restored):
            assert await reader.news(restored) == []
            if end == "asked":
                reader.stream.accept_older()
            elif end == "member retired":
                await reader.kv.retire("b")
            else:
                async with running_node(ServedNode("b", disk=b.disk, seed=1), new, seeds=["a"]):
                    await eventually(lambda: reader.stream.is_current)
            await eventually(lambda: reader.stream.is_current)
            assert await reader.news(restored) == [("w.x", 1)]


@pytest.mark.parametrize(
    "start",
    [
        lambda kv: kv.watch("w", wait_s=0, unknown_as_deleted=True),
        lambda kv: kv.follow(["w.#"], wait_s=0, allow_older=True),
        lambda kv: kv.mirror("w", wait_s=0, allow_older=True),
    ],
)
async def test_the_guard_can_be_turned_off(start: Open) -> None:
    peers, clients = MemoryTransport(), MemoryTransport()
    async with pair(peers) as (a, b), also_on(clients, a, b), reading(clients, start) as reader:
        await eventually(lambda: "a" in b.replica.members())
        cut(peers, "a", "b")
        await a.set("w.x", 1)
        await reader.news(a)
        cut(clients, "a")
        assert await reader.news(b) == [("w.x", ABSENT)]


async def test_a_pattern_that_is_added_meanwhile_gets_what_the_node_has() -> None:
    peers, clients = MemoryTransport(), MemoryTransport()
    async with pair(peers) as (a, b), also_on(clients, a, b), reading(clients, STREAMS["follow"]) as reader:
        await a.set("other", 1)
        await b.until("other", 1)
        cut(peers, "a", "b")
        await reader.news(a)
        cut(clients, "a")
        await eventually(lambda: len(reader.markers) == 2)
        reader.stream.add("other")
        await eventually(lambda: reader.markers == [True, False, False])
        assert reader.changes == [("other", 1)]


async def test_a_mirror_can_write_and_delete_what_its_node_lacks() -> None:
    peers, clients = MemoryTransport(), MemoryTransport()
    async with pair(peers) as (a, b), also_on(clients, a, b), reading(clients, STREAMS["mirror"]) as reader:
        await eventually(lambda: "a" in b.replica.members())
        cut(peers, "a", "b")
        for path in ("w.kept", "w.set", "w.deleted"):
            await a.set(path, 1)
        await reader.news(a)
        cut(clients, "a")
        await eventually(lambda: reader.kv.node == "b")
        mirror = reader.stream
        await mirror.set("w.set", 2)
        await mirror.delete("w.deleted")
        assert (mirror["w.kept"], mirror["w.set"], mirror.get("w.deleted")) == (1, 2, None)
        assert mirror.reading("w.kept").stale


@every_stream
@pytest.mark.parametrize("ending", ["returns", "is retired"])
async def test_a_counter_goes_on_at_an_empty_node_until_its_peer(start: Open, ending: str) -> None:
    old, new, clients = MemoryTransport(), MemoryTransport(), MemoryTransport()
    async with running_node(ServedNode("a"), old) as a, also_on(clients, a), reading(clients, start) as reader:
        kv = reader.kv
        async with running_node(ServedNode("b"), old, seeds=["a"]) as b:
            await eventually(lambda: "b" in a.replica.members())
            await kv.increment("w.count", 10)
            await reader.news(b)
            await eventually(lambda: a.replica.known <= b.replica.known)
        async with returning(clients, new, ServedNode("a", seed=1)) as empty:
            await reader.news(empty)
            for amount, total in ((1, 11), (2, 13)):
                await kv.increment("w.count", amount)
                assert await reader.news(empty) == [("w.count", total)]
            assert any("kv node retire b" in finding.way_out for finding in of_status(empty.clients.status()))
            if ending == "returns":
                async with running_node(ServedNode("b", disk=b.disk, seed=1), new, seeds=["a"]):
                    await eventually(lambda: reader.stream.is_current)
                    assert set(await reader.news(empty)) <= {("w.count", 13)}
            else:
                with pytest.raises(KvError, match="no member"):
                    await kv.retire("typo")
                await kv.retire("b")
                await eventually(lambda: reader.stream.is_current)
                assert await reader.news(empty) == [("w.count", 3)]
            assert "readers_ahead" not in empty.clients.status()

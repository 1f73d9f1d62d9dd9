"""A node's queues are bounded by bytes, its scans share a budget, and it has a memory limit."""

from __future__ import annotations

import threading
from collections.abc import Iterator
from contextlib import AsyncExitStack, contextmanager
from dataclasses import replace
from itertools import pairwise
from types import SimpleNamespace
from typing import Any

import anyio
import pytest

from kvnode.client import Change, Client, Del, Gap, Put, Refused, Unavailable, Uptodate, connect
from kvnode.core.path import Path, Pattern
from kvnode.node import acks
from kvnode.node.clients.memory_limit import MemoryLimit
from kvnode.node.diagnosis.metrics import reasons_not_ready
from kvnode.node.peers.liveness import LivenessLimits
from kvnode.transport.memory import MemoryTransport
from kvnode.transport.tasks import background_tasks
from tests.harness.inprocess import WAIT_S, eventually, running_node
from tests.harness.served import FAST, ServedNode, served_client

pytestmark = pytest.mark.anyio

PICTURE = bytes(1_000_000)


async def fill(kv: Client, count: int) -> None:
    await kv.batch([Put(f"d.g{number // 1000}.k{number % 1000}", number) for number in range(count)], timeout=WAIT_S)


@contextmanager
def stalled_disk(node: ServedNode) -> Iterator[None]:
    answers = threading.Event()
    commit = node.store.commit

    def slow_commit(*args: Any, **options: Any) -> None:
        assert answers.wait(WAIT_S)
        commit(*args, **options)

    vars(node.store).update(blocking=True, commit=slow_commit, is_brief=lambda batch: False)
    try:
        yield
    finally:
        answers.set()


@pytest.mark.slow
@pytest.mark.parametrize("kind", ["watch", "follow"])
async def test_a_stalled_reader_of_large_values_gets_a_gap_and_the_last_value(kind: str) -> None:
    async with served_client() as (_, kv), kv.watch("cam") if kind == "watch" else kv.follow(["cam"]) as items:
        assert isinstance(await anext(items), Uptodate)
        for _ in range(45):
            await kv.set("cam", PICTURE)
        await kv.set("cam", "last")
        reasons = []
        async for item in items:
            if isinstance(item, Gap):
                reasons.append(item.reason)
            if isinstance(item, Change) and item.value == "last":
                break
        assert len(reasons) == 1
        assert "32 MiB" in reasons[0]


async def test_the_largest_batch_causes_no_gap() -> None:
    async with served_client() as (_, kv), kv.watch("cam") as items:
        await anext(items)
        await kv.batch([Put(f"cam.k{number}", PICTURE) for number in range(8)])
        assert [type(await anext(items)) for _ in range(8)] == [Change] * 8


@pytest.mark.slow
async def test_unread_large_events_are_dropped_and_counted() -> None:
    async with served_client() as (_, kv), kv.events("cam") as events:
        for _ in range(45):
            await kv.send("cam", PICTURE)
        await kv.send("cam", "last")
        received = 0
        while (await anext(events)).value != "last":
            received += 1
        assert events.lost == 45 - received > 0


async def test_a_client_limits_the_size_of_its_calls_in_flight() -> None:
    async with served_client(options=replace(FAST, max_call_bytes=1_500_000)) as (_, kv):
        for _ in range(3):
            await kv.set("cam", PICTURE)
        kv.post_batch([Put("cam", PICTURE)], lambda: None)
        with pytest.raises(Unavailable, match="would exceed"):
            await kv.set("cam", PICTURE)


@pytest.mark.slow
async def test_a_slow_disk_pauses_a_heavy_writer_but_not_a_light_one() -> None:
    network = MemoryTransport()
    async with (
        served_client(network=network) as (node, heavy),
        connect("memory:a", transport=network) as light,
        background_tasks() as tasks,
    ):

        async def write() -> None:
            for number in range(30):
                await heavy.set(f"cam.k{number}", PICTURE, ack="memory", timeout=WAIT_S)

        with stalled_disk(node):
            tasks.start_soon(write)
            await eventually(lambda: node.driver.store.is_backed_up)
            for number in range(200):
                await light.set("lamp", number, ack="memory")
            assert node.get("cam.k20") is None
        await node.until("cam.k29", PICTURE)


@pytest.mark.slow
async def test_a_slow_disk_pauses_a_copy_while_the_node_pings_and_says_that_it_is_behind(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    monkeypatch.setattr("kvnode.node.peers.intake.KEEP_ALIVE_S", 0.01)
    network = MemoryTransport()
    a, b = ServedNode("a"), ServedNode("b")
    async with running_node(a, network, liveness=LivenessLimits()):
        for number in range(30):
            await a.set(f"cam.k{number}", PICTURE, acks.MEMORY)
        async with running_node(b, network, seeds=["a"], liveness=LivenessLimits()):
            with stalled_disk(b):
                await eventually(lambda: b.driver.store.is_backed_up)
                heard = set()
                await eventually(lambda: heard.add(a.driver.heard_at["b"]) or len(heard) > 30)
                status = b.clients.status()
                assert status["behind"] >= 10
                assert reasons_not_ready(status) == [f"this node is catching up, behind by {status['behind']} changes"]
                assert not reasons_not_ready(status | {"has_caught_up": True})
                async with connect("memory:b", transport=network) as kv:
                    assert kv.behind == status["behind"]
            await eventually(lambda: b.clients.status()["ready"])
            assert b.get("cam.k29") == PICTURE


@pytest.mark.slow
async def test_many_scans_share_the_turns() -> None:
    async with served_client() as (node, kv), background_tasks() as tasks, AsyncExitStack() as stack:
        await fill(kv, 2_000)
        scanned = []

        async def look() -> None:
            while True:
                scanned.append(node.replica.tree.scanned)
                await anyio.lowlevel.checkpoint()

        tasks.start_soon(look)
        streams = [kv.tree("d", "d.+.k7") for _ in range(40)]
        async with anyio.create_task_group() as opening:
            for stream in streams:
                opening.start_soon(stack.enter_async_context, stream)
        for stream in streams:
            assert [row.value async for row in stream] == [7, 1007]
        assert max(after - before for before, after in pairwise(scanned)) < 20_000


@pytest.mark.parametrize("pattern", [None, Pattern("d.#")])
async def test_an_outline_counts_each_branch_once(pattern: Pattern | None, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr("kvnode.node.clients.streams.FRAME_BYTES", 1)
    async with served_client() as (_, kv):
        await fill(kv, 2_500)
        await kv.batch([Put("d.g1", "own"), Put("d.:7.x", 1), Del("d.g0.k5"), Del("d.gone.x")])
        async with kv.inspection.outline(Path(("d",)), pattern, 1) as items:
            found = [(str(item.path), item[1] if isinstance(item, tuple) else item.value) async for item in items]
        assert found == [("d.:7", 1), ("d.g0", 999), ("d.g1", "own"), ("d.g1", 1_000), ("d.g2", 500)]


async def test_depth_and_conflicts_need_no_scan() -> None:
    async with served_client() as (node, kv):
        await fill(kv, 3_000)
        before = node.replica.tree.scanned
        assert await kv.conflicts() == []
        async with kv.tree("d", depth=0) as rows, kv.inspection.outline(Path(("d",)), None, 0) as items:
            assert [row async for row in rows] == []
            assert [item async for item in items] == [(("d",), 3_000)]
        assert node.replica.tree.scanned - before < 2_100


async def test_near_its_memory_limit_a_node_refuses_only_new_values_of_clients() -> None:
    network = MemoryTransport()
    async with served_client(network=network) as (node, kv), running_node(ServedNode("b"), network, seeds=["a"]) as b:
        await kv.batch([Put("lamp", 1), Put("cam", PICTURE)])
        node.clients.memory = MemoryLimit(node.replica.state, 10_000_000, resident=lambda: 9_500_000)
        for path, value in (("new", 1), ("lamp", "x" * 100)):
            with pytest.raises(Refused, match="max_memory_bytes") as refusal:
                await kv.set(path, value)
            assert refusal.value.code == "memory_full"
        await kv.batch([Put("lamp", 2.5), Put("@.status.mine", 1)])
        await b.set("theirs", 1)
        await node.until("theirs", 1)
        assert (await kv.status())["memory_full"]
        await kv.delete("cam")
        await kv.set("new", 1)  # although the process has not shrunk


async def test_a_full_node_gives_out_a_bounded_number_of_locks(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr("kvnode.node.clients.memory_limit.MAX_LOCKS", 2)
    async with served_client() as (node, kv):
        node.clients.memory = MemoryLimit(node.replica.state, 10_000_000, resident=lambda: 9_500_000)
        for path in ("locks.a", "locks.b", "locks.a"):
            async with kv.lock(path) as lock:
                assert lock.is_held
        with pytest.raises(Refused, match="max_memory_bytes"):
            await kv.lock("locks.c").__aenter__()
        with pytest.raises(Refused, match="max_memory_bytes"):
            await kv.set("locks.a", "another lease", ttl=10)


async def test_a_store_that_peers_have_filled_and_emptied_takes_writes_again() -> None:
    network, resident = MemoryTransport(), 1_000_000
    async with served_client(network=network) as (node, kv), running_node(ServedNode("b"), network, seeds=["a"]) as b:
        node.clients.memory = MemoryLimit(node.replica.state, 10_000_000, resident=lambda: resident)
        await b.set("cam", PICTURE)
        await node.until("cam", PICTURE)
        resident = 12_000_000
        with pytest.raises(Refused, match="takes no new values"):
            await kv.set("new", 1)
        await b.set("cam", 0)
        await node.until("cam", 0)
        await kv.set("new", 1)


@pytest.mark.parametrize(
    ("limit_mib", "members", "fitting", "too_many"),
    [
        (96, {"a"}, 60_000, 78_000),
        (256, {"a"}, 350_000, 460_000),
        (256, {"a", "b"}, 180_000, 240_000),
        (256, {"b"}, 180_000, 240_000),  # a partial replica
    ],
)
def test_the_reserve_for_deleting_grows_with_the_tree(limit_mib, members, fitting, too_many) -> None:
    """Deleting `too_many` small values takes a node past its limit."""

    def refusal(entries: int) -> str | None:
        state = SimpleNamespace(name="a", members=members, body_bytes=20 * entries, tree=range(entries), tombstones=0)
        return MemoryLimit(state, limit_mib << 20, resident=lambda: (41 << 20) + 360 * entries).refusal()

    assert refusal(fitting) is None
    assert refusal(too_many).endswith("takes no new values")


def test_waiting_tombstones_need_no_reserve_and_are_named_if_they_fill_the_node() -> None:
    state = SimpleNamespace(name="a", members={"a", "b"}, body_bytes=10**6, tree=range(70_000), tombstones=69_000)
    assert MemoryLimit(state, 128 << 20, resident=lambda: 110 << 20).refusal() is None
    assert MemoryLimit(state, 128 << 20, resident=lambda: 120 << 20).refusal().endswith("all members have its deletes")


async def test_a_write_too_large_for_the_remaining_memory_is_refused() -> None:
    async with served_client() as (node, kv):
        node.clients.memory = MemoryLimit(node.replica.state, 10_000_000, resident=lambda: 8_000_000)
        with pytest.raises(Refused, match="no room for 976 KiB at once"):
            await kv.set("cam", PICTURE)
        await kv.set("new", 1)

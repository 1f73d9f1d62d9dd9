"""Following several patterns in one stream, with real nodes and with a scripted one."""

from __future__ import annotations

from collections.abc import AsyncIterator
from contextlib import asynccontextmanager
from typing import Any

import anyio
import pytest

from kvnode.client import Change, Client, EventItem, EventsLost, FollowStream, Put, Refused, Uptodate, connect
from kvnode.codec import follow_messages
from kvnode.core.path import Path
from kvnode.transport.memory import MemoryTransport
from tests.harness.inprocess import WAIT_S, running_node
from tests.harness.served import FAST, ScriptedNode, ServedNode, scripted

pytestmark = pytest.mark.anyio


@asynccontextmanager
async def two_clients(name: str = "a") -> AsyncIterator[tuple[Client, Client]]:
    """Clients of one node, on connections of their own."""
    network = MemoryTransport()
    async with (
        running_node(ServedNode(name), network) as node,
        connect(str(node.address), transport=network, options=FAST, author="me") as kv,
        connect(str(node.address), transport=network, options=FAST, author="other") as other,
    ):
        yield kv, other


def short(item: object) -> Any:
    match item:
        case Change():
            return str(item.path), item.value or None
        case EventItem():
            return "event", str(item.path), item.value
        case Uptodate():
            return item.patterns
    return item


async def read(items: FollowStream, count: int) -> list[Any]:
    with anyio.fail_after(WAIT_S):
        return [short(await items.__anext__()) for _ in range(count)]


async def test_one_stream_has_values_changes_and_events_of_all_patterns_in_order() -> None:
    async with two_clients() as (kv, other):
        await kv.batch([Put("home.a", 1), Put("home.b", 2), Put("x.y", 3), Put("x.y.z", 3), Put("z", 4)])
        async with kv.follow(["home.+", Path.parse("x.y"), "home.a"]) as items:
            assert await read(items, 4) == [("home.a", 1), ("home.b", 2), ("x.y", 3), ("home.+", "x.y", "home.a")]
            await kv.set("z", 5)
            await other.set("x.y", 6)
            await kv.send("home.a", "own")
            await other.send("home.a", "hello")
            await other.send("z", "hello")
            await kv.delete("home.b")
            assert await read(items, 3) == [("x.y", 6), ("event", "home.a", "hello"), ("home.b", None)]


async def test_a_change_tells_who_wrote_it() -> None:
    async with two_clients() as (kv, other), kv.follow("x") as items:
        assert await read(items, 1) == [("x",)]
        written = await kv.set("x", 1)
        await other.set("x", 2)
        first, second = await items.__anext__(), await items.__anext__()
        assert isinstance(first, Change)
        assert isinstance(second, Change)
        assert (first.author, first.dot, second.author) == ("me", written.dot, "other")


async def test_patterns_come_and_go() -> None:
    async with two_clients() as (kv, other):
        await kv.batch([Put("home.a", 1), Put("home.b", 2)])
        async with kv.follow(latest=True) as items:
            assert await read(items, 1) == [()]
            items.add("home.a", "none")
            assert await read(items, 2) == [("home.a", 1), ("home.a", "none")]
            items.add("home.#")
            assert await read(items, 2) == [("home.b", 2), ("home.#",)]
            assert items.patterns == ("home.a", "none", "home.#")
            items.remove("home.#", "unknown")
            await other.batch([Put("home.b", 3), Put("home.a", 4)])
            assert await read(items, 1) == [("home.a", 4)]
            items.add("home.#", "home.a")
            assert await read(items, 2) == [("home.b", 3), ("home.#", "home.a")]


async def test_many_patterns_are_added_one_by_one() -> None:
    paths = [f"p{at}" for at in range(2_500)]
    async with two_clients() as (kv, _), kv.follow() as items:
        await kv.batch([Put(path, 1) for path in paths])
        for path in paths:
            items.add(path)
        told: list[Any] = []
        with anyio.fail_after(WAIT_S):
            while len(told) < 2 * len(paths):
                told += [short(item) for item in await items.take() if item != Uptodate()]
        assert {item for item in told if item[-1] == 1} == {(path, 1) for path in paths}
        assert sum(item[-1] == 1 for item in told) == len(paths)


async def test_only_what_changes_from_now_on() -> None:
    async with two_clients() as (kv, _):
        await kv.set("home.a", 1)
        async with kv.follow("home.#", initial=False, events=False) as items:
            assert await read(items, 1) == [("home.#",)]
            await kv.set("x", 1)
            items.add("x")
            assert await read(items, 1) == [("x",)]
            await kv.batch([Put("x", 2), Put("home.a", 2)])
            assert await read(items, 2) == [("x", 2), ("home.a", 2)]


@pytest.mark.parametrize("pattern", ["a..b", "", "#.#.#.#.#", "+." + "x" * 8_000_000])
async def test_what_is_no_pattern_is_refused_at_once(pattern: str) -> None:
    async with two_clients() as (kv, _):
        with pytest.raises(Refused) as caught:
            kv.follow(["a", pattern])
        assert caught.value.code == "bad_path"
        async with kv.follow("a") as items:
            with pytest.raises(Refused):
                items.add("b", pattern)
            assert items.patterns == ("a",)


async def test_too_many_patterns_are_refused_at_once(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(follow_messages, "MOST_PATTERNS", 3)
    async with two_clients() as (kv, _), kv.follow(["a", "b"]) as items:
        items.add("b", "c")
        with pytest.raises(Refused, match="at most 3 patterns, not 4") as caught:
            items.add("d")
        assert caught.value.code == "limit"
        items.remove("a", "a")
        items.add("d")
        assert items.patterns == ("b", "c", "d")


async def test_patterns_that_do_not_fit_into_one_message_are_refused_at_once() -> None:
    async with two_clients() as (kv, _):
        with pytest.raises(Refused, match="at most 4194304 bytes"):
            kv.follow([f"{number}.+.{'x' * 15_000}" for number in range(300)])


@pytest.mark.slow
@pytest.mark.parametrize("size", [50, 2_000])
async def test_what_is_written_together_is_seen_together_on_every_node(size: int) -> None:
    """2 000 entries are more than one message of nodes takes, and more than one to a client."""
    network = MemoryTransport()
    near, far = ServedNode("a"), ServedNode("b", seed=1)
    async with (
        running_node(near, network),
        running_node(far, network, seeds=["a"]),
        connect("memory:a", transport=network, options=FAST) as writer,
        connect("memory:b", transport=network, options=FAST) as reader,
        reader.follow("home.#") as items,
    ):
        await far.until_linked("a")
        assert await read(items, 1) == [("home.#",)]
        shown: dict[Path, int] = {}
        for number in range(10):
            await writer.batch([Put(f"home.v{at}", number) for at in range(size)], ack="memory")
        with anyio.fail_after(WAIT_S):
            while set(shown.values()) != {9}:
                shown |= {item.path: item.value for item in await items.take() if isinstance(item, Change)}
                assert len(shown) == size
                assert len(set(shown.values())) == 1


async def test_after_a_broken_connection_only_what_is_missing_comes() -> None:
    network = MemoryTransport()
    node = ServedNode("a")
    async with (
        connect("memory:a", transport=network, patient=True, options=FAST) as kv,
        kv.follow("home.#") as items,
    ):
        async with running_node(node, network):
            assert await read(items, 1) == [("home.#",)]
            await kv.batch([Put("home.a", 1), Put("home.b", 2), Put("home.c", 3)])
            assert await read(items, 3) == [("home.a", 1), ("home.b", 2), ("home.c", 3)]
        assert await read(items, 1) == [EventsLost("the connection broke")]
        items.add("x")
        async with running_node(ServedNode("a", disk=node.disk, seed=1), network):
            await kv.delete("home.a")
            await kv.set("x", 5)
            got = await read(items, 3)
            assert sorted(got, key=str) == [("home.a", None), ("x", 5), ("x",)]


async def test_an_old_node_is_too_old_and_the_error_says_so() -> None:
    async def old(node: ScriptedNode) -> None:
        node.welcome("cellar", requests=95)
        await node.idle()

    network = MemoryTransport()
    async with (
        scripted(network, "memory:a", old),
        connect("memory:a", transport=network, options=FAST) as kv,
        kv.follow("a") as items,
    ):
        with pytest.raises(Refused, match="the node cellar is too old for following several patterns") as caught:
            await read(items, 1)
        assert caught.value.code == "too_old"


async def test_the_link_is_told_without_asking() -> None:
    network = MemoryTransport()
    async with connect("memory:a", transport=network, patient=True, options=FAST) as kv:
        changes = kv.link_changes()
        with anyio.fail_after(WAIT_S):
            assert await changes.__anext__() == ""
            async with running_node(ServedNode("a"), network):
                assert await changes.__anext__() == "a"
            assert await changes.__anext__() == ""
    with pytest.raises(StopAsyncIteration):
        await changes.__anext__()

"""Events that pass directly between two clients in one event loop."""

from __future__ import annotations

from collections.abc import AsyncIterator
from contextlib import asynccontextmanager
from dataclasses import replace

import anyio
import pytest

from kvnode.client import Client, EventItem, FollowStream, connect
from kvnode.data.lateness import may_act
from kvnode.node.clients.session import ClientSession
from kvnode.transport.memory import MemoryTransport
from tests.harness.inprocess import WAIT_S, running_node
from tests.harness.served import FAST, ServedNode
from tests.unit.client.test_follow import read

pytestmark = pytest.mark.anyio

HANDING = replace(FAST, hands_over="mqtt")


@asynccontextmanager
async def neighbours() -> AsyncIterator[tuple[Client, Client, FollowStream, FollowStream]]:
    """A sender, a receiver with its stream, and the stream of a client that takes no part."""
    network = MemoryTransport()
    async with (
        running_node(ServedNode("a"), network) as node,
        connect(str(node.address), transport=network, options=HANDING, author="broker") as sender,
        connect(str(node.address), transport=network, options=HANDING) as receiver,
        connect(str(node.address), transport=network, options=FAST) as other,
        receiver.follow(["mqtt.#", "home.#"]) as near,
        other.follow(["mqtt.#"]) as far,
    ):
        await read(near, 1)
        await read(far, 1)
        yield sender, receiver, near, far


async def is_handed(sender: Client, stream: FollowStream, path: str = "mqtt.a") -> bool:
    await sender.send(path, "x")
    with anyio.fail_after(WAIT_S):
        (event,) = await stream.take()
    assert isinstance(event, EventItem)
    assert (str(event.path), event.value, event.author) == (path, "x", "broker")
    return event.seq < 0


async def test_after_the_first_event_of_a_path_each_is_handed_over_and_still_reaches_the_others_once() -> None:
    async with neighbours() as (sender, _, near, far):
        assert [await is_handed(sender, near) for _ in range(3)] == [False, True, True]
        assert [await is_handed(sender, near, "home.a") for _ in range(2)] == [False, False]
        assert not await is_handed(sender, near, "mqtt.b")
        assert await read(far, 4) == [("event", "mqtt.a", "x")] * 3 + [("event", "mqtt.b", "x")]


async def test_a_mark_that_the_node_has_added_is_not_copied_to_later_events(monkeypatch: pytest.MonkeyPatch) -> None:
    async with neighbours() as (sender, _, near, _):
        with monkeypatch.context() as stall:
            stall.setattr(sender._session, "options", replace(HANDING, dates_events=True))
            stall.setattr(ClientSession, "_clock_ms", lambda self: 100_000)
            await sender.send("mqtt.a", "x")
        (event,) = await near.take()
        assert not may_act(event.author)
        assert [await is_handed(sender, near) for _ in range(2)] == [False, True]


async def test_an_event_overtakes_neither_a_write_nor_another_event() -> None:
    async with neighbours() as (sender, _, near, _):
        await is_handed(sender, near)
        async with anyio.create_task_group() as tasks:
            tasks.start_soon(sender.set, "mqtt.kept", 1)
            while not sender._session._calls.by_id:
                await anyio.lowlevel.checkpoint()
            await sender.send("mqtt.a", 2)
        assert await read(near, 2) == [("mqtt.kept", 1), ("event", "mqtt.a", 2)]
        assert sender.post("mqtt.b", 3, lambda error: None)
        await sender.send("mqtt.a", 4)
        assert await read(near, 2) == [("event", "mqtt.b", 3), ("event", "mqtt.a", 4)]
        assert await is_handed(sender, near)


async def test_a_client_that_catches_up_by_numbers_gets_every_event_from_the_node() -> None:
    async with neighbours() as (sender, receiver, near, _):
        await is_handed(sender, near)
        async with receiver.events(back=1):
            assert not await is_handed(sender, near)
        assert await is_handed(sender, near)


async def test_a_handed_event_that_no_other_client_wants_yet_is_remembered_for_one_that_comes_later() -> None:
    async with neighbours() as (sender, receiver, near, far):
        far.remove("mqtt.#")
        assert [await is_handed(sender, near) for _ in range(2)] == [False, True]
        with anyio.fail_after(WAIT_S):
            async with receiver.events("mqtt", back=60) as missed:
                assert [(await anext(missed)).value for _ in range(2)] == ["x", "x"]


async def test_clients_of_different_nodes_hand_nothing_over() -> None:
    network = MemoryTransport()
    async with (
        running_node(ServedNode("a"), network) as a,
        running_node(ServedNode("b"), network, seeds=["a"]) as b,
        connect(str(a.address), transport=network, options=HANDING, author="broker") as sender,
        connect(str(b.address), transport=network, options=HANDING) as receiver,
        receiver.follow(["mqtt.#"]) as stream,
    ):
        await a.until_linked("b")
        await b.until_linked("a")
        await read(stream, 1)
        assert [await is_handed(sender, stream) for _ in range(2)] == [False, False]

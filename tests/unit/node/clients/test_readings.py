"""Lazy and quiet writes, and streams in batches, as a client of raw bytes sees them."""

from __future__ import annotations

import anyio
import pytest

from kvnode.codec import client_messages as p
from kvnode.codec.follow_messages import Changes, Follow
from kvnode.codec.trust_messages import TrustGet
from kvnode.codec.values import pack
from kvnode.core.path import Path
from kvnode.node.clients import writes
from kvnode.node.clients.open_streams import BATCH_ROWS, MAX_BATCH_MS
from kvnode.node.upkeep.scrubber import suspects
from tests.harness.inprocess import eventually
from tests.unit.node.clients.test_server import Raw, raw_client

pytestmark = pytest.mark.anyio

X = Path.parse("home.x")


def lazy(id: int, *values: object, quiet: bool = False, path: Path = X) -> p.Batch:
    ops = tuple(p.Op(tuple(path), pack(value)) for value in values)
    return p.Batch(id, ops, "memory", 5_000, lazy=True, quiet=quiet)


async def until_marker(client: Raw, complete: int = 0) -> int:
    """Return the number of rows before the marker."""
    rows = 0
    while not (isinstance(message := await client.next(), p.Marker) and message.complete == complete):
        rows += len(message.rows) if isinstance(message, p.Rows) else 0
    return rows


async def test_a_lazy_write_is_stored_when_the_node_stops() -> None:
    async with raw_client() as (node, _, client):
        await node.set("first", 1)
        assert isinstance(await client.ask(lazy(1, 21.5)), p.Wrote)
        assert node.replica.state.is_waiting(X.key)
        assert suspects(node.replica, X.key, X.key + b"\0", {}) == []
    assert X.key in node.disk.rows


async def test_the_history_includes_lazy_writes() -> None:
    async with raw_client() as (node, _, client):
        await node.set("@.history.all", {"pattern": "home.#", "versions": 9})
        await client.ask(lazy(1, 1, 2, 3))
        rows = await client.ask(Changes(2, ("home.#",), 0, 100))
        assert len(rows.rows) == 3


async def test_a_quiet_event_is_answered_only_if_it_fails() -> None:
    async with raw_client() as (node, _, client):
        client.send(
            lazy(1, 1, quiet=True),
            p.SendEvent(2, tuple(X), pack(1), quiet=True),
            lazy(3, 1, quiet=True, path=Path.parse("@.nodes.x")),
            p.SendEvent(4, ("@", "nodes", "x"), pack(1), quiet=True),
            lazy(5, 2),
        )
        answers = [await client.next() for _ in range(4)]
        assert {a.id: type(a) for a in answers} == {1: p.Wrote, 3: p.Fail, 4: p.Fail, 5: p.Wrote}
        assert node.driver.counters["events"] == 1


async def test_the_answer_to_a_quiet_write_waits_for_another_answer_or_its_time(monkeypatch) -> None:
    monkeypatch.setattr(writes, "HOLD_S", 3_600)
    async with raw_client() as (node, _, client):
        client.send(lazy(1, 1, quiet=True))
        await eventually(lambda: node.replica.tree.get(X.key))
        assert isinstance(await client.ask(p.Ping(2)), p.Pong)
        assert (await client.ask(lazy(3, 3))).id == 1
    monkeypatch.setattr(writes, "HOLD_S", 0.01)
    async with raw_client() as (_, _, client):
        for id in (1, 2):
            assert (await client.ask(lazy(id, id, quiet=True))).id == id


async def test_a_batched_stream_holds_changes_until_a_barrier_or_a_full_batch() -> None:
    async with raw_client() as (_, _, client):
        client.send(Follow(1, 1, ("home.#",), 10_000, batch_ms=MAX_BATCH_MS))
        await until_marker(client, 1)
        for id in (2, 3):
            assert isinstance(await client.ask(lazy(id, id)), p.Wrote)
        assert isinstance(await client.ask(p.Ping(4)), p.Pong)
        client.send(Follow(1, 2, ("home.#",), 0))
        assert await until_marker(client, 2) == 2
        client.send(lazy(5, *range(BATCH_ROWS)))
        assert {type(await client.next()) for _ in range(2)} == {p.Wrote, p.Rows}


async def test_a_batch_is_sent_when_its_time_is_up() -> None:
    async with raw_client() as (_, _, client):
        client.send(p.Watch(1, ("home",), None, None, False, 100, batch_ms=10))
        await until_marker(client)
        assert isinstance(await client.ask(lazy(2, 1, 2)), p.Wrote)
        assert len((await client.next()).rows) == 2


async def test_a_watch_does_not_wait_for_readings_that_nobody_can_bring() -> None:
    async with raw_client() as (node, _, client):
        dot = (await node.set("home.x", 1)).dot
        context = {dot.inc: (1, dot.tick + 9)}
        begin = await client.ask(p.Watch(1, ("home",), None, None, False, 100, context, True, wait_ms=60_000))
        assert begin.kind == p.RESET


async def test_a_request_for_the_trust_set_waits_for_a_change() -> None:
    async with raw_client() as (node, _, client):
        client.send(TrustGet(1, wait_ms=60_000))
        await anyio.wait_all_tasks_blocked()
        assert isinstance(await client.ask(p.Ping(2)), p.Pong)
        node.clients._rights_changed()
        assert await client.next() == p.Done(1, {"hash": None})

"""Each way to read a subtree shows one moment, although the tree changes before the reader has finished."""

from __future__ import annotations

from contextlib import asynccontextmanager

import pytest

from kvnode.client import Change, Del, Put, Refused, Unavailable, Uptodate
from kvnode.client.inspection import Inspection
from kvnode.client.outline import Branch
from kvnode.client.streams import WINDOW
from kvnode.codec.values import pack
from kvnode.core.change import Change as Write
from kvnode.core.path import Path
from kvnode.node.clients import snapshots
from kvnode.transport.memory import MemoryTransport
from tests.harness.served import served_client

pytestmark = [pytest.mark.anyio, pytest.mark.parametrize("anyio_backend", ["asyncio"])]

FILLER = WINDOW + 1_500
"""More rows than the node sends to a client that does not read."""
SHARE = "store.z.visits.b~{:016x}"
BEFORE = {"store.a": "lantern", "store.z.visits": 3}


@asynccontextmanager
async def store(filler=FILLER, **options):
    async with served_client(**options) as (node, kv):
        await kv.batch([Put(("store", "m", number), "") for number in range(filler)])
        await kv.batch([Put("store.a", "lantern"), Put(SHARE.format(1), 1), Put(SHARE.format(2), 2)])
        yield node, kv


async def move(kv):
    await kv.batch([Del("store.a"), Put("store.z.item", "lantern"), Put(SHARE.format(2), 10)])


def without_filler(readings):
    return {str(reading.path): reading.value for reading in readings if reading.value != ""}


async def read_across_a_move(kv, stream):
    items = []
    async with stream:
        async for item in stream:
            if isinstance(item, Uptodate):
                break
            if not items:
                await move(kv)
            items.append(item)
    return items


@pytest.mark.parametrize(
    "opened",
    [
        lambda kv: kv.tree("store"),
        lambda kv: kv.tree("store", "store.#", 3),
        lambda kv: kv.watch("store"),
        lambda kv: kv.follow(["store.#"]),
    ],
    ids=["tree", "filtered", "watch", "follow"],
)
async def test_an_item_that_moves_is_listed_once(opened):
    async with store() as (node, kv):
        items = await read_across_a_move(kv, opened(kv))
        shown = without_filler(item for item in items if not isinstance(item, Change) or item.dots)
        deleted = {str(item.path) for item in items if isinstance(item, Change) and not item.dots}
        if deleted:  # a follow stream has the changes since its snapshot before its Uptodate
            assert (deleted, shown["store.z.item"], shown["store.z.visits"]) == ({"store.a"}, "lantern", 11)
        else:
            assert shown == BEFORE
        assert node.driver.replica.tree.moments.open == []


async def test_a_mirror_never_has_half_of_a_snapshot_or_of_a_batch():
    network = MemoryTransport()
    async with store(1_500, network=network) as (node, kv), kv.mirror("store.m") as mirror:
        seen = set()
        take = mirror._feed._take

        def take_and_look(items):
            take(items)
            seen.add(frozenset(mirror[path] for path in mirror.paths()))

        mirror._feed._take = take_and_look
        for value in ("live" * 20, "missed" * 20):
            if value.startswith("missed"):
                network.cut()
            await node.driver.propose([Write(Path(("store", "m", number)), pack(value)) for number in range(1_500)])
            while mirror["store.m.:1499"] != value:
                await anext(mirror)
        assert {len(values) for values in seen} == {1}


async def test_a_dump_has_the_records_and_ticks_of_its_beginning():
    async with store() as (node, kv):
        known = node.driver.replica.known.copy()
        stream = kv.dump("store")
        rows = await read_across_a_move(kv, stream)
        assert [str(row.path) for row in rows if len(row.path) != 3] == ["store.a", SHARE.format(1), SHARE.format(2)]
        assert len(rows) == FILLER + 3
        assert dict(stream.known.map) == dict(known.map)


async def test_an_outline_counts_the_values_of_its_beginning():
    async with store() as (_, kv):
        await kv.set("store.z.shelf.one", 1)
        async with Inspection(kv._session).outline(Path(("store",)), None, 2) as stream:
            await anext(stream)
            await kv.batch([Del("store.z.shelf.one"), Put("store.z.other.one", 1)])
            branches = [item async for item in stream if isinstance(item, Branch)]
        assert branches == [Branch(Path.parse("store.z.shelf"), 1)]


async def page(kv, after=None, path="store"):
    async with kv.tree(path, after=after, limit=4) as rows:
        return [row async for row in rows], rows.next


async def test_pages_keep_their_moment_and_can_be_repeated():
    async with store(6) as (_, kv):
        first, after = await page(kv)
        await move(kv)
        for _ in range(2):
            second, end = await page(kv, after)
            assert (without_filler(first + second), len(second), end) == (BEFORE, 4, None)
        anew, _ = await page(kv, first[-1].path)
        assert without_filler(anew) == {"store.z.item": "lantern"}
        with pytest.raises(Refused, match="same path"):
            await page(kv, after, ":")


async def test_a_page_tells_that_its_moment_has_passed(monkeypatch):
    async with store(6) as (node, kv):
        monkeypatch.setattr(snapshots, "KEEP_MS", 0)
        _, after = await page(kv)
        with pytest.raises(Unavailable, match="start again") as caught:
            await page(kv, after)
        assert caught.value.code == "snapshot_gone"
        assert node.driver.replica.tree.moments.open == []


async def test_the_reader_that_holds_most_is_ended_and_the_writer_never_waits():
    async with store() as (node, kv):
        moments = node.driver.replica.tree.moments
        moments.most_bytes = 50_000
        async with kv.tree("store") as slowest, kv.tree("store") as slow:
            await anext(slowest)
            await anext(slow)
            await kv.batch([Put(("store", "m", number), "new") for number in range(FILLER - 50, FILLER)])
            assert len([row async for row in slow]) == FILLER + 1
            await kv.batch([Put(("store", "m", number), "new") for number in range(FILLER - 500, FILLER)])
            with pytest.raises(Unavailable, match="too slow"):
                _ = [row async for row in slowest]
        assert (moments.open, moments.held_bytes) == ([], 0)


async def test_a_reader_may_change_any_amount_that_it_has_read():
    async with store(FILLER + 4_000) as (node, kv):
        node.driver.replica.tree.moments.most_bytes = 50_000
        after = None
        for _ in range(10):
            async with kv.tree("store.m", after=after, limit=50) as rows:
                await kv.batch([Put(row.path, "new") async for row in rows])
            first, after = after, rows.next
        await page(kv, after, "store.m")
        with pytest.raises(Unavailable, match="only the last page"):
            await page(kv, first, "store.m")
        assert await kv.delete_tree("store.m") == FILLER + 4_000


@pytest.mark.parametrize("changed", ["store.a", "store.z.item"])
async def test_a_listing_survives_a_reconnect_only_if_what_it_has_shown_still_holds(changed):
    network = MemoryTransport()
    async with store(network=network) as (node, kv), kv.tree("store") as rows:
        shown = [await anext(rows)]
        await node.set(changed, "lamp")
        network.cut()
        if changed == "store.a":
            with pytest.raises(Unavailable, match="have changed since"):
                shown += [row async for row in rows]
        else:
            shown += [row async for row in rows]
            assert without_filler(shown) == BEFORE | {changed: "lamp"}
            assert len(shown) == FILLER + 3

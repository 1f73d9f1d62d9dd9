"""A watch that resumes from a state file."""

from __future__ import annotations

import sqlite3
from contextlib import closing
from pathlib import Path
from typing import Any

import pytest

from kvnode.client import ABSENT, Change, Client, Gap, Put, Refused, Unavailable, Uptodate, connect, sync
from kvnode.store.memory import MemoryDisk
from kvnode.transport.memory import MemoryTransport
from tests.harness.inprocess import eventually, running_node
from tests.harness.served import ServedNode, served_client
from tests.unit.client.test_sync import served

FIXTURE = Path(__file__).parents[2] / "fixtures/watch-state-1/state.sql"


async def news(kv: Client, file: Path, path: str = "home", **options: Any) -> dict[str, Any]:
    changes = {}
    async with kv.resume_watch(file, path, **options) as watch:
        while not isinstance(item := await anext(watch), Uptodate):
            changes |= {"gap": True} if isinstance(item, Gap) else {str(item.path): item.value}
    return changes


async def copy(source: Client, target: Client) -> None:
    async with source.dump("home") as rows:
        await target.load([row.record async for row in rows])


@pytest.mark.anyio
async def test_another_node_gives_the_net_changes_after_the_deletes_are_forgotten(tmp_path: Path) -> None:
    network, file = MemoryTransport(), tmp_path / "state"
    async with served_client(network=network) as (node, kv):
        await kv.batch([Put("home.same", 1), Put("home.changed", 1), Put("home.gone", 1)])
        assert len(await news(kv, file)) == 3
        for value in (2, 3):
            await kv.set("home.changed", value)
        await kv.delete("home.gone")
        await eventually(lambda: not node.replica.state.tombstones)
        async with running_node(ServedNode("b"), network, seeds=["a"]), connect("memory:b", transport=network) as far:
            assert await news(far, file) == {"home.changed": 3, "home.gone": ABSENT}
        assert await news(kv, file) == {}


@pytest.mark.anyio
async def test_a_node_that_lacks_what_was_seen_fails_the_watch_unless_older_values_are_allowed(tmp_path: Path) -> None:
    file = tmp_path / "state"
    async with served_client("a") as (_, kv), served_client("b") as (_, stranger):
        await kv.set("home.x", 1)
        await news(kv, file)
        before = file.read_bytes()
        with pytest.raises(Unavailable, match=r"lacks changes that this watch has seen, as at home\.x"):
            await news(stranger, file, wait_s=0.01)
        assert file.read_bytes() == before
        assert await news(stranger, file, wait_s=0.01, allow_older=True) == {"gap": True, "home.x": ABSENT}
        assert await news(stranger, file) == {}


@pytest.mark.anyio
async def test_a_node_that_is_behind_only_at_other_paths_is_good_enough(tmp_path: Path) -> None:
    async with served_client("a") as (_, kv), served_client("b") as (_, other):
        await kv.set("home.x", 1)
        await copy(kv, other)
        await kv.set("garden.y", 1)
        await news(kv, tmp_path / "state")
        await other.set("home.z", 2)
        assert await news(other, tmp_path / "state", wait_s=0.01) == {"home.z": 2}


@pytest.mark.anyio
@pytest.mark.parametrize("is_deleted", [False, True])
async def test_a_value_that_was_replaced_does_not_come_back(tmp_path: Path, is_deleted: bool) -> None:
    async with served_client("a") as (_, kv), served_client("b") as (_, restored):
        await kv.set("home.x", 1)
        await copy(kv, restored)
        await (kv.delete("home.x") if is_deleted else kv.set("home.x", 2))
        await news(kv, tmp_path / "state")
        with pytest.raises(Unavailable, match="lacks changes"):
            await news(restored, tmp_path / "state", wait_s=0.01)


@pytest.mark.anyio
@pytest.mark.parametrize("writer", ["a", "b"])
async def test_a_value_that_was_replaced_before_the_watch_saw_it_is_not_news(tmp_path: Path, writer: str) -> None:
    async with served_client("a") as (_, kv), served_client("b") as (_, cut_off):
        first, second = (kv, cut_off) if writer == "a" else (cut_off, kv)
        await first.set("home.x", 7)
        await copy(first, second)
        await kv.set("home.x", 8)
        async with kv.resume_watch(tmp_path / "state", "home") as watch:
            assert (await anext(watch)).value == 8
        with closing(sqlite3.connect(tmp_path / "state")) as database, database:
            database.execute("UPDATE watch SET context = '{}'")  # as if the run had ended before the snapshot's marker
        with pytest.raises(Unavailable, match="lacks changes"):
            await news(cut_off, tmp_path / "state", wait_s=0.01)
        assert await news(kv, tmp_path / "state") == {}


@pytest.mark.anyio
async def test_a_restored_node_does_not_show_a_deleted_value_while_it_catches_up(tmp_path: Path) -> None:
    network, file = MemoryTransport(), tmp_path / "state"
    async with served_client(network=network) as (node, kv), running_node(ServedNode("b"), network, seeds=["a"]) as b:
        await b.set("home.x", 1)
        await node.until("home.x", 1)
        await kv.set("garden.y", 1, ack="all")
        backup = node.disk.snapshot()
        await kv.set("garden.y", 2, ack="all")
        assert await news(kv, file) == {"home.x": 1}
        await b.set("home.x", None)
        await eventually(lambda: node.get("home.x") is None and not b.replica.state.tombstones)
        assert await news(kv, file) == {"home.x": ABSENT}
    restored = ServedNode("a", disk=MemoryDisk(backup), seed=1)
    async with running_node(restored, network), connect("memory:a", transport=network) as kv:
        await kv.set("garden.z", 1)  # this closes its earlier run, the rest of which it then refuses at first
        async with kv.resume_watch(file, "home", wait_s=60) as watch:
            await kv.status()  # now the watch is waiting
            async with running_node(ServedNode("b", disk=b.disk, seed=1), network, seeds=["a"]):
                assert await anext(watch) == Uptodate()


@pytest.mark.anyio
async def test_a_change_that_was_not_handled_is_not_taken_for_deleted(tmp_path: Path) -> None:
    async with served_client("a") as (_, kv), served_client("b") as (_, stranger):
        await kv.set("home.x", 1)
        async with kv.resume_watch(tmp_path / "state", "home") as watch:
            await anext(watch)
            watch.redeliver()
        with pytest.raises(Unavailable, match="lacks changes"):
            await news(stranger, tmp_path / "state", wait_s=0.01)


def test_an_unfinished_change_is_reported_again_even_if_its_path_has_gone(tmp_path: Path) -> None:
    with served() as address, sync.connect(address) as kv:
        kv.batch([Put("home.a", 1), Put("home.b", 2), Put("home.c", 3)])
        with closing(kv.resume_watch(tmp_path / "state", "home")) as watch:
            assert [next(watch).value, next(watch).value] == [1, 2]
        kv.delete("home.b")
        watch = kv.resume_watch(tmp_path / "state", "home")  # left open: closing the client ends it
        items = list(iter(watch.__next__, Uptodate()))
    assert all(isinstance(item, Change) for item in items)
    assert {str(item.path): item.value for item in items} == {"home.b": ABSENT, "home.c": 3}


@pytest.mark.anyio
async def test_a_file_that_does_not_fit_is_refused_and_kept(tmp_path: Path) -> None:
    notes, file = tmp_path / "notes", tmp_path / "state"
    notes.write_text("buy milk")
    async with served_client() as (_, kv):
        with pytest.raises(Refused, match="not a database"):
            await news(kv, notes)
        async with kv.resume_watch(file, "home"):
            with pytest.raises(Refused, match="another watch is using it"):
                await news(kv, file)
        with pytest.raises(Refused, match="belongs to a watch of home"):
            await news(kv, file, "garden")
    assert notes.read_text() == "buy milk"


@pytest.mark.anyio
@pytest.mark.parametrize("name", ["state.sql", "with-stamps.sql"])
async def test_the_first_format_is_read(tmp_path: Path, name: str) -> None:
    with closing(sqlite3.connect(tmp_path / "state")) as database:
        database.executescript(FIXTURE.with_name(name).read_text())
    async with served_client() as (_, kv):
        await kv.set("home.same", 1)
        changes = await news(kv, tmp_path / "state", wait_s=0.01, allow_older=True)
        assert changes == {"gap": True, "home.gone": ABSENT}

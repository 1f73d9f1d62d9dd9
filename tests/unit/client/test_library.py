"""Paths as tuples, records as values, waiting, leases and subtrees, and the same calls in both clients."""

from __future__ import annotations

import gc
import inspect
from dataclasses import dataclass
from datetime import UTC, date, datetime

import anyio
import msgspec
import pytest

from kvnode.client import ABSENT, CasFailed, Client, LiveMirror, NotFound, Path, Put, Refused, sync
from tests.harness.inprocess import eventually
from tests.harness.served import served_client
from tests.unit.client.test_sync import served

pytestmark = pytest.mark.anyio


class Owner(msgspec.Struct, rename="camel", tag=True):
    home_path: Path


@dataclass
class Lamp:
    owners: list[Owner]
    seen: datetime
    bought: date
    key: bytes


LAMP = Lamp([Owner(Path(("home", 1)))], datetime(2026, 1, 1, tzinfo=UTC), date(2025, 5, 1), b"\0")


def public(cls):
    return {name for name in dir(cls) if not name.startswith("_")}


def parameters(method):
    names = dict(inspect.signature(method).parameters)
    if options := names.pop("options", None):
        keywords = getattr(sync, options.annotation.removeprefix("Unpack[").removesuffix("]"))
        return {*names, *keywords.__annotations__}
    return set(names)


def test_both_clients_have_the_same_names_and_parameters():
    assert public(sync.SyncClient) - {"on"} == public(Client)
    assert public(sync.SyncMirror) == public(LiveMirror)
    for name in public(Client):
        ours, theirs = getattr(Client, name), getattr(sync.SyncClient, name)
        assert type(ours) is type(theirs), name
        if inspect.isfunction(ours):
            assert parameters(ours) == parameters(theirs), name


def test_what_a_blocking_client_returns_keeps_it_open():
    with served() as address:
        mirror, follow = sync.connect(address).mirror("a"), sync.connect(address).follow("a")
        lock, lease = sync.connect(address).lock("job"), sync.connect(address).lease("a", 1)
        inspection = sync.connect(address).inspection
        gc.collect()
        with lock, lease, mirror, follow:
            assert next(mirror).value == 1
            assert follow.take()
            assert [item.value for item in inspection.outline(Path.parse("a"), None, 0)] == [1]
        for user in (mirror, follow, lock, lease, inspection):
            user._client.close()


def test_the_blocking_client_looks_after_a_node():
    with served() as address, sync.connect(address) as kv:
        assert (kv.is_connected, kv.node, kv.user, kv.behind) == (True, next(kv.link_changes()), None, 0)
        kv.post_batch([Put("a", 1)], lambda: None)
        assert kv.wait_for("a").value == 1
        assert kv.load(row.record for row in kv.dump("a")) == 0
        assert kv.trust.get() is None
    assert not kv.is_connected


async def test_a_tuple_is_a_path():
    path = ("a.b", 1)
    async with served_client() as (_, kv), kv.mirror(("a.b",)) as mirror, kv.follow([path]) as follow:
        await mirror.set(path, 5)
        assert mirror[path] == (await kv.get(path)).value == 5
        while not hasattr(item := await anext(follow), "value"):
            pass
        assert item.path == path
        for wrong in (None, 5, ("a", 1.5), ("a", [])):
            with pytest.raises(Refused, match="path"):
                await kv.get(wrong)


async def test_records_come_back_as_they_were_written():
    async with served_client() as (_, kv), kv.mirror("mirrored", type=Lamp) as mirror:
        await kv.set("lamp", LAMP)
        await mirror.set("mirrored", LAMP)
        assert (await kv.get("lamp", type=Lamp)).value == mirror["mirrored"] == LAMP
        assert (await kv.get("lamp")).value["owners"] == [{"type": "Owner", "homePath": Path(("home", 1))}]
        with pytest.raises(Refused, match="lamp: expected `int`"):
            await kv.get("lamp", type=int)
        for wrong in (Lamp, Owner(object()), {1}, await kv.get("lamp")):
            with pytest.raises(Refused):
                await kv.set("lamp", wrong)


async def test_a_default_serves_as_the_condition_of_a_first_write():
    async with served_client() as (_, kv):
        assert (await kv.get("n", None, type=int)).value is None
        missing = await kv.get("n", default=0)
        await kv.set("n", missing.value + 1, expect=missing)
        with pytest.raises(CasFailed):
            await kv.set("n", 2, expect=missing)
        assert (await kv.get("n", default=0)).value == 1


async def test_a_put_takes_its_time_to_live_in_seconds():
    async with served_client() as (_, kv):
        await kv.batch([Put("a", 1, ttl=600)])
        assert (await kv.get("a")).lease.ttl_ms == 600_000
        with pytest.raises(Refused, match="cannot be combined"):
            await kv.batch([Put("a", 1, ttl=1, ttl_ms=1)])


@pytest.mark.parametrize(("wanted", "result"), [(1, 1.0), (lambda value: value > 1, 5), (ABSENT, ABSENT)])
async def test_a_wait_ends_with_the_first_value_that_fits(wanted, result):
    async def write():
        await eventually(lambda: len(node.clients.watches) == 1)
        for value in (True, 1.0, 5):
            await kv.set("a", value)
        await kv.delete("a")

    async with served_client() as (node, kv), anyio.create_task_group() as tasks:
        await kv.set("a", 0)
        assert (await kv.wait_for("a", timeout=0)).value == 0
        with pytest.raises(NotFound, match="timed out"):
            await kv.wait_for("a", wanted, timeout=0)
        tasks.start_soon(write)
        assert repr((await kv.wait_for("a", wanted)).value) == repr(result)


async def test_a_subtree_is_deleted_in_batches(monkeypatch):
    monkeypatch.setattr("kvnode.client.subtrees.BATCH_PATHS", 2)
    async with served_client() as (_, kv):
        await kv.batch(Put(path, "x") for path in ("a", "a.b", "a.b.c", "ab", "@.locale"))
        await kv.increment("a.visits")
        assert [await kv.delete_tree(top) for top in ("a", "a", ())] == [4, 0, 1]
        assert (await kv.get("@.locale")).value == "x"


async def test_a_lease_leaves_the_value_of_its_successor():
    async with served_client() as (_, kv):
        async with kv.lease("a", 1, ttl=600):
            await kv.set("a", 2)
        assert (await kv.get("a")).value == 2


async def test_a_refused_renewal_ends_the_block():
    async def hold():
        async with kv.lease("a", 1, ttl=1):
            await kv.set("@.types.a", {"pattern": "a", "schema": {"type": "string"}})
            await anyio.sleep_forever()

    async with served_client() as (_, kv):
        with pytest.raises(Refused, match="does not fit"):
            await hold()

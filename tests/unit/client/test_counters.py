"""Counters, where a single node is enough to show it."""

from __future__ import annotations

import anyio
import pytest

from kvnode.client import Put, Refused, Unavailable, connect
from kvnode.client.additions import AdditionQueue
from kvnode.transport.memory import MemoryTransport
from tests.harness.served import served_client
from tests.unit.client.test_saved_watch import copy

pytestmark = pytest.mark.anyio


async def test_a_share_with_concurrent_values_counts_with_the_one_farthest_from_zero() -> None:
    async with served_client("a") as (_, kv), served_client("b") as (_, other):
        await kv.batch([Put("home.a", 7), Put("home.b", -5)])
        await other.batch([Put("home.a", 2), Put("home.b", -1)])
        await copy(other, kv)
        assert await kv.increment("home") == await kv.counter("home") == 3


async def test_a_share_is_written_through_no_other_run() -> None:
    async with served_client() as (_, kv):
        with pytest.raises(Unavailable) as caught:
            await kv._put_in_run("a~0000000000000000", Put("home.x", 1), "disk", 1, None)
        assert caught.value.outcome == "not_done"
        assert await kv.children("home") == []


async def test_an_addition_gives_up_without_a_node() -> None:
    async with connect("memory:nobody", transport=MemoryTransport(), patient=True) as kv:
        with pytest.raises(Unavailable) as caught:
            await kv.increment("visits", timeout=0.01)
        assert caught.value.outcome == "not_done"


async def test_simultaneous_additions_all_count_in_a_few_writes() -> None:
    async def add() -> None:
        totals.append(await kv.increment("visits", timeout=60))

    totals: list[float] = []
    async with served_client() as (node, kv):
        async with anyio.create_task_group() as tasks:
            for _ in range(500):
                tasks.start_soon(add)
        assert sorted(totals) == list(range(1, 501))
        assert node.driver.counters["writes"] + node.driver.counters["refused"] <= 3
        assert not kv._additions


async def test_a_bad_amount_does_not_fail_the_additions_beside_it() -> None:
    async def add_nonsense() -> None:
        with pytest.raises(Refused, match="nan"):
            await kv.increment("visits", float("nan"))

    async with served_client() as (_, kv):
        async with anyio.create_task_group() as tasks:
            for _ in range(5):
                tasks.start_soon(kv.increment, "visits")
                tasks.start_soon(add_nonsense)
        assert await kv.counter("visits") == 5


async def test_a_caller_that_is_cancelled_still_writes_for_the_others() -> None:
    async def add_all(amounts):
        first.cancel()
        await anyio.lowlevel.checkpoint()
        writes.append(amounts)
        return amounts, None

    async def add_first() -> None:
        with first:
            await queue.add(1, None, add_all, 0)

    queue, first, writes = AdditionQueue(), anyio.CancelScope(), []
    async with anyio.create_task_group() as tasks:
        tasks.start_soon(add_first)
        tasks.start_soon(queue.add, 2, None, add_all, 0)
    assert writes == [[1, 2]]


async def test_a_new_number_below_a_counter_is_refused() -> None:
    async with served_client("attic") as (_, kv):
        await kv.increment("pump.starts", 3)
        with pytest.raises(Refused, match="would add to its total"):
            await kv.set("pump.starts.limit", 1000)
        await kv.set("pump.limit", 1000)
        await kv.set("pump.starts.limits.daily", 1000)
        await kv.set("pump.starts.attic", 2)
        assert await kv.counter("pump.starts") == (await kv.get("pump.starts")).value == 5


async def test_a_number_that_was_there_first_draws_one_warning(caplog) -> None:
    async with served_client() as (_, kv):
        await kv.set("fan.starts.limit", 1000)
        await kv.increment("fan.starts")
        await kv.set("fan.starts.limit", 0)
        assert await kv.increment("fan.starts") == 2
    assert caplog.text.count("such as fan.starts.limit") == 1

"""Counters, where a single node is enough to show it."""

from __future__ import annotations

import pytest

from kvnode.client import Put, Unavailable, connect
from kvnode.testing.served import served_client
from kvnode.transport.memory import MemoryTransport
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

"""A lock that has ended leaves no entry for good, and its tokens still grow."""

from __future__ import annotations

import pytest

from tests.harness.served import served_client
from tests.unit.test_stored_memories import values_in

pytestmark = pytest.mark.anyio


async def token_of(kv, path):
    async with kv.lock(path) as lock:
        assert (await kv.get(f"{path}.token")).value == lock.token
        return lock.token


async def test_tokens_grow_without_entries_while_all_clocks_are_behind():
    ((record, highest),) = values_in("lock-tokens.jsonl").items()
    async with served_client() as (_, kv):
        await kv.set(record, highest)
        tokens = [await token_of(kv, f"locks.{name}") for name in "xyx"]
        assert tokens == [highest + 1, highest + 2, highest + 3]
        assert await kv.children("locks") == []
        assert (await kv.get("@.locks.a")).value == tokens[-1]


async def test_a_token_from_the_far_future_stays_with_its_own_lock():
    async with served_client() as (_, kv):
        await kv.set("odd.token", 1 << 60)
        assert await token_of(kv, "odd") > 1 << 60 > await token_of(kv, "usual")
        assert (await kv.get("odd.token")).expiry is None


async def test_the_entry_that_an_earlier_release_has_left_goes_with_the_next_holder():
    async with served_client() as (_, kv):
        await kv.set("job.token", 5)
        await token_of(kv, "job")
        assert await kv.children("job") == []

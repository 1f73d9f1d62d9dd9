"""A listener that asks for the events before it came."""

from __future__ import annotations

import pytest

from kvnode.node.clients.streams import MAX_EVENTS
from tests.harness.served import served_client

pytestmark = pytest.mark.anyio


@pytest.mark.slow
async def test_recent_events_come_first_and_only_on_request():
    async with served_client("a") as (_, kv):
        for number in range(MAX_EVENTS + 1):
            await kv.send("home.bell" if number < 3 else "other", number)
        async with kv.events("home", back=3_600) as late, kv.events("home") as live:
            await kv.status()
            await kv.send("home.bell", "new")
            assert [(await anext(late)).value for _ in range(3)] == [1, 2, "new"]
            assert (await anext(live)).value == "new"

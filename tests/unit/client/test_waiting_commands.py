"""What a point says of a command that its agent has not answered, because the device is out of reach."""

from __future__ import annotations

from datetime import timedelta

import pytest

from kvnode.client import Outcome, Put
from kvnode.core.path import Path
from kvnode.data.clock import SYSTEM
from kvnode.model.sources import ACTION, LEVEL, Source
from tests.harness.served import served_client

pytestmark = [pytest.mark.anyio, pytest.mark.parametrize("anyio_backend", ["asyncio"])]

ENTRY = Path.parse("agent.knx.house")


@pytest.mark.parametrize(
    ("kind", "accepts", "age_s", "is_open"),
    [("light", LEVEL, 0, True), ("light", LEVEL, 61, False), ("lock", LEVEL, 0, False), ("button", ACTION, 0, False)],
)
async def test_it_is_still_tried_until_it_is_too_old(kind, accepts, age_s, is_open, monkeypatch):
    now = SYSTEM.now()
    source = Source("knx/house", ENTRY, kind=kind, set=Path.parse("home.thing.set"), accepts=accepts)
    down = [{"path": ENTRY, "quality": "lost", "reason": "the gateway does not answer", "since": now}]
    status = {"state": "running", "seen": now, "every": 3600, "down": down}
    async with served_client() as (_, kv):
        await kv.batch([Put("@.sources.home.thing", source.value()), Put("@.status.agent.knx.house", status)])
        await kv.set("home.thing.set", True)
        written = (await kv.get("home.thing.set")).time
        monkeypatch.setattr(type(SYSTEM), "now", lambda _: written + timedelta(seconds=age_s))
        result = (await kv.point("home.thing")).result
    assert (result.outcome, result.is_open) == (Outcome.FAILED, is_open)

"""A device that several machines reach: only the agent at its home drives it, and hands it over."""

from __future__ import annotations

from typing import Any

import anyio
import pytest
import trio.testing

from kvagents.framework.claims.keeper import Process
from kvagents.framework.running.agent import Agent
from kvnode.client import ABSENT
from tests.unit.kvagents.framework.driving.test_drive import PUMP, Pump, tree, wall

pytestmark = pytest.mark.anyio

HAS = "@.claims.pump.t.home"


@pytest.fixture
def anyio_backend() -> Any:
    return "trio", {"clock": trio.testing.MockClock(autojump_threshold=0)}


def at(node: str, kv: Any, pump: Pump) -> Agent[Any]:
    async def here() -> str:
        return node

    return Agent(pump, "t", kv, wall=wall, random=lambda: 0.0, process=Process(node, 1), here=here)


async def test_the_device_is_handed_over_after_it_was_made_safe():
    kv = tree({"agent.pump.t": {**PUMP, "home": "cellar"}})
    cellar, attic = Pump(), Pump()
    async with anyio.create_task_group() as tasks:
        for node, pump in (("attic", attic), ("cellar", cellar)):
            tasks.start_soon(at(node, kv, pump).run)
        await anyio.sleep(5)
        assert kv.at(HAS) == "cellar"
        kv.put("set", "on")
        await anyio.sleep(1)
        assert (cellar.done, attic.done) == ([1], [])
        kv.put("agent.pump.t", {**PUMP, "home": "attic"})
        await anyio.sleep(5)
        assert (cellar.done, kv.at(HAS)) == ([1, 0], "attic")
        kv.put("set", "on")
        await anyio.sleep(1)
        assert (cellar.done, attic.done[-1]) == ([1, 0], 1)
        tasks.cancel_scope.cancel()


async def test_who_has_the_device_keeps_it_until_it_says_otherwise():
    kv = tree({"agent.pump.t": {**PUMP, "home": "attic"}, HAS: "cellar"})
    attic = Pump()
    async with anyio.create_task_group() as tasks:
        tasks.start_soon(at("attic", kv, attic).run)
        kv.put("set", "on")
        await anyio.sleep(600)
        assert attic.done == []
        kv.put(HAS, "attic")  # what `kv agent take` writes
        await anyio.sleep(5)
        kv.put("set", "on")
        await anyio.sleep(1)
        assert attic.done == [1]
        kv.put("agent.pump.t", PUMP)
        kv.put(HAS, ABSENT)
        await anyio.sleep(5)
        kv.put("set", "off")
        await anyio.sleep(1)
        assert attic.done[-1] == 0, "without a home the claim decides"
        tasks.cancel_scope.cancel()

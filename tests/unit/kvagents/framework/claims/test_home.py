"""A device that several machines reach: only the agent at its home drives it, and hands it over."""

from __future__ import annotations

import anyio
import pytest

from kvagents.framework.claims.process import Process
from kvnode.client import ABSENT
from tests.support.virtual_node import RunningAgent, VirtualNode, anyio_backend
from tests.unit.kvagents.framework.driving.test_drive import PUMP, Pump, tree

__all__ = ["anyio_backend"]
pytestmark = pytest.mark.anyio

HAS = "@.claims.pump.t.home"


async def run_at(node: str, tree: VirtualNode, pump: Pump) -> None:
    async def here() -> str:
        return node

    await RunningAgent(pump, tree, "t", process=Process(node, 1), here=here).run()


async def test_the_device_is_handed_over_after_it_was_made_safe():
    kv = tree({"agent.pump.t": {**PUMP, "home": "cellar"}})
    cellar, attic = Pump(), Pump()
    async with anyio.create_task_group() as tasks:
        for node, pump in (("attic", attic), ("cellar", cellar)):
            tasks.start_soon(run_at, node, kv, pump)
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
        tasks.start_soon(run_at, "attic", kv, attic)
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

"""The log of telegrams."""

from __future__ import annotations

from typing import Any

import anyio
import pytest

from kvagents.framework.running.agent import Agent
from kvagents.framework.testing.contract import QUICK, until
from kvagents.knx.agent import Knx
from kvagents.knx.datapoints import Datapoint
from kvnode.client import connect
from kvnode.core.path import Path
from kvnode.testing.processes import NodeProcess
from tests.agents.knx.counterparts import Simulated

pytestmark = [pytest.mark.anyio, pytest.mark.integration]


@pytest.fixture
def anyio_backend() -> Any:
    return "asyncio", {"use_uvloop": True}


async def test_the_newest_telegram_of_each_address_is_in_the_tree(node: NodeProcess) -> None:
    if not node.is_running:
        node.start()
    async with connect(node.address) as kv, connect(node.address) as own:
        with Simulated() as bus:
            root = Path(("agent", "knx", "logging"))
            await kv.set(root, {"host": bus.address, "log": "telegrams"})
            await kv.set(root / "attic", {"address": "4/0/1", "dpt": "9.001", "dest": "home.attic", "read": False})
            await kv.set(root / "lamp", {"address": "1/0/1", "dpt": "1.001", "src": "set.lamp"})
            async with anyio.create_task_group() as tasks:
                tasks.start_soon(Agent(Knx(), "logging", own, policy=QUICK).run)
                await kv.set("set.lamp", True)
                sent = await until(kv, Path(("telegrams", "1/0/1")), lambda row: row is not None)
                bus.say("4/0/1", Datapoint("9.001").encode(21.5))
                bus.say("5/0/1", Datapoint("9.001").encode(21.5))
                known = await until(kv, Path(("telegrams", "4/0/1")), lambda row: row is not None)
                strange = await until(kv, Path(("telegrams", "5/0/1")), lambda row: row is not None)
                tasks.cancel_scope.cancel()
        assert (sent["telegram"], sent["value"], sent["name"]) == ("write", True, "lamp")
        assert (known["value"], known["name"]) == (21.5, "attic")
        assert strange["value"] == "0c33"
        assert "name" not in strange
        async with kv.tree("@.volatile.knx.logging") as rows:
            assert [row.value async for row in rows] == [{"pattern": "telegrams.#"}]

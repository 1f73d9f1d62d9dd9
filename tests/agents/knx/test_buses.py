"""One agent with several buses."""

from __future__ import annotations

from typing import Any

import anyio
import pytest

from kvagents.framework.running.agent import Agent
from kvagents.framework.testing.contract import QUICK, until
from kvagents.knx.agent import Knx
from kvagents.knx.datapoints import Datapoint, address_number
from kvnode.client import connect
from kvnode.core.path import Path
from kvnode.testing.processes import NodeProcess
from tests.agents.knx.counterparts import Simulated

pytestmark = [pytest.mark.anyio, pytest.mark.integration]


@pytest.fixture
def anyio_backend() -> Any:
    return "asyncio", {"use_uvloop": True}


async def test_the_same_address_on_two_buses_is_kept_apart(node: NodeProcess) -> None:
    if not node.is_running:
        node.start()
    root, home, encode = Path(("agent", "knx", "farm")), Path(("farm",)), Datapoint("9.001").encode
    setpoint = {"address": "4/0/2", "state_address": "4/0/3", "dpt": "9.001"}
    async with connect(node.address) as kv, connect(node.address) as own:
        with Simulated() as house, Simulated() as barn:
            await kv.set(root, {"dest": "farm", "src": "set"})
            for name, bus, celsius in (("house", house, 21), ("barn", barn, 5)):
                await kv.set(root / name, {"host": bus.address})
                await kv.set(root / (name, "heat"), setpoint)
                bus.say("4/0/3", encode(celsius))
            async with anyio.create_task_group() as tasks:
                tasks.start_soon(Agent(Knx(), "farm", own, policy=QUICK).run)
                await until(kv, home / ("house", "heat"), lambda value: value == 21)
                await until(kv, home / ("barn", "heat"), lambda value: value == 5)
                await kv.set("set.barn.heat", 8)
                await until(kv, home / ("barn", "heat"), lambda value: value == 8)
                await kv.set("set.house.heat", 19)
                await until(kv, home / ("house", "heat"), lambda value: value == 19)
                tasks.cancel_scope.cancel()
    for bus, celsius in ((house, 19), (barn, 8)):
        writes = [telegram for telegram in bus.house.telegrams if telegram[1] is not None]
        assert writes == [(address_number("4/0/2"), encode(celsius))]

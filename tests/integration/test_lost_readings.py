"""A node that is killed loses the readings that it has not stored yet. Their agent writes them again."""

import anyio
import pytest

from kvagents.framework.running.agent import Agent
from kvagents.mqtt.agent import Mqtt
from kvnode.client import Change, connect
from kvnode.testing.processes import NodeProcess

pytestmark = [pytest.mark.integration, pytest.mark.anyio]


async def until(kv, path, is_wanted):
    async with kv.watch(path) as items:
        async for item in items:
            if isinstance(item, Change) and is_wanted(item.value):
                return item


@pytest.mark.parametrize("anyio_backend", ["asyncio"])
async def test_a_reading_returns_after_a_crash_of_the_node(tmp_path):
    with NodeProcess("attic", tmp_path) as node, anyio.fail_after(60):
        async with (
            connect(node.address) as kv,
            connect(node.address, author="mqtt/house") as own,
            anyio.create_task_group() as tasks,
        ):
            await kv.set("agent.mqtt.house.temp", {"topic": "temp", "kind": "temperature", "dest": "home.temp"})
            await kv.set("mqtt.temp", "20")
            tasks.start_soon(Agent(Mqtt(), "house", own).run)
            await until(kv, "home.temp", lambda value: value == 20)
            await until(kv, "@.sources.home.temp", bool)
            await kv.delete("mqtt.temp")
            await kv.send("mqtt.temp", "21")
            first = await until(kv, "home.temp", lambda value: value == 21)
            await own.status()  # the agent has its answer
            node.kill()
            await anyio.to_thread.run_sync(node.start)
            second = await until(kv, "home.temp", lambda value: value == 21)
            assert second.dot != first.dot
            assert not second.conflict
            tasks.cancel_scope.cancel()

"""Events that are sent while no agent listens, with a real node."""

from __future__ import annotations

from pathlib import Path as FilePath

import anyio
import pytest

from kvagents.framework.machine import Machine
from kvagents.framework.running.agent import Agent
from kvagents.framework.testing.http_server import LocalServer, Response
from kvagents.framework.toolbox.origins import parse_allowed
from kvagents.notify.agent import Notify
from kvnode.client import NotFound
from tests.agents.series.support import served, until

pytestmark = [pytest.mark.anyio, pytest.mark.integration, pytest.mark.parametrize("anyio_backend", ["asyncio"])]


async def test_events_during_a_restart_arrive_once_and_those_before_the_channel_never(tmp_path: FilePath):
    with LocalServer(lambda _: Response({"id": "a1", "event": "message"})) as phone:
        machine = Machine(tmp_path, options={"allow": parse_allowed(phone.host)})
        async with served() as (dial, kv):

            async def sent() -> int | None:
                try:
                    return int((await kv.get("@.notify.house.phone")).value["sent"])
                except NotFound:
                    return None

            await kv.set("agent.notify.house.phone", {"ntfy": f"{phone.url}/house", "errors": False})
            for run in range(3):
                await kv.send("home.notify", f"before {run}")
                async with dial() as own:
                    agent = Agent(Notify(), "house", own, machine=machine)
                    async with anyio.create_task_group() as tasks:
                        tasks.start_soon(agent.run)
                        await until(sent, 2 * run)
                        await kv.send("home.notify", f"during {run}")
                        await until(sent, 2 * run + 1)
                        tasks.cancel_scope.cancel()
                    await agent.farewell(own)
    assert [one.body.decode() for one in phone.requests] == ["during 0", "before 1", "during 1", "before 2", "during 2"]

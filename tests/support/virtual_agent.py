"""An agent on a fake tree, for tests in virtual time."""

from __future__ import annotations

from collections.abc import AsyncIterator
from contextlib import asynccontextmanager
from datetime import datetime, timedelta
from typing import Any

import anyio

from kvagents.framework.running.agent import Agent, AgentKind
from tests.unit.kvagents.fake_kv import T0, FakeKv


def wall() -> datetime:
    return T0 + timedelta(seconds=anyio.current_time())


@asynccontextmanager
async def running_agent(kind: type[AgentKind[Any]], kv: FakeKv) -> AsyncIterator[None]:
    """Run the agent named ``t``; it has started when the block begins."""
    agent = Agent(kind(), "t", kv, wall=wall, random=lambda: 0.0)
    async with anyio.create_task_group() as tasks:
        tasks.start_soon(agent.run)
        await anyio.sleep(0.5)
        yield
        tasks.cancel_scope.cancel()
    await agent.farewell(kv)

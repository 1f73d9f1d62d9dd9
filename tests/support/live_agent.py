"""An agent that runs in the test's process, against a real node."""

from __future__ import annotations

import itertools
from collections.abc import AsyncIterator, Iterator, Mapping
from contextlib import asynccontextmanager, contextmanager
from pathlib import Path as FilePath
from typing import Any

import anyio

from kvagents.framework.kind import AgentKind
from kvagents.framework.running.agent import Agent
from kvagents.framework.running.run import machine_of
from kvagents.framework.testing.contract import QUICK, until
from kvnode.client import Client, connect
from kvnode.core.path import Path
from kvnode.testing.processes import NodeProcess
from tests.integration.test_user_commands import Secured

_names = (f"agent{n}" for n in itertools.count())


class LiveAgent:
    """A test's view of the tree while the agent runs."""

    def __init__(self, kv: Client, place: str) -> None:
        self.kv = kv
        self.place = place

    async def until(self, path: str, wanted: Any) -> Any:
        """Wait for a value, or for one that a function accepts. None waits until there is no value."""
        return await until(self.kv, Path.parse(path), wanted if callable(wanted) else lambda value: value == wanted)

    async def error(self, entry: str, code: str | None) -> Any:
        """Wait until an entry has an open error with this code, or none."""

        def matches(record: Any) -> bool:
            return (record["code"] if record and record["resolved"] is None else None) == code

        return await self.until(f"@.errors.{self.place}.{entry}".rstrip("."), matches)


@asynccontextmanager
async def live_agent(
    kind: AgentKind[Any],
    node: NodeProcess,
    entries: Mapping[str, Any],
    options: Mapping[str, str] | None = None,
    *,
    name: str | None = None,
    address: str | None = None,
    **arguments: Any,
) -> AsyncIterator[LiveAgent]:
    """`entries` are relative to the agent's own, which is ``""``. The agent connects to `address` if one is given."""
    if not node.is_running:
        node.start()
    name = name or next(_names)
    async with (
        connect(node.address, author="test", patient=True) as kv,
        connect(address or node.address, author=f"{kind.kind}/{name}", patient=True) as own,
    ):
        for entry, value in entries.items():
            await kv.set(f"agent.{kind.kind}.{name}.{entry}".rstrip("."), value)
        agent = Agent(kind, name, own, policy=QUICK, machine=machine_of(kind, name, options or {}), **arguments)
        async with anyio.create_task_group() as tasks:
            tasks.start_soon(agent.run)
            yield LiveAgent(kv, f"{kind.kind}.{name}")
            tasks.cancel_scope.cancel()
        await agent.farewell(own)


@contextmanager
def secured_node(folder: FilePath, agent: str, *grants: tuple[str, str]) -> Iterator[tuple[NodeProcess, str]]:
    """A secured node, and an address that has the rights of `agent` (KIND/NAME) plus `grants`."""
    secured = Secured(folder, "--user-socket", f"robot:600={folder}/robot.sock")
    try:
        secured.kv("user", "add", "robot", "--agent", agent)
        for grant in grants:
            secured.kv("grant", "robot", *grant)
        yield secured.node, f"unix:{folder}/robot.sock"
    finally:
        secured.node.kill()

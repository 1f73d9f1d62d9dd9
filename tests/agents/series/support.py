"""Agents in the test's own process."""

from __future__ import annotations

from collections.abc import AsyncIterator, Awaitable, Callable
from contextlib import asynccontextmanager
from datetime import UTC, datetime, timedelta
from functools import partial
from pathlib import Path as FilePath
from typing import Any
from unittest.mock import patch

import anyio

from kvagents.framework.claims.claim import Terms
from kvagents.framework.machine import Machine
from kvagents.framework.past import Past
from kvagents.framework.past.track import SECOND, Track
from kvagents.framework.running.agent import Agent
from kvagents.framework.supervision.retry import RetryPolicy
from kvagents.framework.toolbox.origins import parse_allowed
from kvagents.series.agent import Series, Timing
from kvnode.client import Client, connect
from kvnode.core.path import Path
from kvnode.transport.memory import MemoryTransport
from tests.harness.served import served_client

T0 = 1_767_225_600 * SECOND
"""2026-01-01 00:00 UTC."""
TEMP = Path.parse("home.temp")
FAST = Timing(flush_s=0.02, peers_s=0.05)
BERLIN = "CET-1CEST,M3.5.0,M10.5.0/3"


def track(points: dict[int, Any]) -> Track:
    return Track(sorted(points), [points[time] for time in sorted(points)])


async def until(look: Callable[[], Awaitable[Any]], expected: Any = True, timeout_s: float = 40) -> None:
    found = None
    with anyio.move_on_after(timeout_s):
        while (found := await look()) != expected:  # noqa: ASYNC110  # other processes give no signal
            await anyio.sleep(timeout_s / 1_000)
    assert found == expected, f"{found!r:.300} instead of {expected!r:.300}"


@asynccontextmanager
async def served() -> AsyncIterator[tuple[Callable[[], Any], Client]]:
    """A node in memory: a way to connect to it, and one connection."""
    network = MemoryTransport()
    async with served_client("a", network=network) as (_, kv):
        yield partial(connect, "memory:a", transport=network), kv


@asynccontextmanager
async def running(
    dial: Callable[[], Any],
    folder: FilePath,
    *,
    kind: Series | None = None,
    host: str = "here",
    allow: str = "",
    answers: bool = True,
) -> AsyncIterator[str]:
    """An instance of the agent ``house``; gives its name."""
    kind, machine = kind or Series(FAST), Machine(folder / host, options={"allow": parse_allowed(allow)})
    async with dial() as kv:
        with patch("platform.node", return_value=host):
            agent = Agent(
                kind, "house", kv, machine=machine, policy=RetryPolicy(0.02, longest_s=0.2), terms=Terms(lease_s=6)
            )
        name = f"{kind.kind}/house/{host}"

        async def is_up() -> bool:
            return not answers or name in await Past(kv).agents()

        async with anyio.create_task_group() as tasks:
            tasks.start_soon(agent.run)
            await until(is_up)
            yield name
            tasks.cancel_scope.cancel()
        await agent.farewell(kv)


def today() -> tuple[datetime, datetime]:
    return datetime.now(UTC) - timedelta(days=1), datetime.now(UTC) + timedelta(seconds=1)


async def values(kv: Client, pattern: str = "home.#") -> list[Any]:
    return [change.value async for change in Past(kv).changes(pattern, *today())]


async def errors(kv: Client) -> set[str]:
    """The codes of the open errors."""
    async with kv.tree("@.errors") as rows:
        return {row.value["code"] async for row in rows if not row.value.get("resolved")}

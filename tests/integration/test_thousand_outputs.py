"""A thousand outputs through one connection, against a real node: what it costs is counted, not timed."""

from __future__ import annotations

from collections.abc import AsyncIterator, Awaitable, Callable
from contextlib import asynccontextmanager
from pathlib import Path as FilePath
from typing import Any

import anyio
import pytest

from kvagents.framework.running.agent import Agent
from kvnode.client import Client, Put, connect
from kvnode.data.errors import ErrorRecord
from kvnode.testing.processes import NodeProcess
from tests.unit.kvagents.framework.running.test_connection import Lamps

pytestmark = [pytest.mark.anyio, pytest.mark.integration]

MANY = 1000
PATIENCE_S = 60


@pytest.fixture
def anyio_backend() -> str:
    return "asyncio"


class Counted:
    """A client whose writes are counted."""

    def __init__(self, kv: Client) -> None:
        self._kv = kv
        self.writes = 0

    def __getattr__(self, name: str) -> Any:
        self.writes += name in ("batch", "set", "delete")
        return getattr(self._kv, name)


@asynccontextmanager
async def house(tmp_path: FilePath) -> AsyncIterator[tuple[Client, Counted]]:
    node = NodeProcess("n", tmp_path)
    node.start()
    try:
        async with connect(node.address) as kv, connect(node.address, author="lamps/t", patient=True) as own:
            await kv.set("agent.lamps.t", {"host": "gw", "fail_safe": False})
            for first in range(0, MANY, 250):
                numbers = range(first, first + 250)
                await kv.batch([Put(f"agent.lamps.t.l{n}", {"src": f"set.l{n}", "state": f"is.l{n}"}) for n in numbers])
                await kv.batch([Put(f"set.l{n}", True) for n in numbers])
            yield kv, Counted(own)
    finally:
        node.kill()


async def values(kv: Client, path: str) -> list[Any]:
    async with kv.tree(path) as rows:
        return [row.value async for row in rows]


async def until(fits: Callable[[], Awaitable[bool]]) -> None:
    """Wait until it is so."""
    with anyio.fail_after(PATIENCE_S):
        while not await fits():  # noqa: ASYNC110  # the device is no thing of the event loop
            await anyio.sleep(0.1)


async def all_read_back(kv: Client) -> bool:
    return len(await values(kv, "is")) == MANY


async def has_errors(kv: Client) -> bool:
    return bool(await values(kv, "@.errors"))


async def is_seven(kv: Client) -> bool:
    return await values(kv, "is.l7") == [7]


async def all_are_eight(kv: Client) -> bool:
    return await values(kv, "is") == [8] * MANY


class DeclaredLamps(Lamps):
    """Its plan names its points, so the ones with commands may start first."""

    def flows(self, spec):
        return [spec[1]]


@pytest.mark.parametrize("driver", [Lamps, DeclaredLamps])
async def test_all_obey_with_few_writes_and_a_lost_connection_is_one_record(driver, tmp_path: FilePath) -> None:
    kind = driver()
    async with house(tmp_path) as (kv, own):
        agent: Agent[Any] = Agent(kind, "t", own)  # type: ignore[arg-type]  # it has all that a client has
        async with anyio.create_task_group() as tasks:
            tasks.start_soon(agent.run)
            await until(lambda: all_read_back(kv))
            assert set(kind.lit.values()) == {True}
            print(f"{MANY} outputs: {own.writes} writes at the start")  # noqa: T201  # the figure in the docs
            assert own.writes < 30
            kind.lose()
            await until(lambda: has_errors(kv))
            (record,) = map(ErrorRecord.from_value, await values(kv, "@.errors"))
            assert record is not None
            assert str(record.path) == "agent.lamps.t"
            assert record.message in ("the gateway is gone", "gw does not answer")  # the latter after the first retry
            kind.is_there = True
            await kv.set("set.l7", 7)
            await until(lambda: is_seven(kv))
            assert kind.lit["l7"] == 7
            await kv.batch([Put(f"set.l{n}", 8) for n in range(MANY)])
            await until(lambda: all_are_eight(kv))
            writes = own.writes
            tasks.cancel_scope.cancel()
        await agent.farewell(own)  # type: ignore[arg-type]
        assert set(kind.lit.values()) == {False}
        assert set(await values(kv, "is")) == {False}
        assert own.writes - writes < 10

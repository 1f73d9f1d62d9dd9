"""A trial that a device turns away stops trying, so that it cannot take the old controller's connection."""

from __future__ import annotations

from collections.abc import AsyncIterator
from contextlib import asynccontextmanager, suppress
from typing import Any

import anyio
import pytest
from anyio.abc import SocketAttribute, SocketStream

from kvagents.framework.running import registry
from kvagents.framework.running.agent import Agent
from kvagents.framework.testing.contract import QUICK, until
from kvagents.knx.simulated import Gateway, Installation
from kvnode.client import Client, Put, connect
from kvnode.core.path import Path
from kvnode.model.trial import TRIAL, HandOver
from kvnode.testing.processes import NodeProcess, free_port

pytestmark = [pytest.mark.anyio, pytest.mark.integration]

POINT = Path.parse("home.point")


@pytest.fixture
def anyio_backend() -> str:
    return "asyncio"


@asynccontextmanager
async def turned_away(tmp_path: Any, kind: str, entry: dict[str, Any]) -> AsyncIterator[Client]:
    """Run an agent in a trial until it has stopped trying, and then hand its point over."""
    with NodeProcess("house", tmp_path) as node:
        async with connect(node.address) as kv, connect(node.address) as own, anyio.create_task_group() as tasks:
            await kv.batch([Put(TRIAL, True), Put(f"agent.{kind}.house", entry | {"dest": str(POINT)})])
            tasks.start_soon(Agent(registry.load(kind), "house", own, policy=QUICK).run)
            await until(kv, Path(("@", "errors", kind, "house")), lambda error: "has stopped trying" in str(error))
            yield kv
            tasks.cancel_scope.cancel()


async def hand_over(kv: Client) -> None:
    await kv.set(TRIAL / POINT, HandOver(POINT, (POINT,)).value())


async def test_a_full_knx_gateway(tmp_path: Any, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr("kvagents.knx.simulated.MAX_TUNNELS", 0)
    gateway = Gateway(Installation())
    async with anyio.create_task_group() as tasks:
        port = await tasks.start(gateway.run, "127.0.0.1", 0)
        entry = {"host": f"127.0.0.1:{port}", "address": "1/0/1", "dpt": "1.001"}
        async with turned_away(tmp_path, "knx", entry) as kv:
            monkeypatch.undo()
            await hand_over(kv)
            await until(kv, Path.parse("@.errors.knx.house"), lambda error: error is None or "resolved" in error)
        tasks.cancel_scope.cancel()


@pytest.mark.parametrize("habit", ["closes", "ignores"])
async def test_a_modbus_device_with_one_client(tmp_path: Any, monkeypatch: pytest.MonkeyPatch, habit: str) -> None:
    monkeypatch.setattr("kvagents.modbus.bus.DEAF_S", 0.0)
    attempts = []
    has_returned = anyio.Event()

    async def serve(stream: SocketStream) -> None:
        attempts.append(stream)
        if len(attempts) > 1:
            has_returned.set()
        async with stream:
            with suppress(anyio.EndOfStream, anyio.BrokenResourceError):
                while await stream.receive() and habit == "ignores":
                    pass

    async with await anyio.create_tcp_listener(local_host="127.0.0.1") as listener, anyio.create_task_group() as tasks:
        tasks.start_soon(listener.serve, serve)
        host = f"127.0.0.1:{listener.extra(SocketAttribute.local_port)}"
        async with turned_away(
            tmp_path, "modbus", {"host": host, "register": 1, "timeout": 0.1, "interval": 0.1}
        ) as kv:
            assert len(attempts) == 1
            await hand_over(kv)
            with anyio.fail_after(30):
                await has_returned.wait()
        tasks.cancel_scope.cancel()


async def test_a_modbus_device_that_refuses(tmp_path: Any) -> None:
    async with turned_away(tmp_path, "modbus", {"host": f"127.0.0.1:{free_port()}", "register": 1}) as kv:
        await kv.delete(TRIAL)
        await until(kv, Path.parse("@.errors.modbus.house"), lambda error: "unreachable" in str(error))

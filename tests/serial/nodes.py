"""Whole nodes in this process, each with a client."""

from __future__ import annotations

from collections.abc import AsyncIterator, Callable
from contextlib import asynccontextmanager
from pathlib import Path
from typing import Any

import anyio

from kvnode.building.service import run_node
from kvnode.client import Client, NotFound, connect
from kvnode.node.config.load import load
from tests.harness.inprocess import WAIT_S


@asynccontextmanager
async def node(folder: Path, name: str, *peers: str, **settings: Any) -> AsyncIterator[tuple[Client, str]]:
    """Yields a client and the node's TCP address."""
    socket, stop = f"{folder / name}.sock", anyio.Event()
    flags = {"name": name, "data": str(folder / name), "listen": "127.0.0.1:0", "socket": socket, "discover": False}
    config = load(env={}, flags=flags | {"peers": peers} | settings).config

    async def run(*, task_status: Any) -> None:
        await run_node(config, ready=task_status.started, stop=stop)

    async with anyio.create_task_group() as tasks:
        address = await tasks.start(run)
        async with connect(f"unix:{socket}") as client:
            yield client, str(address)
        stop.set()


async def value_at(client: Client, path: Any) -> Any:
    try:
        return (await client.get(path)).value
    except NotFound:
        return None


async def until_value(client: Client, path: Any, value: Any) -> None:
    with anyio.fail_after(WAIT_S):
        while True:
            if await value_at(client, path) == value:
                return
            await anyio.sleep(0.02)


async def until_peer(client: Client, matches: Callable[[dict[str, Any]], bool]) -> None:
    with anyio.fail_after(WAIT_S):
        while True:
            if any(matches({"error": ""} | row) for row in (await client.status())["peers"]):
                return
            await anyio.sleep(0.02)

"""A claim for a single binding, on other terms than the agent's own: a job that one of several hosts runs, or a rule
that must stop when its node is cut off. Unlike waiting for a bus, waiting for this claim is not an error.
"""

from __future__ import annotations

from collections.abc import AsyncGenerator
from contextlib import asynccontextmanager, suppress
from dataclasses import replace

import anyio

from kvagents.framework.claims.buses import BUSES, RELEASE_S
from kvagents.framework.claims.claim import Terms
from kvagents.framework.claims.keeper import Keeper
from kvagents.framework.claims.process import Process, running
from kvagents.framework.link import Link
from kvnode.client import KvError


@asynccontextmanager
async def binding_claim(link: Link, terms: Terms) -> AsyncGenerator[Keeper]:
    """Compete for the binding's claim while the block runs, and release it afterwards."""
    path = BUSES / link.path[1:]
    holder = f"{link.path[1]}/{link.path[2]}"
    process = Process.own(link.machine.data)
    keeper = Keeper(link.kv, path, holder, terms, wall=link.wall, process=process, metering=link.metering)
    with running(keeper.session):
        try:
            async with anyio.create_task_group() as tasks:
                tasks.start_soon(keeper.run)
                yield keeper
                tasks.cancel_scope.cancel()
        finally:
            if not await link.is_at_its_end():
                with anyio.move_on_after(RELEASE_S, shield=True), suppress(KvError):
                    await keeper.release(link.kv)
            elif keeper.drives and keeper.holder is not None:
                link.leave(path, replace(keeper.holder, released=True).value())

"""Handles plain writes to the paths of devices, which switch nothing."""

from __future__ import annotations

from collections.abc import Mapping
from contextlib import suppress
from typing import Any, Final

import anyio

from kvagents.framework import Failed, ask
from kvnode.client import Client, KvError, Written
from kvnode.client.stray_writes import retract, stray_write
from kvnode.core.path import Path
from kvnode.data.subtrees import SOURCES
from kvnode.model.questions import RESTATE

RESTATE_S: Final = 2.0


async def review(kv: Client, written: Mapping[Path, tuple[Any, Written]]) -> dict[Path, str]:
    """Return a warning for each written path that belongs to a device, and let the true readings show again.

    `written` has the value and the result of each write.
    """
    warnings = {}
    overwritten: dict[str, list[Path]] = {}
    with suppress(KvError):  # the write stands
        tops = {child.path[-1] for child in await kv.children(SOURCES)}
        for path in (path for path in written if path and path[0] in tops):
            stray = await stray_write(kv, path, f"POST commands/{path}")
            if stray is not None:
                warnings[path] = stray.warning
                if stray.agent is None:
                    with suppress(KvError):
                        await retract(kv, path, *written[path])
                else:
                    overwritten.setdefault(stray.agent, []).append(path)
    with anyio.move_on_after(RESTATE_S):
        async with anyio.create_task_group() as tasks:
            for agent, paths in overwritten.items():
                tasks.start_soon(_restate, kv, agent, paths)
    return warnings


async def _restate(kv: Client, agent: str, paths: list[Path]) -> None:
    with suppress(Failed, KvError):  # it may be simulated
        async with ask(kv, agent, RESTATE, {"paths": paths}) as answer:
            await anext(answer, None)

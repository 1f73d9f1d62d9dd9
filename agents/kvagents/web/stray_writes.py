"""Handles plain writes to the paths of devices, which switch nothing."""

from __future__ import annotations

from collections.abc import Iterable
from contextlib import suppress
from typing import Final

import anyio

from kvagents.framework import Failed, ask
from kvnode.client import Client, KvError
from kvnode.client.points import load_meaning
from kvnode.core.path import Path
from kvnode.model.points import Points
from kvnode.model.questions import RESTATE
from kvnode.model.sources import SOURCES

RESTATE_S: Final = 2.0


async def review(kv: Client, written: Iterable[Path]) -> dict[Path, str]:
    """Return a warning for each written path that belongs to a device, and have agents put their readings back."""
    warnings = {}
    overwritten: dict[str, list[Path]] = {}
    with suppress(KvError):  # the write stands
        tops = {child.path[-1] for child in await kv.children(SOURCES)}
        for path in (path for path in written if path and path[0] in tops):
            points = await load_meaning(kv, path)
            source = points.sources.get(path)
            if source is not None and source.set != path:
                overwritten.setdefault(source.agent, []).append(path)
            elif source is not None or not _is_device(points, path):
                continue
            is_sensor = source is not None and source.set is None
            advice = "it takes no commands" if is_sensor else f"to switch it, use POST commands/{path}"
            warnings[path] = f"nothing was switched: {path} shows the reading of a device; {advice}"
    with anyio.move_on_after(RESTATE_S):
        async with anyio.create_task_group() as tasks:
            for agent, paths in overwritten.items():
                tasks.start_soon(_restate, kv, agent, paths)
    return warnings


def _is_device(points: Points, path: Path) -> bool:
    has_main_part = points.main_of(path) in points.sources
    return has_main_part or points.misdirected(path) is not None or points.group(path) is not None


async def _restate(kv: Client, agent: str, paths: list[Path]) -> None:
    with suppress(Failed, KvError):  # it is simulated, or of an older version
        async with ask(kv, agent, RESTATE, {"paths": paths}) as answer:
            await anext(answer, None)

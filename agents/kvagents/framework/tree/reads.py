"""One-off reads of the tree, for commands and agents."""

from __future__ import annotations

from typing import Any

from kvnode.client import Client, NotFound, Reading
from kvnode.core.path import Path


async def reading_at(kv: Client, path: Path) -> Reading | None:
    """The entry at `path`, or None if there is none."""
    try:
        return await kv.get(path)
    except NotFound:
        return None


async def value_at(kv: Client, path: Path, default: Any = None) -> Any:
    """The value at `path`, or `default` if there is none."""
    reading = await reading_at(kv, path)
    return default if reading is None else reading.value


async def values_below(kv: Client, top: Path) -> dict[Path, Any]:
    """The values at and below `top`, by path."""
    async with kv.tree(top) as rows:
        return {row.path: row.value async for row in rows}

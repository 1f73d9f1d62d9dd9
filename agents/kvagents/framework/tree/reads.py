"""One-off reads of the tree, for commands and agents."""

from __future__ import annotations

from collections.abc import Iterable
from contextlib import suppress
from typing import Any

from kvnode.client import Change, Client, NotFound, Reading, Refused
from kvnode.client.points import visible
from kvnode.core.path import Path
from kvnode.model.dialling import NODES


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


def oldest_first(rows: Iterable[Reading | Change]) -> dict[Path, Any]:
    """Return the values of these rows by path, in the order in which they were written."""
    return {row.path: row.value for row in sorted(rows, key=lambda row: (row.time, row.path.key))}


async def entries_below(kv: Client, top: Path) -> dict[Path, Any]:
    """Read an agent's configuration, the oldest entry first. Raises KvError."""
    async with kv.tree(top) as rows:
        return oldest_first([row async for row in rows])


async def node_record(kv: Client, node: str) -> Reading | None:
    """Read the record of a member or a partial replica, which is its first write after each start. Raises KvError."""
    record = await visible(kv, NODES / (node,))
    if record is None:
        with suppress(Refused):
            async with kv.tree(Path(("@", "partial", node))) as rows:  # without a grant, agents can only list these
                async for row in rows:
                    record = row
    return record

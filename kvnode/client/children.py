"""Lists the direct children of a path without reading their subtrees."""

from __future__ import annotations

from typing import NamedTuple

from kvnode.core.path import Path

from .outline import Branch, OutlineStream
from .session import Session
from .streams import Scope


class Child(NamedTuple):
    """A direct child of a path. `is_entry` is true if it has a value, `has_more` if it has children."""

    path: Path
    is_entry: bool
    has_more: bool


async def children(session: Session, path: Path, limit: int) -> list[Child]:
    """See :meth:`kvnode.client.api.Client.children`."""
    found: dict[Path, Child] = {}
    async with OutlineStream(session, Scope(path, depth=1), keys=True) as items:
        async for item in items:
            if item.path == path:
                continue
            if len(found) == limit and item.path not in found:
                break
            is_branch = isinstance(item, Branch)  # it follows the entry at the same path
            found[item.path] = Child(item.path, not is_branch or item.path in found, is_branch)
    return list(found.values())

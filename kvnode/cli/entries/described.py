"""Finds out whether a command needs the model of points, which takes longer to import than the rest of the client."""

from __future__ import annotations

from contextlib import suppress
from typing import TYPE_CHECKING

from kvnode.core.path import Path, PathError
from kvnode.data.subtrees import ABOUT, SOURCES

if TYPE_CHECKING:
    from kvnode.cli.connecting.session import CommandSession


async def may_be_point(link: CommandSession, path: Path) -> bool:
    """Return False if `path` is certain to be a plain value, because nothing describes it, its parent or a sibling."""
    if path[:1] == ("@",):
        return False
    top = path.parent if len(path) > 1 else path
    return await has_sources(link, top) or await _has_entries(link, ABOUT, top)


async def may_be_group(link: CommandSession, path: Path) -> bool:
    """Return False unless the description of `path` or of its parent lists members."""
    from kvnode.client import NotFound, Refused

    for top in (path, path.parent):
        with suppress(NotFound, Refused, PathError), link.limit():
            about = (await link.client.get(ABOUT / top)).value
            if isinstance(about, dict) and about.get("members"):
                return True
    return False


async def has_sources(link: CommandSession, top: Path) -> bool:
    """Return False if no agent has declared a value at or below `top`."""
    return await _has_entries(link, SOURCES, top)


async def _has_entries(link: CommandSession, subtree: Path, top: Path) -> bool:
    """Return False if `subtree` has no entry that the user can see, for `top` or a path below it."""
    from kvnode.client import Refused

    try:
        entry = subtree / top
    except PathError:
        return False  # the path is too long to have a description
    try:
        with link.limit():
            if await link.client.children(entry, limit=1):
                return True
            async with link.client.tree(entry, depth=0, keys=True) as rows:
                return bool([row async for row in rows])
    except Refused:
        return True  # a refusal does not show that there is none

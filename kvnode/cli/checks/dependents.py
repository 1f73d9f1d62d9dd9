"""Names the rules and dashboards that a command is about to affect.

The store knows nothing of them, so it asks the plug-in behind ``kv uses``. Plain values never get that far.
"""

from __future__ import annotations

from collections.abc import Collection, Mapping
from contextlib import suppress
from typing import Any, Final

from kvnode.cli.connecting.session import CommandSession
from kvnode.cli.errors import complain
from kvnode.client import Refused
from kvnode.core.path import Path, PathError
from kvnode.data.subtrees import ABOUT

READ_S: Final = 60.0
_AGENTS: Final = Path(("agent",))


async def warn_of_edit(link: CommandSession, written: Mapping[Path, Any], deleted: Collection[Path] = ()) -> bool:
    """Print a warning for each entry that would act on other things. Return True if there is any."""
    lines = []
    with link.limit(READ_S), suppress(Refused):
        if await link.client.children(_AGENTS, limit=1):
            from kvnode.cli.checks.entry_checks import uses_plugins

            for plugin in uses_plugins():
                lines += await plugin.affected_entries(link.client, written, deleted)
    for line in lines:
        complain(f"warning: {line}")
    return bool(lines)


async def warn_of_deletion(link: CommandSession, path: Path, *, below: bool = False) -> bool:
    """Like :func:`warn_of_edit`, before an entry is deleted, or with `below` its subtree."""
    deleted = await known_to_agents(link, path, below=below)
    return bool(deleted) and await warn_of_edit(link, {}, deleted)


async def known_to_agents(link: CommandSession, path: Path, *, below: bool) -> set[Path]:
    """Return the entries of the configuration at a path, or else the values there that have an annotation."""
    is_configuration = path.is_below(_AGENTS) or path.is_below(ABOUT)
    top = () if is_configuration else ABOUT
    with link.limit(READ_S), suppress(Refused, PathError):  # a very long path has no annotation
        async with link.client.tree(Path((*top, *path)), depth=None if below else 0, keys=True) as rows:
            return {Path(row.path[len(top) :]) async for row in rows}
    return set()

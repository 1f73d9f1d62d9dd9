"""``kv delete --recursive``: a path and everything below it."""

from __future__ import annotations

import sys
from typing import Final

from kvnode.core.path import Path
from kvnode.data.system.prompts import confirm
from kvnode.data.text.plural import counted

from .errors import CliError, Exit, usage
from .progress import Progress
from .render import Output
from .session import WRITE_GRACE_S, CommandSession

BATCH_PATHS: Final = 5_000
"""The number of paths in one atomic batch."""
_SYSTEM: Final = "@"


async def delete_below(link: CommandSession, out: Output, path: Path, ack: str, *, sure: bool) -> None:
    """Delete `path` and its subtree, asking for confirmation unless `sure`.

    Raises CliError if there is nothing to delete or the user declines.
    """
    from kvnode.client import Del

    paths = await _paths(link, path)
    if not paths:
        raise CliError(f"no value at or below {path}", Exit.NOT_FOUND)
    if not sure:
        _ask(path, len(paths))
    batches = range(0, len(paths), BATCH_PATHS)
    with Progress(len(paths)) as progress:
        for at in batches:
            progress.show(f"{at} of {len(paths)} values deleted", at)
            deletes = [Del(one) for one in paths[at : at + BATCH_PATHS]]
            with link.limit(extra_s=WRITE_GRACE_S):
                await link.client.batch(deletes, ack=ack, timeout=link.timeout_s)
    row = {"path": str(path), "deleted": len(paths), "batches": len(batches)}
    out.one(row, lambda: f"{counted(len(paths), 'value')} at and below {path} deleted")


async def _paths(link: CommandSession, path: Path) -> list[Path]:
    """Return the paths that have a value. At the root, the system tree is excluded."""
    async with link.client.tree(path, keys=True) as rows:
        return [reading.path async for reading in link.each(rows) if path or reading.path[0] != _SYSTEM]


def _ask(path: Path, count: int) -> None:
    """Ask for confirmation. Raises CliError if the user declines or cannot be asked."""
    values = counted(count, "value")
    if not (sys.stdin is not None and sys.stdin.isatty() and sys.stderr.isatty()):
        raise usage(f"this would delete {values} at and below {path}; confirm with --yes")
    if not confirm(f"Delete {values} at and below {path}?"):
        raise CliError("nothing was deleted", Exit.NOT_FOUND)

"""``kv delete --recursive``: a path and everything below it."""

from __future__ import annotations

import sys
from collections.abc import AsyncIterator
from typing import TYPE_CHECKING, Final

from kvnode.core.path import Path
from kvnode.data.system.prompts import confirm
from kvnode.data.text.plural import counted

from .counter_hints import is_share, warn_of_partial_reset
from .errors import CliError, Exit, complain, usage
from .progress import Progress
from .render import Output
from .session import WRITE_GRACE_S, CommandSession

if TYPE_CHECKING:
    from kvnode.client import Reading

BATCH_PATHS: Final = 5_000
"""The number of paths in one atomic batch."""
BATCH_BYTES: Final = 4 << 20
_SYSTEM: Final = "@"


async def delete_below(link: CommandSession, out: Output, path: Path, ack: str, *, sure: bool) -> None:
    """Delete `path` and its subtree, asking for confirmation unless `sure`.

    Raises CliError if there is nothing to delete or the user declines. If it ends early, it says how far it got.
    """
    from kvnode.client import Del

    link.warn_if_behind()
    total = None
    if not sure:
        async with link.client.tree(path, keys=True) as rows:
            total = sum([len(readings) async for readings in _batches(link.each(rows), path)])
        if not total:
            raise _nothing_at(path)
        _ask(path, total)
    deleted = batches = 0
    last: Path | None = None
    has_counter = False
    try:
        async with link.client.tree(path, keys=True) as rows:
            with Progress(total) as progress:
                async for readings in _batches(link.each(rows), path):
                    paths = [reading.path for reading in readings]
                    has_counter = has_counter or any(map(is_share, readings))
                    with link.limit(extra_s=WRITE_GRACE_S):
                        await link.client.batch([Del(below) for below in paths], ack=ack, timeout=link.timeout_s)
                    deleted += len(paths)
                    batches += 1
                    last = paths[-1]
                    progress.show(f"{counted(deleted, 'value')} deleted", deleted)
    except BaseException:
        if deleted:
            complain(f"stopped after deleting {counted(deleted, 'value')}, up to {last}; run it again for the rest")
        raise
    if not deleted:
        raise _nothing_at(path)
    if has_counter:
        await warn_of_partial_reset(link)
    row = {"path": str(path), "deleted": deleted, "batches": batches}
    out.one(row, lambda: f"{counted(deleted, 'value')} at and below {path} deleted")


async def _batches(rows: AsyncIterator[Reading], top: Path) -> AsyncIterator[list[Reading]]:
    """Group the readings into batches. If `top` is the root, the system tree is excluded."""
    readings: list[Reading] = []
    size = 0
    async for reading in rows:
        if top or reading.path[0] != _SYSTEM:
            readings.append(reading)
            size += len(reading.path.key)
        if len(readings) >= BATCH_PATHS or size >= BATCH_BYTES:
            yield readings
            readings = []
            size = 0
    if readings:
        yield readings


def _nothing_at(path: Path) -> CliError:
    return CliError(f"no value at or below {path}", Exit.NOT_FOUND)


def can_ask() -> bool:
    """Return True if a person is at the terminal."""
    return sys.stdin is not None and sys.stdin.isatty() and sys.stderr.isatty()


def _ask(path: Path, count: int) -> None:
    """Ask for confirmation. Raises CliError if the user declines or cannot be asked."""
    values = counted(count, "value")
    if not can_ask():
        raise usage(f"this would delete {values} at and below {path}; confirm with --yes")
    if not confirm(f"Delete {values} at and below {path}?"):
        raise CliError("nothing was deleted", Exit.NOT_FOUND)

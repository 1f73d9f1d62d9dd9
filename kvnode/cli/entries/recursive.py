"""``kv delete --recursive``: a path and everything below it."""

from __future__ import annotations

import sys
from collections.abc import Iterator
from contextlib import contextmanager
from dataclasses import dataclass
from typing import TYPE_CHECKING

from kvnode.cli.connecting.session import CommandSession
from kvnode.cli.entries.counter_hints import warn_of_partial_reset
from kvnode.cli.errors import CliError, Exit, usage
from kvnode.cli.output.progress import Progress
from kvnode.cli.output.render import Output
from kvnode.core.path import Path
from kvnode.data.system.prompts import confirm
from kvnode.data.text.plural import counted

if TYPE_CHECKING:
    from kvnode.client import Reading


async def delete_below(link: CommandSession, out: Output, path: Path, ack: str, *, sure: bool) -> None:
    """Delete `path` and its subtree, asking for confirmation unless `sure`.

    Raises CliError if there is nothing to delete or the user declines. If it ends early, it says how far it got.
    """
    from kvnode.cli.halfway import halfway
    from kvnode.client.subtrees import delete_listed, is_spared

    link.warn_if_behind()
    total = None
    if not sure:
        total = 0
        async with link.client.tree(path, keys=True) as rows:
            async for reading in link.each(rows):
                total += not is_spared(reading.path, path)
        if not total:
            raise _nothing_at(path)
        _ask(path, total)
    tally = _Tally(Progress(total))
    async with link.client.tree(path, keys=True) as rows:
        with halfway(), tally.progress:
            await delete_listed(
                link.client, path, link.each(rows), ack=ack, timeout_s=link.timeout_s, around=tally.deleting
            )
    if not tally.deleted:
        raise _nothing_at(path)
    if tally.has_counter:
        await warn_of_partial_reset(link)
    row = {"path": str(path), "deleted": tally.deleted, "batches": tally.batches}
    out.one(row, lambda: f"{counted(tally.deleted, 'value')} at and below {path} deleted")


@dataclass(slots=True)
class _Tally:
    """Counts and shows what has been deleted."""

    progress: Progress
    deleted: int = 0
    batches: int = 0
    has_counter: bool = False

    @contextmanager
    def deleting(self, batch: list[Reading]) -> Iterator[None]:
        from kvnode.cli.halfway import portion

        with portion("deleting", len(batch), "value", last=batch[-1].path):
            yield
        self.deleted += len(batch)
        self.batches += 1
        self.has_counter |= any(reading.is_counter for reading in batch)
        self.progress.show(f"{counted(self.deleted, 'value')} deleted", self.deleted)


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

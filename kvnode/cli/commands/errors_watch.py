"""``kv errors watch``: follow errors as they are raised, acknowledged and cleared."""

from __future__ import annotations

from collections.abc import AsyncIterator, Callable
from functools import partial
from typing import Any, Final

import anyio
import asyncclick as click

from kvnode.cli.arguments.rows import PATH
from kvnode.cli.command import command
from kvnode.cli.connecting.session import CommandSession
from kvnode.cli.console import Console
from kvnode.cli.errors import CliError, Exit
from kvnode.cli.output.render import Output
from kvnode.cli.output.stdout import while_read
from kvnode.cli.trust.sight import require, tell_unseen
from kvnode.core.path import Path
from kvnode.data.errors import ACKNOWLEDGED, ERRORS, Severity

from .errors import Explain, Trouble, explainer, place_of, severity_option


class Board:
    """Records and acknowledgements, which may arrive in any order. Reports those of severity `least` or above."""

    def __init__(self, least: Severity) -> None:
        self._least: Final = least
        self._records: dict[Path, Any] = {}
        self._known: dict[Path, Any] = {}

    def record(self, place: Path, value: Any) -> Trouble | None:
        """Update a record (None if deleted) and return what to report."""
        _keep(self._records, place, value)
        return self._trouble(place)

    def acknowledgement(self, place: Path, value: Any) -> Trouble | None:
        """Update the acknowledgement at `place` (None if deleted). Return the record if its state changed."""
        before = self._trouble(place)
        _keep(self._known, place, value)
        now = self._trouble(place)
        return now if now is not None and now.state != (before and before.state) else None

    def _trouble(self, place: Path) -> Trouble | None:
        found = Trouble.of(place, self._records.get(place), self._known.get(place))
        return found if found is not None and found.record.severity >= self._least else None


def _keep(values: dict[Path, Any], place: Path, value: Any) -> None:
    if value is None:
        values.pop(place, None)
    else:
        values[place] = value


@command("watch", examples=("kv errors watch", "kv errors watch onewire.house --severity error --format jsonl"))
@click.argument("subsystem", type=PATH, default=":")
@severity_option
async def watch(console: Console, subsystem: Path, severity: str) -> None:
    """Print current errors, then every new, repeated, acknowledged and resolved one, until Ctrl-C.

    With --format jsonl, each line is a record as in kv errors list.
    """
    console.endless = True
    out = console.output()
    board = Board(Severity.parse(severity) or Severity.INFO)
    top = place_of(subsystem)
    async with while_read(), console.session() as link, anyio.create_task_group() as tasks:
        with link.limit():
            await require(link.client, top)
            await tell_unseen(link.client, [top])
            show = partial(_print, out, await explainer(link.client))
        # Read the acknowledgements first, so that acknowledged errors are not printed as open.
        read = anyio.Event()
        tasks.start_soon(_follow_acknowledgements, link, ACKNOWLEDGED / top[len(ERRORS) :], board, show, read)
        with link.limit():
            await read.wait()
        is_live = False
        async for place, value in _changes(link, top):
            if place is None:
                is_live = True
                continue
            trouble = board.record(place, value)
            if is_live or (trouble is not None and trouble.state == "open"):
                show(trouble)
        raise CliError("the node closed the watch", Exit.UNREACHABLE)


async def _follow_acknowledgements(
    link: CommandSession, top: Path, board: Board, show: Callable[[Trouble | None], None], read: anyio.Event
) -> None:
    """Follow acknowledgements, and set `read` after the initial snapshot."""
    async for place, value in _changes(link, top):
        if place is None:
            read.set()
        else:
            show(board.acknowledgement(ERRORS / place[len(ACKNOWLEDGED) :], value))
    read.set()  # the watch on the records ends too, and reports it


async def _changes(link: CommandSession, top: Path) -> AsyncIterator[tuple[Path | None, Any]]:
    """Yield paths and values: the snapshot, a None path as marker, then changes (None for a delete)."""
    from kvnode.client import Change, Uptodate

    async with link.client.watch(top) as items:
        async for item in items:
            if isinstance(item, Uptodate):
                yield None, None
            elif isinstance(item, Change):
                yield item.path, None if item.deleted else item.value


def _print(out: Output, explain: Explain, trouble: Trouble | None) -> None:
    if trouble is not None:
        out.record(trouble.row(), partial(trouble.line, explain))

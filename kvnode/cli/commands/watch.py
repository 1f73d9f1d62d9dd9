"""``kv watch``: a snapshot, a marker, then every change."""

from __future__ import annotations

from datetime import UTC, datetime
from functools import partial
from typing import TYPE_CHECKING, Final

import asyncclick as click

from kvnode.cli.command import AFTER_DASHES, command
from kvnode.cli.console import Console
from kvnode.cli.ending import in_order
from kvnode.cli.errors import CliError, Exit, complain, usage
from kvnode.cli.handler import Handler
from kvnode.cli.hints import nothing_below
from kvnode.cli.render import short_value
from kvnode.cli.rows import below_argument, depth_option, keys_option, lease_text, pattern_option
from kvnode.cli.sight import tell_unseen
from kvnode.cli.stdout import while_read
from kvnode.cli.template import template_option, values_output
from kvnode.core.path import Path, Pattern
from kvnode.data.text.plural import counted

if TYPE_CHECKING:
    from kvnode.client import Change, Gap, Uptodate

if not TYPE_CHECKING:
    from kvnode.moved import names_of

    __getattr__ = names_of("kvnode.client.rows")  # re-exported for compatibility

_COLUMNS: Final = ("path", "value", "node", "tick", "time", "author", "deleted", "expired")


@command(
    "watch",
    examples=(
        "kv watch home",
        "kv watch home --pattern home.+.temp --format jsonl",
        "kv watch home.attic.temp --latest",
        "kv watch home --keys",
        "kv watch home --snapshot",
        "kv watch home.door -- printenv KV_VALUE",
    ),
)
@below_argument
@click.argument("program", nargs=-1, metavar="[-- COMMAND...]")
@pattern_option
@depth_option
@keys_option
@click.option("--latest", is_flag=True, help="Skip intermediate values when this command cannot keep up.")
@click.option("--snapshot", is_flag=True, help="Exit after the snapshot.")
@click.option("--count", type=click.IntRange(min=1), metavar="N", help="Exit after N changes following the snapshot.")
@click.option("--initial", is_flag=True, help="Also run COMMAND for the values that exist at the start.")
@template_option
async def watch(
    console: Console,
    path: Path,
    pattern: Pattern | None,
    depth: int | None,
    keys: bool,
    latest: bool,
    snapshot: bool,
    count: int | None,
    program: tuple[str, ...],
    initial: bool,
    template: str | None,
) -> None:
    """Print the values at and below PATH (default: all), a marker, then every change.

    With --format jsonl, each line has path, value (missing for a delete), node, tick, time and author. The line
    {"uptodate": true} ends the snapshot. If changes may have been missed, a line {"gap": REASON} says so. The command
    runs until Ctrl-C, and reconnects when the node goes away. With --keys no values are sent, and a delete has
    "deleted": true.

    With PATH -- COMMAND, run COMMAND for each change instead, one at a time. It gets the JSON line on standard input,
    and KV_PATH, KV_VALUE and KV_EVENT (set, delete or stale) in its environment. If it fails, the watch reports that
    and continues.
    """
    from kvnode.client import Change, Gap
    from kvnode.client.rows import change_row

    if program and program != click.get_current_context().meta[AFTER_DASHES]:
        raise usage(f"unexpected argument {program[0]!r}; to run a command, write kv watch PATH -- COMMAND")
    if program and template is not None:
        raise usage("--template and COMMAND cannot be combined")
    handler = Handler(program, keys=keys) if program else None
    console.endless = True
    out = values_output(console, template, _COLUMNS)
    end = _End(snapshot, count)

    async def handle(item: Change | Uptodate | Gap, address: str) -> None:
        if handler is None and not out.tabular:
            out.record(change_row(item, keys=keys), partial(_human, item))
        elif isinstance(item, Gap):
            complain(f"changes may have been missed: {item.reason}")
        elif isinstance(item, Change):
            if handler is None:
                out.record(change_row(item, keys=keys) | {"deleted": item.deleted}, str)
            elif end.is_current or initial or snapshot:
                await handler.run(item, address)

    async def follow() -> None:
        hint = nothing_below(path, pattern) if out.human else ""  # shown if the first item is the marker
        async with (
            while_read(),
            console.session() as link,
            link.client.watch(path, pattern=pattern, depth=depth, latest=latest, keys=keys) as changes,
        ):
            await tell_unseen(link.client, [path])
            async for change in changes:
                if hint and end.is_marker(change):
                    complain(hint)
                hint = ""
                await handle(change, link.address)
                if end.is_reached(change):
                    return
        raise CliError("the node closed the watch", Exit.UNREACHABLE)

    await (follow() if handler is None else in_order(follow))
    if handler is not None and handler.failures:
        raise CliError(f"{program[0]} failed {counted(handler.failures, 'time')}")


class _End:
    """The stop condition of a watch."""

    def __init__(self, snapshot: bool, count: int | None) -> None:
        self._snapshot = snapshot
        self._left = count
        self.is_current = False

    @staticmethod
    def is_marker(change: Change | Uptodate | Gap) -> bool:
        """Return True for the marker that ends the snapshot."""
        from kvnode.client import Uptodate

        return isinstance(change, Uptodate)

    def is_reached(self, change: Change | Uptodate | Gap) -> bool:
        """Count an item, and return True if it is the last one."""
        from kvnode.client import Change

        if self.is_marker(change):
            self.is_current = True
            return self._snapshot
        if self._left is None or not self.is_current or not isinstance(change, Change):
            return False
        self._left -= 1
        return self._left == 0


def _human(change: Change | Uptodate | Gap) -> str:
    from kvnode.client import MISSING, OMITTED, Gap, Uptodate

    if isinstance(change, Uptodate):
        return "-- up to date --"
    if isinstance(change, Gap):
        return f"-- gap: {change.reason} --"
    if not change.node:
        return f"--:--:--  {change.path} gone"
    clock = change.time.astimezone().strftime("%H:%M:%S")
    if change.value is OMITTED:
        what = "written"
    else:
        what = "deleted" if change.value is MISSING else f"= {short_value(change.value)}"
    if change.expired:
        what += f" (stale: {lease_text(change, datetime.now(UTC))})"
    by = f"{change.node}, {change.author}" if change.author else change.node
    return f"{clock}  {change.path} {what}  ({by})"

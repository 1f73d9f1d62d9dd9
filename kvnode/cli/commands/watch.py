"""``kv watch``: a snapshot, a marker, then every change."""

from __future__ import annotations

from collections.abc import Iterator
from contextlib import contextmanager
from functools import partial
from typing import TYPE_CHECKING, Final

import asyncclick as click

from kvnode.cli.arguments.hints import nothing_below, warn_if_outside
from kvnode.cli.arguments.idle_options import applies_only, overridden_by
from kvnode.cli.arguments.rows import below_argument, depth_option, keys_option, pattern_option
from kvnode.cli.command import AFTER_DASHES, command
from kvnode.cli.console import Console
from kvnode.cli.entries.described import may_be_group
from kvnode.cli.errors import CliError, Exit, complain, unwrap, usage
from kvnode.cli.output.stdout import while_read
from kvnode.cli.output.template import template_option, values_output
from kvnode.cli.trust.sight import tell_unseen
from kvnode.core.path import Path, Pattern
from kvnode.data.text.plural import counted

if TYPE_CHECKING:
    from kvnode.cli.connecting.session import CommandSession
    from kvnode.cli.processes.handler import Handler
    from kvnode.client import Change, Client, Gap, SavedWatch, Uptodate, WatchStream


_COLUMNS: Final = ("path", "value", "node", "tick", "time", "author", "deleted", "expired", "dot")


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
@click.option("--state", metavar="FILE", help="Start with only what has changed since the last run with this file.")
@click.option(
    "--allow-older", is_flag=True, help="Do not wait for a node that is behind; what it lacks counts as deleted."
)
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
    state: str | None,
    template: str | None,
    allow_older: bool = False,
) -> None:
    """Print the values at and below PATH (default: all), a marker, then every change.

    With --format jsonl, each line has path, value (missing for a delete), node, tick, time, author and dot. The line
    {"uptodate": true} ends the snapshot. If changes may have been missed, a line {"gap": REASON} says so. The command
    runs until Ctrl-C, and reconnects when the node goes away. With --keys no values are sent, and a delete has
    "deleted": true.

    With PATH -- COMMAND, run COMMAND for each change instead, one at a time. It gets the JSON line on standard input,
    and KV_PATH, KV_VALUE and KV_EVENT (set, delete or stale) in its environment. If it fails, the watch reports that
    and continues.

    With --state, the watch continues where its last run stopped, on any node. It reports the latest state of each path
    that has changed or was deleted since then, at least once. A change for which COMMAND has failed is reported again
    by the next run. If the node lacks changes that an earlier run has reported, the watch waits for it to catch up.
    After --timeout (default here: 10 s), it gives up with exit code 3.
    """
    from kvnode.cli.entries.watched import End, print_item
    from kvnode.client import Gap, SavedWatch
    from kvnode.client.streams import RESUME_WAIT_S

    warn_if_outside(path, pattern)
    overridden_by("--snapshot", "--count")
    if not program:
        applies_only("--initial", when="with a COMMAND")
    if program and program != click.get_current_context().meta[AFTER_DASHES]:
        raise usage(f"unexpected argument {program[0]!r}; to run a command, write kv watch PATH -- COMMAND")
    if program and template is not None:
        raise usage("--template and COMMAND cannot be combined")
    handler = _handler_for(program, keys=keys) if program else None
    console.endless = True
    out = values_output(console, template, _COLUMNS)
    end = End(snapshot, count)

    def open_watch(client: Client) -> WatchStream | SavedWatch:
        wait_s = console.timeout_s if console.timeout_given else RESUME_WAIT_S
        if state is None:
            start = partial(client.watch, unknown_as_deleted=allow_older)
            return start(path, pattern=pattern, depth=depth, latest=latest, keys=keys, wait_s=wait_s)
        resume = partial(client.resume_watch, state, allow_older=allow_older)
        return resume(path, pattern=pattern, depth=depth, latest=latest, keys=keys, wait_s=wait_s)

    async def follow() -> None:
        async with while_read(), console.session() as link, open_watch(link.client) as changes:
            saved = changes if isinstance(changes, SavedWatch) else None
            is_resumed = saved is not None and saved.is_resumed
            handles_snapshot = initial or snapshot or is_resumed
            is_group = await _name_members(link, path)
            may_be_empty = out.human and not is_resumed and not is_group
            await tell_unseen(link.client, [path])
            async for change in changes:
                if may_be_empty and end.is_marker(change) and (hint := nothing_below(path, pattern)):
                    complain(hint)
                may_be_empty = False
                if handler is None:
                    print_item(out, change, keys)
                elif end.is_current or handles_snapshot or isinstance(change, Gap):
                    await _handle(handler, change, link.address, saved)
                if end.is_reached(change):
                    return
        raise CliError("the node closed the watch", Exit.UNREACHABLE)

    with _advice_if_behind():
        if handler is None:
            await follow()
        else:
            from kvnode.cli.processes.ending import in_order

            await in_order(follow)
    if handler is not None and handler.failures:
        raise CliError(f"{program[0]} failed {counted(handler.failures, 'time')}")


async def _name_members(link: CommandSession, path: Path) -> bool:
    """Say what to watch in place of a group. Return False if `path` is not one."""
    if not path or not await may_be_group(link, path):
        return False
    from kvnode.client.points import members_of

    with link.limit():
        members = await members_of(link.client, path)
    if members:
        complain(f"{path} is a group; to see its state change, watch its members: {', '.join(map(str, members))}")
    return bool(members)


@contextmanager
def _advice_if_behind() -> Iterator[None]:
    from kvnode.client import Unavailable

    try:
        yield
    except Exception as raised:
        error = unwrap(raised)
        if not isinstance(error, Unavailable) or error.code != "behind":
            raise
        advice = "try again later, or add --allow-older if those changes are gone for good"
        raise CliError(f"{error}; {advice}", Exit.UNREACHABLE) from None


def _handler_for(program: tuple[str, ...], *, keys: bool) -> Handler:
    from kvnode.cli.processes.handler import Handler

    return Handler(program, keys=keys)


async def _handle(handler: Handler, item: Change | Uptodate | Gap, address: str, saved: SavedWatch | None) -> None:
    from kvnode.client import Change, Gap

    if isinstance(item, Gap):
        complain(f"changes may have been missed: {item.reason}")
    elif isinstance(item, Change):
        has_succeeded = await handler.run(item, address)
        if saved is not None and not has_succeeded:
            saved.redeliver()

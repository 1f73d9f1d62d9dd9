"""``kv event``: messages that are delivered to current listeners and never stored."""

from __future__ import annotations

from functools import partial
from typing import TYPE_CHECKING, Any, Final

import asyncclick as click

from kvnode.cli.arguments.hints import how_written, warn_if_outside
from kvnode.cli.arguments.rows import below_argument, path_argument, pattern_option, string_option, value_of
from kvnode.cli.command import KvGroup, Lazy, command
from kvnode.cli.console import Console
from kvnode.cli.errors import CliError, Exit, complain
from kvnode.cli.output.render import short_value
from kvnode.cli.output.stdout import while_read
from kvnode.core.path import Path, Pattern
from kvnode.data.text.value_text import to_data

if TYPE_CHECKING:
    from kvnode.client import EventItem

event: Final = KvGroup(
    "event",
    lazy={
        "send": Lazy("event:send", "Send an event."),
        "watch": Lazy("event:watch", "Print events as they arrive."),
    },
    help="Send and watch messages that are not stored.",
    examples=("kv event send home.bell pressed", "kv event watch home --format jsonl"),
)


@command("send", examples=("kv event send home.bell pressed", 'kv event send home.ir.:3 \'{"key": "mute"}\''))
@path_argument
@click.argument("value")
@string_option
async def send(console: Console, path: Path, value: str, as_text: bool) -> None:
    """Send VALUE as an event on PATH.

    Events reach all currently connected nodes in order, and are not stored. VALUE is parsed as in kv set.
    """
    parsed = await value_of(value, as_text)
    async with console.client() as client:
        await client.send(path, parsed)


@command("watch", examples=("kv event watch home", "kv event watch --pattern home.+.bell --format jsonl"))
@below_argument
@pattern_option
@click.option("--count", type=click.IntRange(min=1), metavar="N", help="Exit after N events.")
async def watch(console: Console, path: Path, pattern: Pattern | None, count: int | None) -> None:
    """Print events at and below PATH (default: all), until Ctrl-C.

    With --format jsonl, each line has path, value, node, seq and author.
    """
    warn_if_outside(path, pattern)
    console.endless = True
    out = console.output()
    seen = 0
    async with while_read(), console.session() as link, link.client.events(path, pattern) as events:
        if out.human and (hint := how_written(path, pattern)):
            complain(f"{path} is taken literally: {hint}")
        async for item in events:
            out.record(_row(item), partial(_human, item))
            seen += 1
            if seen == count:
                return
    raise CliError("the node closed the watch", Exit.UNREACHABLE)


def _row(item: EventItem) -> dict[str, Any]:
    return {
        "path": str(item.path),
        "value": to_data(item.value),
        "node": item.node,
        "seq": item.seq,
        "author": item.author,
    }


def _human(item: EventItem) -> str:
    by = f"{item.node}, {item.author}" if item.author else item.node
    return f"{item.path} : {short_value(item.value)}  ({by})"

"""``kv history``: show earlier versions of a value."""

from __future__ import annotations

import shlex
from datetime import UTC, datetime, tzinfo
from typing import TYPE_CHECKING, Final

import asyncclick as click

from kvnode.cli.arguments.hints import warn_if_no_point
from kvnode.cli.arguments.parsed import ParsedParam
from kvnode.cli.arguments.rows import path_argument
from kvnode.cli.command import command
from kvnode.cli.console import Console
from kvnode.cli.output.render import Output, short_value
from kvnode.cli.output.table import Table
from kvnode.core.path import Path
from kvnode.data.text.times import age
from kvnode.data.text.typed_times import typed_time

if TYPE_CHECKING:
    from kvnode.client import Client, History, Recorded


LIMIT: Final = 20


def time_in(text: str, zone: tzinfo | None = None) -> datetime:
    """Parse a time that was typed in `zone`, or else in the machine's. Raises ValueError."""
    try:
        return typed_time(text, datetime.now(UTC), zone).astimezone(UTC)
    except (ValueError, OverflowError):
        forms = "write how long ago (2h, 7d), or 2026-01-31 or 2026-01-31T12:30"
        raise ValueError(f"{text!r} is not a time; {forms}") from None


TIME: Final = ParsedParam("time", time_in)
"""A point in time: a duration ago, or a date and time."""


@command(
    "history",
    examples=(
        "kv history home.heating.set",
        "kv history home.heating.set --since 7d --limit 100",
        "kv history home.heating.set --format jsonl",
    ),
)
@path_argument
@click.option(
    "--limit",
    type=click.IntRange(min=1),
    default=LIMIT,
    show_default=True,
    metavar="N",
    help="Show at most N versions.",
)
@click.option("--since", type=TIME, metavar="TIME", help="Only versions written since then: 2h, 7d, 2026-01-31.")
async def history(console: Console, path: Path, limit: int, since: datetime | None) -> None:
    """Show the current and earlier values of PATH, newest first.

    History is enabled by entries below @.history, such as {"pattern": "home.#", "versions": 20}. Add "days" to limit
    its age. Each node keeps its own history. For a period in which it was disconnected, it has only the final values.
    """
    from kvnode.client.rows import recorded_row

    out = console.output()
    async with console.client() as client:
        found = await client.history(path, limit=limit, since=since)
        has_series = out.human and not found.past and await is_recorded(client, found)
    if not found.current and not found.past:
        await warn_if_no_point(console, path)
    if not out.human:
        out.many(recorded_row(recorded) for recorded in (*found.current, *found.past))
        return
    _table(out, found)
    if not found.past:
        out.line(no_past(found, is_recorded=has_series))


def _table(out: Output, found: History) -> None:
    now = datetime.now(UTC)
    current = {recorded.version.dot for recorded in found.current}
    table = Table(out, ("WRITTEN", "", "VALUE", "NODE", "AUTHOR", "DOT"))
    for recorded in (*found.current, *found.past):
        version = recorded.version
        mark = "now" if version.dot in current else ""
        table.add(age(version.time, now), mark, shown(recorded), version.node, version.author or "-", str(version.dot))
    table.end()
    if found.more:
        out.line("there are more versions; raise --limit to see them")


async def is_recorded(client: Client, found: History) -> bool:
    """Return True if a series agent has the past of a value whose node keeps none."""
    from .why_agents import has_series

    return found.keeps is None and await has_series(client, found.path)


def no_past(found: History, *, is_recorded: bool = False) -> str:
    """Explain why the node has no earlier versions."""
    if is_recorded:
        return f"the series agent records it; see kv series query {shlex.quote(str(found.path))}"
    if found.reading is not None and found.reading.is_counter:
        return f"no history is kept for {found.path}: it is a counter; the series agent can record its total"
    if found.path[:1] == ("@",) and found.path[1:2] != ("about",):
        return f"no history is kept for {found.path}: entries below @ have none"
    if found.keeps is None:
        return f"no history is kept for {found.path}; to turn it on, see kv history --help"
    return f"no earlier versions are recorded for {found.path}"


def shown(recorded: Recorded) -> str:
    """Format a version's value for display."""
    return "(deleted)" if recorded.version.deleted else short_value(recorded.version.value)

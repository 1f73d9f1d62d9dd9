"""``kv history``: show earlier versions of a value."""

from __future__ import annotations

from datetime import UTC, datetime
from typing import TYPE_CHECKING, Any, Final

import asyncclick as click

from kvnode.cli.command import command
from kvnode.cli.console import Console
from kvnode.cli.render import Output, short_value
from kvnode.cli.rows import path_argument
from kvnode.cli.table import Table
from kvnode.core.path import Path
from kvnode.data.text.times import age
from kvnode.data.text.typed_times import typed_time

if TYPE_CHECKING:
    from kvnode.client import History, Recorded

if not TYPE_CHECKING:
    from kvnode.moved import names_of

    __getattr__ = names_of("kvnode.client.rows")  # re-exported for compatibility

LIMIT: Final = 20


class SinceType(click.ParamType[datetime]):
    """A point in time: a duration ago, or a date and time."""

    name = "time"

    def convert(self, value: Any, param: click.Parameter | None, ctx: click.Context | None) -> datetime:
        """Parse a time, or fail with the expected syntax."""
        if isinstance(value, datetime):
            return value
        try:
            return typed_time(value, datetime.now(UTC)).astimezone(UTC)
        except (ValueError, OverflowError):
            self.fail(
                f"{value!r} is not a time; write how long ago (2h, 7d), or 2026-01-31 or 2026-01-31T12:30", param, ctx
            )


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
@click.option("--since", type=SinceType(), metavar="TIME", help="Only versions written since then: 2h, 7d, 2026-01-31.")
async def history(console: Console, path: Path, limit: int, since: datetime | None) -> None:
    """Show the current and earlier values of PATH, newest first.

    History is enabled by entries below @.history, such as {"pattern": "home.#", "versions": 20}. Add "days" to limit
    its age. Each node keeps its own history. For a period in which it was disconnected, it has only the final values.
    """
    from kvnode.client.rows import recorded_row

    out = console.output()
    async with console.client() as client:
        found = await client.history(path, limit=limit, since=since)
    if not out.human:
        out.many(recorded_row(recorded) for recorded in (*found.current, *found.past))
        return
    _table(out, found)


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
    if not found.past:
        out.line(no_past(found))


def no_past(found: History) -> str:
    """Explain why there is no history."""
    if found.keeps is None:
        return f"no history is kept for {found.path}; to enable it below @.history, see kv history --help"
    return f"no earlier versions are recorded for {found.path}"


def shown(recorded: Recorded) -> str:
    """Format a version's value for display."""
    return "(deleted)" if recorded.version.deleted else short_value(recorded.version.value)

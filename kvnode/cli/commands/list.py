"""``kv list``: the values below a path, in path order."""

from __future__ import annotations

from collections.abc import AsyncIterator
from datetime import UTC, datetime
from functools import lru_cache
from typing import TYPE_CHECKING

from kvnode.cli.arguments.rows import below_argument, depth_option, keys_option, pattern_option
from kvnode.cli.command import command
from kvnode.cli.console import Console
from kvnode.cli.entries.readings import advise, judged_readings, marked
from kvnode.cli.output.render import Output
from kvnode.cli.output.table import Table
from kvnode.cli.output.template import FIELDS, KEY_FIELDS, template_option, values_output
from kvnode.core.path import Path, Pattern
from kvnode.data.text.times import age

if TYPE_CHECKING:
    from kvnode.client import Reading, Verdict


@command(
    "list",
    examples=(
        "kv list home",
        "kv list home --pattern home.+.temp",
        "kv list --keys",
        "kv list --depth 2 --format jsonl",
        "kv list home --template '{path} is {value}'",
    ),
)
@below_argument
@pattern_option
@depth_option
@keys_option
@template_option
async def list_(
    console: Console, path: Path, pattern: Pattern | None, depth: int | None, keys: bool, template: str | None
) -> None:
    """List the values at and below PATH (default: all), in path order.

    (!) marks a value with concurrent versions, see kv conflicts. (stale), (lost), (fault), (missing) and (unknown) mark
    a value that cannot be trusted; kv why gives the reason. --keys lists paths only, which is quick even if the values
    are large.
    """
    from kvnode.client.rows import reading_row

    out = values_output(console, template, KEY_FIELDS if keys else FIELDS)
    async with judged_readings(console, path, pattern, depth, keys=keys) as rows:
        if out.human:
            if not await _table(out, rows, keys):
                await advise(console, out, path, pattern, depth)
            return
        with out.items() as write:
            async for reading, verdict in rows:
                write(reading_row(reading) if verdict is None else reading_row(reading) | verdict.row())


async def _table(out: Output, rows: AsyncIterator[tuple[Reading, Verdict | None]], keys: bool) -> int:
    """Print the rows and return their count."""
    count = 0
    now = datetime.now(UTC)
    age_of = lru_cache(256)(lambda ms: age(datetime.fromtimestamp(ms / 1000, UTC), now))
    table = Table(out, ("PATH", *(() if keys else ("VALUE",)), "AGE", "NODE", "AUTHOR"))
    async for r, verdict in rows:
        value = () if keys else (marked(r, verdict),)
        table.add(str(r.path), *value, age_of(r.time_ms), r.node, r.author or "-")
        count += 1
    table.end()
    return count

"""``kv tree``: the values below a path as a tree."""

from __future__ import annotations

from collections.abc import AsyncIterator
from datetime import UTC, datetime
from typing import TYPE_CHECKING, Any

from kvnode.cli.command import command
from kvnode.cli.console import Console
from kvnode.cli.readings import advise, marked, readings
from kvnode.cli.render import Output
from kvnode.cli.rows import below_argument, depth_option, pattern_option
from kvnode.cli.table import Outline
from kvnode.core.path import Path, Pattern
from kvnode.data.text.times import age
from kvnode.data.text.value_text import to_data

if TYPE_CHECKING:
    from kvnode.client import Reading


@command("tree", examples=("kv tree home", "kv tree --depth 2", "kv tree home --format json"))
@below_argument
@pattern_option
@depth_option
async def tree(console: Console, path: Path, pattern: Pattern | None, depth: int | None) -> None:
    """Show the values at and below PATH (default: all) as a tree.

    In machine formats, each level is an object with "element", "value" (if it has one) and "below".
    """
    out = console.output()
    async with readings(console, path, pattern, depth) as rows:
        if out.human:
            if not await _outline(out, path, rows):
                await advise(console, out, path, pattern)
            return
        top: dict[str, Any] = {"path": str(path)}
        async for reading in rows:
            _put(top, reading.path[len(path) :], reading)
    out.one(top, str)


async def _outline(out: Output, path: Path, rows: AsyncIterator[Reading]) -> int:
    """Print the tree and return the number of values."""
    count = 0
    now = datetime.now(UTC)
    outline = Outline(out)
    async for r in rows:
        elements = [str(Path((element,))) for element in r.path[len(path) :]]
        outline.add(elements, f" = {marked(r)}  ({age(r.time, now)})")
        count += 1
    outline.end(str(path))
    return count


def _put(top: dict[str, Any], elements: tuple[str | int, ...], reading: Reading) -> None:
    """Insert a reading; rows come in path order, so each level's last item is the one to look at."""
    at = top
    for element in elements:
        below: list[dict[str, Any]] = at.setdefault("below", [])
        name = str(Path((element,)))
        if not below or below[-1]["element"] != name:
            below.append({"element": name})
        at = below[-1]
    at["value"] = to_data(reading.value)
    if reading.conflict:
        at["conflict"] = True

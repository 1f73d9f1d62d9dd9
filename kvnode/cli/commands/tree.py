"""``kv tree``: the values below a path as a tree."""

from __future__ import annotations

from collections.abc import AsyncIterator
from contextlib import asynccontextmanager
from datetime import UTC, datetime
from typing import TYPE_CHECKING, Any, NamedTuple

from kvnode.cli.arguments.rows import below_argument, depth_option, pattern_option
from kvnode.cli.command import command
from kvnode.cli.console import Console
from kvnode.cli.entries.readings import advise, marked, readings
from kvnode.cli.output.render import Output
from kvnode.cli.output.table import Outline
from kvnode.core.path import Path, Pattern
from kvnode.data.text.plural import counted
from kvnode.data.text.times import age
from kvnode.data.text.value_text import to_data

if TYPE_CHECKING:
    from kvnode.client import Reading
    from kvnode.client.outline import Branch


class _Line(NamedTuple):
    """A path with its value, if it has one, and the number of values that --depth hides below it."""

    path: Path
    reading: Reading | None
    hidden: int = 0


@command("tree", examples=("kv tree home", "kv tree --depth 2", "kv tree home --format json"))
@below_argument
@pattern_option
@depth_option
async def tree(console: Console, path: Path, pattern: Pattern | None, depth: int | None) -> None:
    """Show the values at and below PATH (default: all) as a tree.

    With --depth, a branch that goes deeper is shown with the number of values below it. In machine formats, each level
    is an object with "element", "value" (if it has one), and "below" or that number as "count".
    """
    out = console.output()
    async with _lines(console, path, pattern, depth) as rows:
        if out.human:
            if not await _outline(out, path, rows):
                await advise(console, out, path, pattern)
            return
        top: dict[str, Any] = {"path": str(path)}
        async for line in rows:
            _put(top, line.path[len(path) :], line)
    out.one(top, str)


@asynccontextmanager
async def _lines(
    console: Console, path: Path, pattern: Pattern | None, depth: int | None
) -> AsyncIterator[AsyncIterator[_Line]]:
    if depth is None:
        async with readings(console, path, pattern, depth) as rows:
            yield (_Line(reading.path, reading) async for reading in rows)
        return
    async with console.session() as link, link.client.inspection.outline(path, pattern, depth) as items:
        link.warn_if_behind()
        yield _joined(link.each(items))


async def _joined(items: AsyncIterator[Reading | Branch]) -> AsyncIterator[_Line]:
    """Make one line of a value and the branch at the same path, which follows it."""
    from kvnode.client import Reading

    line: _Line | None = None
    async for item in items:
        if line is None or line.path != item.path:
            if line is not None:
                yield line
            line = _Line(item.path, None)
        line = line._replace(reading=item) if isinstance(item, Reading) else line._replace(hidden=item.values)
    if line is not None:
        yield line


async def _outline(out: Output, path: Path, rows: AsyncIterator[_Line]) -> int:
    """Print the tree and return the number of paths."""
    count = 0
    now = datetime.now(UTC)
    outline = Outline(out)
    async for line in rows:
        elements = [str(Path((element,))) for element in line.path[len(path) :]]
        text = "" if line.reading is None else f" = {marked(line.reading)}  ({age(line.reading.time, now)})"
        if line.hidden:
            text += f"  ({counted(line.hidden, 'value')} below)"
        outline.add(elements, text)
        count += 1
    outline.end(str(path))
    return count


def _put(top: dict[str, Any], elements: tuple[str | int, ...], line: _Line) -> None:
    """Insert a line; rows come in path order, so each level's last item is the one to look at."""
    at = top
    for element in elements:
        below: list[dict[str, Any]] = at.setdefault("below", [])
        name = str(Path((element,)))
        if not below or below[-1]["element"] != name:
            below.append({"element": name})
        at = below[-1]
    if line.hidden:
        at["count"] = line.hidden
    if line.reading is not None:
        at["value"] = to_data(line.reading.value)
        if line.reading.conflict:
            at["conflict"] = True

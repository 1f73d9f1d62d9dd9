"""Shared code for commands that list the values below a path."""

from __future__ import annotations

from collections.abc import AsyncIterator
from contextlib import asynccontextmanager
from datetime import UTC, datetime
from typing import TYPE_CHECKING

from kvnode.cli.arguments.hints import nothing_below, similar
from kvnode.cli.connecting.session import CommandSession
from kvnode.cli.console import Console
from kvnode.cli.entries.described import has_sources
from kvnode.cli.errors import complain
from kvnode.cli.output.render import Output, short_value
from kvnode.core.path import Path, Pattern

if TYPE_CHECKING:
    from kvnode.client import Reading, Verdict

CONFLICT_MARK = "(!)"
"""Follows a value that has concurrent versions."""
STALE_MARK = "(stale)"
"""Follows a value whose lease has expired."""


@asynccontextmanager
async def readings(
    console: Console, path: Path, pattern: Pattern | None, depth: int | None, *, keys: bool = False
) -> AsyncIterator[AsyncIterator[Reading]]:
    """Stream the readings in path order. The timeout applies to each one."""
    async with console.session() as link, _stream(link, path, pattern, depth, keys) as rows:
        yield rows


@asynccontextmanager
async def judged_readings(
    console: Console, path: Path, pattern: Pattern | None, depth: int | None, *, keys: bool = False
) -> AsyncIterator[AsyncIterator[tuple[Reading, Verdict | None]]]:
    """Like :func:`readings`, with the verdict on each value that an agent provides. `keys` leaves verdicts out."""
    async with console.session() as link:
        if keys or not await has_sources(link, path):
            async with _stream(link, path, pattern, depth, keys) as rows:
                yield ((row, None) async for row in rows)
            return
        from kvnode.client.points import load_points_below

        with link.limit():
            points = await load_points_below(link.client, path, depth)
        now = datetime.now(UTC)
        async with _stream(link, path, pattern, depth, keys) as rows:
            yield ((row, points.judge(row.path, row, now) if points.is_rated(row.path) else None) async for row in rows)


@asynccontextmanager
async def _stream(
    link: CommandSession, path: Path, pattern: Pattern | None, depth: int | None, keys: bool
) -> AsyncIterator[AsyncIterator[Reading]]:
    link.warn_if_behind()
    with link.limit():
        rows = link.client.tree(path, pattern=pattern, depth=depth, keys=keys)
        opened = await rows.__aenter__()
    try:
        yield link.each(opened)
    finally:
        await rows.__aexit__(None, None, None)


async def advise(console: Console, out: Output, path: Path, pattern: Pattern | None, depth: int | None = None) -> None:
    """Report that nothing was found, with hints about likely mistakes such as wildcards or slashes."""
    if line := nothing_below(path, pattern):
        out.line(line)
        return
    what = f"no values at or below {path}" if path else "no values"
    if pattern is not None:
        complain(f"{what} match {pattern.text}")
        return
    async with console.session() as link:
        if depth is not None and await link.client.children(path, limit=1):
            complain(f"all values lie deeper than --depth {depth}; kv tree {path} --depth {depth} names the branches")
            return
        meant = await similar(link, path)
    complain(f"{what}; did you mean {meant}?" if meant else what)


def marked(reading: Reading, verdict: Verdict | None = None) -> str:
    """Format the value, marking a conflict, and any quality but fresh."""
    text = short_value(reading.value)
    if reading.conflict:
        text += f" {CONFLICT_MARK}"
    if verdict is not None and not verdict.is_fresh:
        return f"{text} ({verdict.quality})"
    return f"{text} {STALE_MARK}" if reading.expired else text

"""``kv diff``: compare the contents of two nodes."""

from __future__ import annotations

from contextlib import AsyncExitStack
from datetime import UTC, datetime
from typing import TYPE_CHECKING, Any, Final

import anyio
import asyncclick as click

from kvnode.cli.arguments.rows import below_argument
from kvnode.cli.command import command
from kvnode.cli.connecting import session as sessions
from kvnode.cli.console import Console
from kvnode.cli.errors import CliError, Exit, explain, unwrap
from kvnode.cli.output.render import Output, short_value
from kvnode.cli.output.table import Table
from kvnode.core.path import Path
from kvnode.data.text.times import age

if TYPE_CHECKING:
    from kvnode.client import Client, Sibling
    from kvnode.client.diff import Comparison, Difference

LIMIT: Final = 1_000
"""The default for --limit."""
PATIENCE: Final = 10
"""A comparison takes many requests, so its timeout is this multiple of --timeout."""


@command(
    "diff",
    examples=(
        "kv diff 127.0.0.1:27590 127.0.0.1:27591",
        "kv diff attic.lan:27590 cellar.lan:27590 home.heating",
        "kv diff unix:/run/kvnode/a.sock unix:/run/kvnode/b.sock --format jsonl",
    ),
)
@click.argument("one")
@click.argument("other")
@below_argument
@click.option(
    "--limit", type=click.IntRange(min=1), default=LIMIT, show_default=True, metavar="N", help="Show at most N paths."
)
async def diff(console: Console, one: str, other: str, path: Path, limit: int) -> int:
    """Compare the values of two nodes at and below PATH (default: all).

    As with diff, the exit code is 0 if they are equal, 1 if they differ, and 2 on errors.

    Only fingerprints are sent where nodes agree, so comparing large trees is cheap. For each path that differs, both
    versions are shown. "not up to date yet" means ordinary replication lag. "diverged" means that both nodes know the
    same changes but hold different values; please report that.
    """
    try:
        return await _diff(console, (one, other), path, limit)
    except Exception as exc:
        _, text = explain(unwrap(exc))
        raise CliError(text, Exit.USAGE) from exc


async def _diff(console: Console, addresses: tuple[str, str], path: Path, limit: int) -> int:
    from kvnode.client import diff

    out = console.output()
    async with AsyncExitStack() as stack:
        links = [await stack.enter_async_context(sessions.open_node(address, console)) for address in addresses]
        clients = [link.client for link in links]
        sides = _Sides(clients, addresses)
        one, other = (client.inspection for client in clients)
        with anyio.fail_after(PATIENCE * console.timeout_s):
            found = await diff.compare(one, other, path, limit)
            rows = [row async for row in diff.differences(one, other, path, found)]
    if out.human:
        _show(out, sides, rows, found, path)
    else:
        out.many(sides.row(row) for row in rows)
    return Exit.NOT_FOUND if rows else Exit.OK


class _Sides:
    """Labels the two nodes by name, or by address if the names are equal (a clone, or the same node twice)."""

    def __init__(self, clients: list[Client], addresses: tuple[str, str]) -> None:
        nodes = [client.node for client in clients]
        self.names = nodes if nodes[0] != nodes[1] else list(addresses)

    def row(self, found: Difference) -> dict[str, Any]:
        """Return the machine-readable form."""
        from kvnode.client.rows import sibling_row

        nodes = [
            {"node": name, "unheard": unheard, "versions": [sibling_row(v) for v in versions]}
            for name, versions, unheard in zip(self.names, found.versions, found.unheard, strict=True)
        ]
        return {"path": str(found.path), "diverged": found.diverged, "nodes": nodes}


def _show(out: Output, sides: _Sides, rows: list[Difference], found: Comparison, path: Path) -> None:
    table = Table(out, ("PATH", "NODE", "VALUE", "DOT", "AGE", "AUTHOR", ""))
    now = datetime.now(UTC)
    for row in rows:
        shown = str(row.path)
        for name, versions, unheard in zip(sides.names, row.versions, row.unheard, strict=True):
            note = "not up to date yet" if unheard else "diverged" if row.diverged else ""
            for version in versions:
                table.add(shown, name, *_cells(version, now), note)
                shown = note = ""
            if not versions:
                table.add(shown, name, "(nothing)", "", "", "", note)
                shown = ""
    table.end()
    where = f" at and below {path}" if path else ""
    if not rows:
        out.line(f"{sides.names[0]} and {sides.names[1]} hold the same values{where}")
    elif found.more:
        out.line(f"showing only the first {len(rows)}; raise --limit to see more")


def _cells(version: Sibling, now: datetime) -> tuple[str, str, str, str]:
    value = "(deleted)" if version.deleted else short_value(version.value)
    return value, str(version.dot), age(version.time, now), version.author or "-"

"""``kv uses``."""

from __future__ import annotations

from collections.abc import Collection, Mapping
from typing import TYPE_CHECKING, Any

import asyncclick as click

from kvnode.cli.arguments.hints import warn_if_no_point
from kvnode.cli.arguments.rows import PATH
from kvnode.cli.command import command
from kvnode.cli.console import Console
from kvnode.cli.errors import Exit
from kvnode.core.path import Path
from kvnode.data.text.printable import printable

if TYPE_CHECKING:
    from kvnode.client import Client


@command("uses", examples=("kv uses home.hall.lamp", "kv uses home.hall --format json"))
@click.argument("path", type=PATH)
async def uses(console: Console, path: Path) -> Exit:
    """List the bindings, rules and dashboards that read or write PATH, or anything below it.

    Patterns with wildcards count only if PATH exists. The exit code is 1 if nothing uses it.
    """
    from kvagents.framework.running.edits import read_surroundings
    from kvagents.framework.running.survey import survey
    from kvhouse.planning.tree import READ_S, rows_below

    async with console.session() as link:
        with link.limit(READ_S):
            entries = await read_surroundings(link.client)
        existing = await rows_below(link, path)
    found = sorted({use.row(path) for use in survey(entries).touching(path, existing)})
    if not found and not existing:
        await warn_if_no_point(console, path)
    out = console.output()
    if found or not out.human:
        rows = [dict(zip(("entry", "mode", "pattern"), row, strict=True)) for row in found]
        out.one(rows, lambda: "\n".join(printable(" ".join(row)) for row in found))
    return Exit.OK if found else Exit.NOT_FOUND


async def configuration_warnings(client: Client, top: Path) -> list[str]:
    """Return a line for each likely mistake in the entries around `top`. ``kv`` calls this after a write."""
    from kvagents.framework.running.lint_tree import lint_tree

    return [str(warning) for warning in await lint_tree(client, top)]


async def planned_findings(client: Client) -> list[tuple[str, str, str, str]]:
    """Return the findings that need the plans of the agents. ``kv doctor`` calls this."""
    from kvhouse.commands import advice

    return await advice.planned_findings(client)


async def affected_entries(client: Client, written: Mapping[Path, Any], deleted: Collection[Path]) -> list[str]:
    """Return a line for each entry that an edit would affect. :mod:`kvnode.cli.checks.dependents` calls this."""
    from kvagents.framework.running.consequences import affected_by
    from kvagents.framework.running.edits import Edit
    from kvhouse.planning.lost_controls import lost_controls

    edit = Edit(written, deleted)
    lines = [str(affected) for affected in await affected_by(client, edit)]
    return [*lines, *await lost_controls(client, edit)] if written else lines

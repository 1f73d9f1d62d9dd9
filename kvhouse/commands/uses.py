"""``kv uses``."""

from __future__ import annotations

import asyncclick as click

from kvnode.cli.command import command
from kvnode.cli.console import Console
from kvnode.cli.errors import Exit
from kvnode.cli.rows import PATH
from kvnode.cli.text import printable
from kvnode.core.path import Path


@command("uses", examples=("kv uses home.hall.lamp", "kv uses home.hall --format json"))
@click.argument("path", type=PATH)
async def uses(console: Console, path: Path) -> Exit:
    """List the bindings, rules and dashboards that read or write PATH, or anything below it.

    Patterns with wildcards count only if PATH exists. The exit code is 1 if nothing uses it.
    """
    from kvagents.framework.running.survey import survey
    from kvhouse.tree import read_tree, rows_below

    async with console.session() as link:
        tree, existing = await read_tree(link), await rows_below(link, path)
    touching = survey(tree.values).touching(path, existing)
    found = sorted({(str(use.entry), use.mode, use.pattern.text) for use in touching})
    out = console.output()
    if found or not out.human:
        rows = [dict(zip(("entry", "mode", "pattern"), row, strict=True)) for row in found]
        out.one(rows, lambda: "\n".join(printable(" ".join(row)) for row in found))
    return Exit.OK if found else Exit.NOT_FOUND

"""``kv gc``: why a deleted path is still remembered."""

from __future__ import annotations

import asyncclick as click

from kvnode.cli.arguments.rows import PATH
from kvnode.cli.command import command
from kvnode.cli.console import Console
from kvnode.cli.errors import usage
from kvnode.core.path import Path
from kvnode.data.text.printable import printable


@command("gc", examples=("kv gc --explain home.attic.temp", "kv gc --explain home.attic.temp --format json"))
@click.option("--explain", "path", type=PATH, metavar="PATH", help="The path to explain.")
async def gc(console: Console, path: Path | None) -> None:
    """Explain why a deleted path is still remembered.

    A tombstone is removed once all members have the delete on disk. This command lists what it is waiting for.
    """
    if path is None:
        raise usage("give the path to explain: kv gc --explain PATH")
    async with console.client() as client:
        found = await client.gc_explain(path)
    lines = found or [f"nothing is kept for {path}: it was forgotten, or never deleted"]
    console.answer({"path": str(path), "explanation": found}, "\n".join(map(printable, lines)))

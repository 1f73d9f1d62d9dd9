"""``kv undo``: restore the previous value."""

from __future__ import annotations

import asyncclick as click

from kvnode.cli.arguments.rows import DOT, ack_option, path_argument
from kvnode.cli.command import command
from kvnode.cli.connecting.session import CommandSession
from kvnode.cli.console import Console
from kvnode.cli.entries.writing import warn_of_dependents, write_limit
from kvnode.cli.output.render import short_value
from kvnode.core.path import Path
from kvnode.core.ticks import Dot


@command("undo", examples=("kv undo home.heating.set", "kv undo home.heating.set --to attic~0123456789abcdef:7"))
@path_argument
@click.option("--to", type=DOT, metavar="DOT", help="Go back to this change.")
@ack_option
async def undo(console: Console, path: Path, to: Dot | None, ack: str) -> None:
    """Write the previous value of PATH again, as a new change.

    This requires history (see kv history). The undo is recorded too, so a second undo reverts the first. If there was
    no previous value, the path is deleted. --to goes back to the change DOT, as printed by kv history. If PATH changes
    in the meantime, nothing is written and the exit code is 4.
    """
    from kvnode.client.rows import written_row

    out = console.output()
    async with console.session() as link:
        if path[:1] in (("agent",), ("@",)):
            await _warn_first(link, path, to)
        with write_limit(link, out, path):
            former, written = await link.client.undo(path, to, ack=ack, timeout=link.timeout_s)
    said = "deleted" if former.deleted else f"= {short_value(former.value)}"
    row = written_row(path, written) | {"undone_to": str(former.dot)}
    out.one(row, lambda: f"{path} {said}, as in {former.dot}  ({written.dot})")


async def _warn_first(link: CommandSession, path: Path, to: Dot | None) -> None:
    from kvnode.cli.checks.dependents import warn_of_deletion
    from kvnode.client.api import MOST_RECALLED

    with link.limit():
        former = (await link.client.history(path, limit=MOST_RECALLED)).former(to)
    if former.deleted:
        await warn_of_deletion(link, path)
    else:
        await warn_of_dependents(link, path, former.value)

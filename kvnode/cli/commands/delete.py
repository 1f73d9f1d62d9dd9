"""``kv delete``: delete a value or a subtree."""

from __future__ import annotations

from typing import TYPE_CHECKING

import asyncclick as click

from kvnode.cli.arguments.hints import existing
from kvnode.cli.arguments.rows import ack_option, path_argument
from kvnode.cli.command import command
from kvnode.cli.connecting.session import CommandSession
from kvnode.cli.console import Console
from kvnode.cli.entries.counter_hints import is_counter, warn_of_partial_reset
from kvnode.cli.entries.recursive import can_ask, delete_below
from kvnode.cli.entries.writing import expect_option, expected, write_and_print
from kvnode.cli.errors import CliError, Exit, usage
from kvnode.core.path import Path
from kvnode.core.ticks import Dot
from kvnode.data.system.prompts import confirm

if TYPE_CHECKING:
    from kvnode.client import Written


@command(
    "delete",
    examples=(
        "kv delete home.attic.temp",
        "kv delete home.attic.temp --ack peer:1",
        "kv delete --recursive home.attic --yes",
    ),
)
@path_argument
@ack_option
@expect_option
@click.option("--recursive", "-r", is_flag=True, help="Also delete everything below PATH.")
@click.option("--yes", "sure", is_flag=True, help="Do not ask for confirmation.")
async def delete(console: Console, path: Path, ack: str, expect: tuple[Dot, ...], recursive: bool, sure: bool) -> None:
    """Delete the value at PATH.

    A concurrent write on another node is kept, and shown as a conflict. If there is no value, the exit code is 1.
    If rules use the helper or device at PATH, the command names them first, and at a terminal asks for confirmation.

    --recursive also deletes everything below PATH, in atomic batches of up to 5000 values. Values written in the
    meantime may remain. It asks for confirmation unless --yes is given. Deleting the root keeps the system tree below
    @.
    """
    from kvnode.cli.checks.dependents import warn_of_deletion

    if recursive:
        if expect:
            raise usage("--expect and --recursive cannot be combined")
        async with console.session() as link:
            await warn_of_deletion(link, path, below=True)
            await delete_below(link, console.output(), path, ack, sure=sure)
        return

    async def write(link: CommandSession) -> Written:
        wanted = expected(expect, absent=False)
        if wanted is None:
            await existing(link, path)
        return await link.client.delete(path, ack=ack, timeout=link.timeout_s, expect=wanted)

    async with console.session() as link:
        is_in_use = await warn_of_deletion(link, path)
        must_ask = is_in_use and not sure and can_ask()
        if must_ask and not confirm(f"Delete {path}?"):
            raise CliError("nothing was deleted", Exit.NOT_FOUND)
        was_counter = await is_counter(link, path)
        await write_and_print(link, console.output(), path, write, f"{path} deleted")
        if was_counter:
            await warn_of_partial_reset(link)

"""``kv delete``: delete a value or a subtree."""

from __future__ import annotations

from typing import TYPE_CHECKING

import asyncclick as click

from kvnode.cli.command import command
from kvnode.cli.console import Console
from kvnode.cli.errors import usage
from kvnode.cli.hints import existing
from kvnode.cli.recursive import delete_below
from kvnode.cli.rows import ack_option, path_argument
from kvnode.cli.session import CommandSession
from kvnode.cli.writing import expect_option, expected, write_one
from kvnode.core.path import Path
from kvnode.core.ticks import Dot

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

    --recursive also deletes everything below PATH, in atomic batches of up to 5000 values. Values written in the
    meantime may remain. It asks for confirmation unless --yes is given. Deleting the root keeps the system tree below
    @.
    """
    if recursive:
        if expect:
            raise usage("--expect and --recursive cannot be combined")
        async with console.session() as link:
            await delete_below(link, console.output(), path, ack, sure=sure)
        return

    async def write(link: CommandSession) -> Written:
        wanted = expected(expect, absent=False)
        if wanted is None:
            await existing(link, path)
        return await link.client.delete(path, ack=ack, timeout=link.timeout_s, expect=wanted)

    await write_one(console, path, write, f"{path} deleted")

"""``kv add``: add to a number, by compare-and-set."""

from __future__ import annotations

from typing import TYPE_CHECKING

import asyncclick as click

from kvnode.cli.arguments.rows import NUMBER, ack_option, path_argument
from kvnode.cli.command import command
from kvnode.cli.connecting.session import CommandSession
from kvnode.cli.console import Console
from kvnode.cli.entries.counter_hints import is_counter
from kvnode.cli.entries.writing import write_limit
from kvnode.core.path import Path

if TYPE_CHECKING:
    from kvnode.client import Written


@command("add", examples=("kv add home.attic.target -0.5", "kv add home.door.openings 1 --counter"))
@path_argument
@click.argument("amount", metavar="N", type=NUMBER)
@click.option("--counter", is_flag=True, help="Make PATH a counter, unless it is one already.")
@ack_option
async def add(console: Console, path: Path, amount: float, counter: bool, ack: str) -> None:
    """Add N to the number at PATH, and print the sum. A missing value counts as 0.

    Additions on one node are atomic: none is lost. Concurrent additions on different nodes become a conflict. Use
    --counter to have them all count, even those made during a network cut. A lease keeps its remaining time.
    """
    from kvnode.client.counters import increment
    from kvnode.client.rows import written_row

    out = console.output()
    async with console.session() as link:
        counter = counter or await is_counter(link, path)
        with write_limit(link, out, path):
            if counter:
                total, written = await increment(link.client, path, amount, ack, link.timeout_s)
            else:
                total, written = await add_to(link, path, amount, ack)
    out.one(written_row(path, written) | {"value": total}, lambda: str(total))


async def add_to(link: CommandSession, path: Path, amount: float, ack: str) -> tuple[float, Written]:
    """Add, retrying while other writers get in between. Returns the sum and the write."""
    from kvnode.client.updates import plus, update

    return await update(link.client, path, lambda value: plus(path, value, amount), ack, link.timeout_s)

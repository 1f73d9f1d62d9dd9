"""``kv add``: add to a number, by compare-and-set."""

from __future__ import annotations

import math
import random
from decimal import Decimal
from typing import TYPE_CHECKING, Final

import anyio
import asyncclick as click

from kvnode.cli.command import command
from kvnode.cli.console import Console
from kvnode.cli.errors import CliError, Exit
from kvnode.cli.rows import NUMBER, ack_option, path_argument
from kvnode.cli.session import WRITE_GRACE_S, CommandSession
from kvnode.cli.writing import print_unacked, successor
from kvnode.core.path import Path

if TYPE_CHECKING:
    from kvnode.client import Put, Written

MAX_PAUSE_S: Final = 0.02
"""The longest pause between attempts. Pauses are random, so that competing writers fall out of step."""


@command("add", examples=("kv add home.door.openings 1", "kv add home.attic.target -0.5"))
@path_argument
@click.argument("amount", metavar="N", type=NUMBER)
@ack_option
async def add(console: Console, path: Path, amount: float, ack: str) -> None:
    """Add N to the number at PATH, and print the sum. A missing value counts as 0.

    Additions on one node are atomic: none is lost. Concurrent additions on different nodes become a conflict, so give
    each node its own counter. A lease keeps its remaining time.
    """
    from kvnode.client import AckTimeout
    from kvnode.client.rows import written_row

    out = console.output()
    async with console.session() as link:
        try:
            total, written = await add_to(link, path, amount, ack)
        except AckTimeout as error:
            print_unacked(out, path, error)
            raise
    out.one(written_row(path, written) | {"value": total}, lambda: str(total))


async def add_to(link: CommandSession, path: Path, amount: float, ack: str) -> tuple[float, Written]:
    """Add, retrying while other writers get in between. Returns the sum and the write."""
    from kvnode.client import CasFailed

    deadline = anyio.current_time() + link.timeout_s
    while anyio.current_time() < deadline:
        with link.limit(extra_s=WRITE_GRACE_S):
            put = await _increment(link, path, amount)
            try:
                return put.value, (await link.client.batch([put], ack=ack, timeout=link.timeout_s))[0]
            except CasFailed:
                await anyio.sleep(random.uniform(0, MAX_PAUSE_S))
    raise CliError(f"{path} kept changing for {link.timeout_s:g} s; nothing was added", Exit.REFUSED)


async def _increment(link: CommandSession, path: Path, amount: float) -> Put:
    from kvnode.client import ABSENT, NotFound, Put

    try:
        reading = await link.client.get(path)
    except NotFound:
        return Put(path, amount, ABSENT)
    if type(reading.value) not in (int, float):
        raise CliError(f"the value at {path} is not a number", Exit.REFUSED)
    if isinstance(reading.value, int) and isinstance(amount, int):
        return successor(reading, path, reading.value + amount, reading)
    total = float(Decimal(str(reading.value)) + Decimal(str(amount)))  # 0.1 + 0.2 is 0.3
    if not math.isfinite(total):
        raise CliError(f"the sum at {path} would be {total}", Exit.REFUSED)
    return successor(reading, path, total, reading)

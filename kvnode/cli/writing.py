"""Shared code for commands that write one value."""

from __future__ import annotations

from contextlib import contextmanager
from datetime import UTC, datetime
from typing import TYPE_CHECKING, Any

import asyncclick as click

from kvnode.cli.console import Console
from kvnode.cli.errors import CliError, Exit, usage
from kvnode.cli.render import Output
from kvnode.cli.rows import DOT
from kvnode.cli.session import WRITE_GRACE_S, CommandSession
from kvnode.core.path import Path
from kvnode.core.ticks import Dot

if TYPE_CHECKING:
    from collections.abc import Awaitable, Callable, Iterator

    from kvnode.client import Absent, Expect, Put, Reading, Written


expect_option = click.option(
    "--expect",
    type=DOT,
    multiple=True,
    metavar="DOT",
    help="Write only if these are the current versions (compare-and-set). Can be repeated.",
)
absent_option = click.option("--if-absent", is_flag=True, help="Write only if there is no value.")


def expected(dots: tuple[Dot, ...], absent: bool) -> Expect:
    """Return the compare-and-set condition for --expect and --if-absent."""
    from kvnode.client import ABSENT

    if dots and absent:
        raise usage("--expect and --if-absent cannot be combined")
    if absent:
        return ABSENT
    return frozenset(dots) if dots else None


def successor(old: Reading, path: Path, value: Any, expect: Reading | Absent | None) -> Put:
    """Build a write that replaces `old` and keeps its expiry and remaining lease.

    Raises CliError rather than drop a concurrent value or revive a stale one.
    """
    from kvnode.client import Put

    if len(old.dots) > 1 and old.conflict:
        raise CliError(f"{old.path} has concurrent values; choose one first with kv conflicts resolve", Exit.REFUSED)
    if old.expired:
        raise CliError(f"{old.path} is stale: its lease has run out", Exit.REFUSED)
    ttl_ms = None if old.until is None else max(int((old.until - datetime.now(UTC)).total_seconds() * 1000), 1)
    return Put(path, value, expect, old.expiry, ttl_ms)


async def write_one(
    console: Console, path: Path, write: Callable[[CommandSession], Awaitable[Written]], said: str
) -> None:
    """Write and print the dot, even if the write was applied but not acknowledged in time."""
    async with console.session() as link:
        await write_and_print(link, console.output(), path, write, said)


async def write_and_print(
    link: CommandSession, out: Output, path: Path, write: Callable[[CommandSession], Awaitable[Written]], said: str
) -> None:
    """Like :func:`write_one`, in an open session."""
    from kvnode.client.rows import written_row

    with write_limit(link, out, path):
        written = await write(link)
    how = "unchanged, " if written.unchanged else ""
    out.one(written_row(path, written), lambda: f"{said}  ({how}{written.dot})")


@contextmanager
def write_limit(link: CommandSession, out: Output, path: Path) -> Iterator[None]:
    """Apply the timeout to a write, and print its dot if only the acknowledgement is missing."""
    try:
        with link.limit(extra_s=WRITE_GRACE_S):
            yield
    except Exception as exc:
        print_unacked(out, path, exc)
        raise


def print_unacked(out: Output, path: Path, exc: Exception) -> None:
    """After an ack timeout, print the applied write's dot. Does so only in machine formats."""
    if getattr(exc, "code", None) == "ack_timeout" and not out.human:
        row: dict[str, Any] = {"path": str(path), "dot": str(getattr(exc, "dot", "")), "acked": False}
        out.one(row, str)

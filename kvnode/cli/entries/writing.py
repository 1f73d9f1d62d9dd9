"""Shared code for commands that write one value."""

from __future__ import annotations

from contextlib import contextmanager
from typing import TYPE_CHECKING, Any

import asyncclick as click

from kvnode.cli.arguments.rows import DOT
from kvnode.cli.connecting.session import WRITE_GRACE_S, CommandSession
from kvnode.cli.console import Console
from kvnode.cli.errors import complain, usage
from kvnode.cli.output.render import Output
from kvnode.core.path import Path
from kvnode.core.ticks import Dot

if TYPE_CHECKING:
    from collections.abc import Awaitable, Callable, Iterator

    from kvnode.client import Expect, Written


expect_option = click.option(
    "--expect",
    type=DOT,
    multiple=True,
    metavar="DOT",
    help="Write only if these are the current versions (compare-and-set). Can be repeated.",
)
absent_option = click.option("--if-absent", is_flag=True, help="Write only if this node has no value.")


def expected(dots: tuple[Dot, ...], absent: bool) -> Expect:
    """Return the compare-and-set condition for --expect and --if-absent."""
    from kvnode.client import ABSENT

    if dots and absent:
        raise usage("--expect and --if-absent cannot be combined")
    if absent:
        return ABSENT
    return frozenset(dots) if dots else None


async def warn_of_dependents(link: CommandSession, path: Path, value: Any) -> None:
    """Warn of the rules that a device's new name, room or request would affect, and of what an edit leaves on."""
    if path[:2] in (("@", "about"), ("agent", "rules")) or await _may_change_bindings(link, path, value):
        from kvnode.cli.checks.dependents import warn_of_edit

        await warn_of_edit(link, {path: value})


async def _may_change_bindings(link: CommandSession, path: Path, value: Any) -> bool:
    """Return False for an agent's entry that is merely added, which spares planning all agents."""
    if path[:1] != ("agent",):
        return False
    if isinstance(value, dict) and not value.keys().isdisjoint(("adopt_device", "enabled")):
        return True
    from kvnode.cli.checks.dependents import known_to_agents

    return bool(await known_to_agents(link, path, below=True))


async def warn_of_mistakes(link: CommandSession, path: Path, value: Any) -> None:
    """Warn if the reader of an entry below ``agent`` or ``@`` will reject or ignore it."""
    if path[:1] in (("agent",), ("@",)):
        from kvnode.cli.checks.entry_checks import review

        for line in await review(link, path, value):
            complain(line)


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

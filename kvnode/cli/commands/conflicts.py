"""``kv conflicts``: list and resolve conflicts left by concurrent writes."""

from __future__ import annotations

from collections.abc import Sequence
from datetime import UTC, datetime
from typing import TYPE_CHECKING, Any, Final

import asyncclick as click

from kvnode.cli.arguments.idle_options import only_with
from kvnode.cli.arguments.rows import ack_option, path_argument, string_option, value_of
from kvnode.cli.command import KvGroup, Lazy, command
from kvnode.cli.connecting.session import CommandSession
from kvnode.cli.console import Console
from kvnode.cli.entries.writing import write_limit
from kvnode.cli.errors import CliError, Exit, usage
from kvnode.cli.output.render import Output, short_value
from kvnode.cli.output.table import Table
from kvnode.core.path import Path
from kvnode.data.text.times import age

if TYPE_CHECKING:
    from kvnode.client import Reading, Sibling

conflicts: Final = KvGroup(
    "conflicts",
    lazy={
        "list": Lazy("conflicts:list_", "List all conflicts."),
        "show": Lazy("conflicts:show", "Show the versions at one path."),
        "resolve": Lazy("conflicts:resolve", "Choose the value to keep."),
    },
    help="""Show and resolve concurrent values.

    A conflict loses nothing and blocks nothing. The path reads as one of its versions, chosen by its policy, and the
    next write ends the conflict. Use this command to decide yourself.""",
    examples=("kv conflicts list", "kv conflicts show home.heating.set"),
)


def conflict_row(reading: Reading) -> dict[str, Any]:
    """Return a row with a path and all its versions, winner first."""
    from kvnode.client.rows import siblings_rows

    return {"path": str(reading.path), "siblings": siblings_rows(reading)}


def _print(out: Output, readings: Sequence[Reading]) -> None:
    now = datetime.now(UTC)
    table = Table(out, ("PATH", "", "VALUE", "DOT", "AGE", "AUTHOR"))
    for reading in readings:
        for at, sibling in enumerate(reading.siblings):
            value = "(deleted)" if sibling.deleted else short_value(sibling.value)
            if reading.cut and at:
                value = "(too large to show)"
            first = ("", "") if at else (str(reading.path), "winner")
            table.add(*first, value, str(sibling.dot), age(sibling.time, now), sibling.author or "-")
    table.end()


@command("list", examples=("kv conflicts list", "kv conflicts list --format jsonl"))
async def list_(console: Console) -> None:
    """List all conflicts. With --format jsonl, each line has path and siblings."""
    out = console.output()
    async with console.session() as link:
        link.warn_if_behind()
        with link.limit():
            found = await link.client.conflicts()
    if not out.human:
        out.many(conflict_row(reading) for reading in found)
    elif found:
        _print(out, found)
    else:
        out.line("no conflicts")


async def _find(link: CommandSession, path: Path) -> Reading:
    """Read the conflict at `path`. A write that raced a delete is found too, because the path still has a value."""
    with link.limit():
        reading = await link.client.get(path)
    if not reading.conflict:
        raise CliError(f"no conflict at {path}", Exit.NOT_FOUND)
    return reading


@command("show", examples=("kv conflicts show home.heating.set", "kv conflicts show home.heating.set --format json"))
@path_argument
async def show(console: Console, path: Path) -> None:
    """Show the versions at PATH. If there is no conflict, the exit code is 1."""
    out = console.output()
    async with console.session() as link:
        reading = await _find(link, path)
    if out.human:
        _print(out, [reading])
    else:
        out.one(conflict_row(reading), str)


@command(
    "resolve",
    examples=(
        "kv conflicts resolve home.heating.set --take attic~0123456789abcdef:7",
        "kv conflicts resolve home.heating.set --value 20.5",
        "kv conflicts resolve home.heating.set --delete",
    ),
)
@path_argument
@click.option("--take", metavar="DOT", help="Keep this version.")
@click.option("--value", metavar="VALUE", help="Write this value, parsed as in kv set.")
@click.option("--delete", "remove", is_flag=True, help="Delete all versions.")
@string_option
@ack_option
async def resolve(
    console: Console, path: Path, take: str | None, value: str | None, remove: bool, as_text: bool, ack: str
) -> None:
    """Resolve the conflict at PATH by keeping one version, writing a new value, or deleting it.

    DOT is a version as printed by kv conflicts show. A unique prefix, such as the node's name, is enough. If the
    versions change in the meantime, nothing is written and the exit code is 4. If there is no conflict, the exit code
    is 1.
    """
    from kvnode.client.rows import written_row

    only_with("--value", "--string")
    if (take is not None) + (value is not None) + remove != 1:
        raise usage("give exactly one of --take, --value and --delete")
    wanted = None if value is None else await value_of(value, as_text)
    out = console.output()
    async with console.session() as link:
        reading = await _find(link, path)
        if take is not None:
            taken = _taken(reading, take)
            remove, wanted = taken.deleted, taken.value
        with write_limit(link, out, path):
            if remove:
                written = await link.client.delete(path, ack=ack, timeout=link.timeout_s, expect=reading.dots)
            else:
                written = await link.client.set(path, wanted, ack=ack, timeout=link.timeout_s, expect=reading.dots)
    said = "deleted" if remove else f"= {short_value(wanted)}"
    out.one(written_row(path, written), lambda: f"{path} {said}  ({written.dot})")


def _taken(reading: Reading, text: str) -> Sibling:
    """Find the version that `text` names by its dot or a unique prefix."""
    whole = [s for s in reading.siblings if str(s.dot) == text]
    found = whole or [s for s in reading.siblings if str(s.dot).startswith(text)]
    if len(found) == 1:
        if reading.cut and found[0] != reading.siblings[0]:
            raise CliError(f"the versions at {reading.path} are too large for --take; use --value")
        return found[0]
    dots = ", ".join(str(s.dot) for s in reading.siblings)
    many = "matches several" if found else "is not one"
    raise usage(f"{text!r} {many} of the versions at {reading.path}: {dots}")

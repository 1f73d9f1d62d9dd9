"""``kv quarantine``: inspect and restore values that the node dropped without a write."""

from __future__ import annotations

from datetime import UTC, datetime
from typing import TYPE_CHECKING, Any, Final

import asyncclick as click

from kvnode.cli.arguments.rows import ack_option
from kvnode.cli.command import KvGroup, Lazy, command
from kvnode.cli.connecting.session import WRITE_GRACE_S
from kvnode.cli.console import Console
from kvnode.cli.errors import usage
from kvnode.cli.output.render import full_value, short_value
from kvnode.cli.output.table import print_rows
from kvnode.data.text.printable import printable
from kvnode.data.text.times import age, rfc3339

if TYPE_CHECKING:
    from kvnode.client.inspection import SetAside

quarantine: Final = KvGroup(
    "quarantine",
    lazy={
        "list": Lazy("quarantine:list_", "List the quarantined values."),
        "show": Lazy("quarantine:show", "Show a quarantined value in full."),
        "restore": Lazy("quarantine:restore", "Restore a quarantined value."),
        "clear": Lazy("quarantine:clear", "Permanently delete quarantined values."),
    },
    help="""Show and restore values that a node dropped.

    Sometimes a node removes a value although no write replaces it: after damage to its store, or because its peers
    show that the value was replaced or deleted earlier. It keeps a copy of such values in its quarantine. Each node
    has its own.""",
    examples=("kv quarantine list", "kv quarantine restore 3"),
)


def _row(held: SetAside) -> dict[str, Any]:
    from kvnode.client.rows import sibling_row

    return {
        "number": held.number,
        "path": str(held.version.path),
        **sibling_row(held.version),
        "why": held.why,
        "when": rfc3339(held.when),
    }


@command("list", examples=("kv quarantine list", "kv quarantine list --format jsonl"))
async def list_(console: Console) -> None:
    """List the dropped values of this node, oldest first.

    Use NUMBER with the other commands. WHEN is the time at which the value was dropped, not written.
    """
    out = console.output()
    async with console.client() as client:
        found = await client.inspection.quarantine()
    now = datetime.now(UTC)
    rows = ((_cells(held, now), _row(held)) for held in found)
    print_rows(out, ("NUMBER", "PATH", "VALUE", "DOT", "WHEN", "WHY"), rows, empty="the quarantine is empty")


def _cells(held: SetAside, now: datetime) -> tuple[str, ...]:
    version = held.version
    value = short_value(version.value)
    return str(held.number), str(version.path), value, str(version.dot), age(held.when, now), held.why


@command("show", examples=("kv quarantine show 3", "kv quarantine show 3 --format json"))
@click.argument("number", type=click.IntRange(min=1))
async def show(console: Console, number: int) -> None:
    """Show version NUMBER in full."""
    out = console.output()
    async with console.client() as client:
        held = await client.inspection.set_aside(number)
    out.one(_row(held), lambda: _text(held))


def _text(held: SetAside) -> str:
    version = held.version
    return "\n".join(
        (
            f"path       {version.path}",
            f"dropped    {rfc3339(held.when)} ({age(held.when, datetime.now(UTC))})",
            f"because    {printable(held.why)}",
            f"written    {rfc3339(version.time)} by {printable(version.author) or '-'} at node {version.node}",
            f"dot        {version.dot}",
            full_value(version.value, terminal=True),
        )
    )


@command("restore", examples=("kv quarantine restore 3", "kv quarantine restore 3 --force"))
@click.argument("number", type=click.IntRange(min=1))
@click.option("--force", is_flag=True, help="Restore even if it has expired or the path has another value.")
@ack_option
async def restore(console: Console, number: int, force: bool, ack: str) -> None:
    """Write the value of version NUMBER again, as a new change, and remove it from the quarantine.

    If the path now has a different value, nothing is written and the exit code is 4, unless --force is given. If the
    path already has this value, the version is just removed from the quarantine.
    """
    out = console.output()
    async with console.client(extra_s=WRITE_GRACE_S) as client:
        inspection = client.inspection
        held = await inspection.set_aside(number)
        dot = await inspection.restore(number, force=force, ack=ack, timeout=console.timeout_s)
    path, value, written = held.version.path, short_value(held.version.value), dot is not None
    said = f"{path} = {value}  ({dot})" if written else f"{path} is already {value}; removed from the quarantine"
    out.one({"number": number, "path": str(path), "dot": str(dot) if written else None}, lambda: said)


@command("clear", examples=("kv quarantine clear 3 4", "kv quarantine clear --all"))
@click.argument("numbers", type=click.IntRange(min=1), nargs=-1)
@click.option("--all", "everything", is_flag=True, help="Delete everything in the quarantine.")
async def clear(console: Console, numbers: tuple[int, ...], everything: bool) -> None:
    """Permanently delete the quarantined versions with these NUMBERS, or --all."""
    if bool(numbers) == everything:
        raise usage("give the numbers to drop, or --all")
    out = console.output()
    async with console.client() as client:
        count = await client.inspection.discard(None if everything else numbers)
    out.one({"dropped": count}, lambda: f"{count} dropped")

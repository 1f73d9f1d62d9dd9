"""``kv partitions``: show reports of past network partitions."""

from __future__ import annotations

from contextlib import suppress
from datetime import UTC, datetime, timedelta
from typing import Any, Final

import asyncclick as click
import msgspec

from kvnode.cli.command import KvGroup, Lazy, command
from kvnode.cli.console import Console
from kvnode.cli.errors import CliError, Exit
from kvnode.cli.output.table import print_rows
from kvnode.core.path import Path
from kvnode.data.text.times import age, rfc3339

from .why import REASONS

WHERE: Final = Path(("@", "status", "partition"))
_MINUTE_S: Final = 60
_HOUR_S: Final = 3_600

partitions: Final = KvGroup(
    "partitions",
    lazy={
        "list": Lazy("partitions:list_", "List past partitions, oldest first. Each side has its own report."),
        "show": Lazy("partitions:show", "Show one report: the nodes, their writes and the conflicts."),
    },
    help="""Show what happened while nodes could not reach each other.

    After a partition of a minute or more, one node on each side writes a report: which nodes were unreachable and for
    how long, how much each side wrote, and which paths are in conflict. Each node keeps its last 20 reports.""",
    examples=("kv partitions list", "kv partitions show attic.:1767225600000"),
)


class Decided(msgspec.Struct, frozen=True):
    """A conflicting path, its winning version, and the policy that chose it."""

    path: str
    policy: str
    shows: str
    versions: list[dict[str, Any]]


class Partition(msgspec.Struct, frozen=True):
    """A report, as a node wrote it (see :mod:`kvnode.node.upkeep.partitions`)."""

    since: int = msgspec.field(name="from")
    seconds: int
    here: list[str]
    there: list[str]
    wrote_here: dict[str, int]
    wrote_there: dict[str, int]
    complete: bool
    conflicts: int
    paths: list[Decided]

    @property
    def start(self) -> datetime:
        """The start of the partition."""
        return datetime.fromtimestamp(self.since / 1000, UTC)


async def _all(console: Console) -> list[tuple[str, Partition]]:
    found = []
    async with console.client() as client, client.tree(WHERE) as rows:
        async for reading in rows:
            with suppress(msgspec.ValidationError):  # the value is not a report
                found.append((str(Path(reading.path[len(WHERE) :])), msgspec.convert(reading.value, Partition)))
    return sorted(found, key=lambda item: item[1].since)


def partition_row(name: str, report: Partition) -> dict[str, Any]:
    """Return a report in machine-readable form."""
    row: dict[str, Any] = msgspec.to_builtins(report)
    del row["from"]
    return {"id": name, "from": rfc3339(report.start)} | row


@command("list", examples=("kv partitions list", "kv partitions list --format jsonl"))
async def list_(console: Console) -> None:
    """List past partitions, oldest first. Each side has its own report."""
    rows = []
    for name, report in await _all(console):
        began = age(report.start, datetime.now(UTC))
        wrote = (str(sum(side.values())) for side in (report.wrote_here, report.wrote_there))
        sides = (", ".join(report.here), ", ".join(report.there))
        cells = (began, _lasted(report), *sides, *wrote, str(report.conflicts), name)
        rows.append((cells, partition_row(name, report)))
    headings = ("BEGAN", "LASTED", "HERE", "AWAY", "WROTE HERE", "WROTE THERE", "CONFLICTS", "ID")
    print_rows(console.output(), headings, rows, empty="no partitions")


@command("show", examples=("kv partitions show attic.:1767225600000",))
@click.argument("id")
async def show(console: Console, id: str) -> None:
    """Show a report. ID is as printed by kv partitions list."""
    report = dict(await _all(console)).get(id)
    if report is None:
        raise CliError(f"no partition report {id}; see kv partitions list", Exit.NOT_FOUND)
    console.output().one(partition_row(id, report), lambda: "\n".join(_lines(report)))


def _lines(report: Partition) -> list[str]:
    lines = [
        f"began      {rfc3339(report.start)}, lasted {_lasted(report)}",
        f"here       {', '.join(report.here)}; wrote {_counts(report.wrote_here)}",
        f"away       {', '.join(report.there)}; wrote {_counts(report.wrote_there)}",
        f"conflicts  {report.conflicts}",
    ]
    for decided in report.paths:
        reason = REASONS.get(decided.policy.partition("=")[0], "")
        others = [v["dot"] for v in decided.versions if v["dot"] != decided.shows]
        lines.append(f"  {decided.path} shows {decided.shows} by policy {decided.policy} ({reason})")
        lines.append(f"    concurrent with {', '.join(others)}")
    if report.conflicts > len(report.paths):
        lines.append(f"  and {report.conflicts - len(report.paths)} more, see kv conflicts list")
    if not report.complete:
        lines.append("the nodes were still catching up when this report was written")
    return lines


def _counts(wrote: dict[str, int]) -> str:
    return ", ".join(f"{count} at {name}" for name, count in wrote.items()) or "nothing"


def _lasted(report: Partition) -> str:
    seconds = report.seconds
    if seconds >= _HOUR_S:
        return str(timedelta(seconds=seconds))
    return f"{seconds // _MINUTE_S} min {seconds % _MINUTE_S} s" if seconds >= _MINUTE_S else f"{seconds} s"

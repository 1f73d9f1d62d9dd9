"""The options, writing and reporting that all ``kv import`` commands share."""

from __future__ import annotations

from collections.abc import AsyncIterator, Callable, Mapping, Sequence
from dataclasses import asdict
from typing import Any, Final

import asyncclick as click

from kvnode.cli.arguments.rows import PATH
from kvnode.cli.checks.loaded_entries import LoadedEntries
from kvnode.cli.console import Console
from kvnode.cli.entries.loading import Counts, Loader, await_saved
from kvnode.cli.halfway import halfway
from kvnode.cli.inputs.lines import Item
from kvnode.cli.output.progress import Progress
from kvnode.codec.values import pack
from kvnode.core.path import ROOT, Path
from kvnode.data.importing.moat import Skipped
from kvnode.data.text.printable import printable

_SHOWN: Final = 20

below_option: Final = click.option(
    "--below", type=PATH, default=ROOT, metavar="PATH", help="Put everything below this path."
)
dry_run_option: Final = click.option("--dry-run", is_flag=True, help="Show what would be imported. Needs no node.")


async def write_values(
    console: Console,
    values: Mapping[Path, Any],
    skipped: list[Skipped],
    ack: str,
    *,
    dry_run: bool,
    importer: str | None = None,
) -> Counts:
    """Write the values that differ, as :class:`Loader` does. Those that the node refuses are added to `skipped`."""
    counts = Counts(paths=len(values))
    if dry_run:
        return counts

    async def items() -> AsyncIterator[Item]:
        for path, value in values.items():
            yield Item(path, value, pack(value), None, saved_by="")

    def refused(path: Path, why: str) -> None:
        skipped.append(Skipped(str(path), why))

    def advance() -> None:
        progress.show(f"{counts.written} written", counts.written + counts.unchanged)

    loaded = LoadedEntries()
    async with console.session() as link:
        with halfway(), Progress(counts.paths) as progress:
            await Loader(link, counts, ack, advance, refused, importer).write(loaded.noting(items()))
        await await_saved(link, ack)
        await loaded.report(link)
    return counts


def counts_row(counts: Counts) -> dict[str, int]:
    """Return the figures for scripts. An import lists what it has skipped instead of counting it."""
    return {name: count for name, count in asdict(counts).items() if name != "skipped"}


def first_lines(items: Sequence[Any], show: Callable[[Any], str]) -> list[str]:
    """Format the first few items as indented lines, followed by a count of the rest."""
    more = [f"  and {len(items) - _SHOWN} more; --format json lists all"] if len(items) > _SHOWN else []
    return [f"  {printable(show(item))}" for item in items[:_SHOWN]] + more

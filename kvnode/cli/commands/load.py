"""``kv load``: load a dump.

Without ``--versions``, each path's winning value becomes a new write if it differs from the current value. This
supersedes later writes and deletes nothing; ``saved_values`` has the exceptions. With ``--versions``, the dump's
versions are restored under their original dots, as if a node had sent them, so versions that superseded them still win.
"""

from __future__ import annotations

import os
import stat
from collections.abc import AsyncIterator, Callable
from dataclasses import asdict
from datetime import UTC, datetime
from functools import partial
from typing import Any, Final

import asyncclick as click

from kvnode.cli.arguments.hints import DOTS, has_slash
from kvnode.cli.arguments.rows import ack_option
from kvnode.cli.checks.loaded_entries import LoadedEntries
from kvnode.cli.command import command
from kvnode.cli.connecting.session import CommandSession
from kvnode.cli.console import Console
from kvnode.cli.entries.loading import BATCH_BYTES, BATCH_PATHS, Counts, Loader, await_saved
from kvnode.cli.entries.piped import Pipe
from kvnode.cli.errors import CliError, Exit, complain
from kvnode.cli.halfway import AGAIN, halfway, portion
from kvnode.cli.inputs.file_rows import rows_of
from kvnode.cli.inputs.lines import Item, item_of, opened, record_of
from kvnode.cli.output.progress import Progress
from kvnode.core.path import Path
from kvnode.data.text.plural import counted
from kvnode.transport.tasks import guarded_by

_SKIPPED: Final = (("@", "nodes"), ("@", "partial"))
"""Subtrees that only nodes write."""


@command(
    "load",
    examples=(
        "kv load backup.jsonl",
        "kv dump --node a:27590 | kv load - --node b:27590",
        "kv load records.jsonl --versions",
    ),
)
@click.argument("file", metavar="FILE", type=click.Path(allow_dash=True))
@click.option("--versions", is_flag=True, help="Restore the original versions instead of writing new ones.")
@ack_option
async def load(console: Console, file: str, versions: bool, ack: str) -> None:
    """Write the values of FILE (- for standard input): a dump, lines with a path and a value as printed by kv list
    --format jsonl, or a YAML map such as "home.attic.temp: 21.5".

    Values that differ are written as new changes. Nothing is deleted. --versions restores the versions themselves, with
    their original dots; it needs a dump made with --records.

    Loading what kv has saved moves no device. Its commands and the readings of devices are left out, and counted. Meter
    totals, retained MQTT messages and the records of agents are written only where the node has none.

    A file is checked first, so a malformed line means that nothing is written. From a pipe, lines are written as they
    arrive, so one kv load - can serve a long-running script. A load that stops halfway says what it has written.

    The changes of a running kv watch are written however late they come. Any line of a watch or a listing that is left
    out of a pipe is named at once. For a watch, the exit code is then 4.
    """
    out = console.output()
    counts = Counts()
    slashes: dict[Path, None] = {}
    loaded = LoadedEntries()
    pipe = Pipe(datetime.now(UTC))
    with opened(file) as (fd, name):
        size = os.fstat(fd).st_size if stat.S_ISREG(os.fstat(fd).st_mode) else None
        async with console.session() as link, guarded_by(partial(_fail_when_shut_out, link)):
            advice = AGAIN if size is not None else "send the remaining lines again"
            with halfway(advice), Progress(size) as progress:

                def position() -> int:
                    return 0 if size is None else os.lseek(fd, 0, os.SEEK_CUR)

                def told() -> None:
                    progress.show(f"{counts.paths} paths read, {counts.written} written", position())

                def check(where: str, row: dict[str, Any]) -> None:
                    (record_of if versions else item_of)(where, row)
                    if size is not None:
                        progress.show("checking", position())

                if versions:
                    await _load_versions(link, rows_of(fd, name, check=check), counts, told)
                elif size is None:
                    loader = Loader(link, counts, ack, told, left_out=pipe.report_left_out)
                    rows = rows_of(fd, name, partial(_pause, loader, pipe), check, pipe.on_line)
                    await _stream(loaded.noting(_items(rows, counts, slashes, pipe)), loader)
                else:
                    items = _items(rows_of(fd, name, check=check), counts, slashes)
                    await Loader(link, counts, ack, told).write(loaded.noting(items))
            await await_saved(link, ack)
            await loaded.report(link)
    out.one(asdict(counts), lambda: _summary(counts, versions))
    if slashes and out.human:
        first = next(iter(slashes))
        complain(f"the slashes in {first} are not separators ({counted(len(slashes), 'path')} like this): {DOTS}")
    if pipe.lost:
        raise CliError(f"{counted(pipe.lost, 'line was', 'lines were')} not written", Exit.REFUSED)


async def _fail_when_shut_out(link: CommandSession) -> None:
    raise await link.client.trust.until_shut_out()


def _summary(counts: Counts, versions: bool) -> str:
    skipped = f", {counts.skipped} skipped (records of nodes and agents)" if counts.skipped else ""
    read = f"{counted(counts.paths, 'path')} read"
    if versions:
        return f"{read}, {counted(counts.written, 'version was', 'versions were')} new{skipped}"
    return f"{read}, {counts}{skipped}"


# -- writing -------------------------------------------------------------------------------------------------


async def _items(
    lines: AsyncIterator[tuple[str, dict[str, Any]]],
    counts: Counts,
    slashes: dict[Path, None],
    pipe: Pipe | None = None,
) -> AsyncIterator[Item]:
    spelled: dict[Path, str] = {}
    async for where, row in lines:
        counts.paths += 1
        item = item_of(where, row)
        if item is None:
            continue
        if pipe is not None:
            item = pipe.judge(where, row, item)
        if not row["path"].isascii() and spelled.setdefault(item.path, row["path"]) != row["path"]:
            complain(f"{where}: {item.path} appeared earlier in another Unicode spelling; this value wins")
        if item.path[:2] in _SKIPPED:
            counts.skipped += 1
            if pipe is not None:
                pipe.report_left_out(item.path, "a record that only nodes write")
            continue
        if item.saved_by is None and "/" in row["path"] and has_slash(item.path):
            slashes[item.path] = None
        yield item


async def _pause(loader: Loader, pipe: Pipe) -> None:
    await loader.flush()
    pipe.on_drained()


async def _stream(items: AsyncIterator[Item], loader: Loader) -> None:
    """Write every change up to the end or the first malformed line, however the pipe happens to group the lines."""
    try:
        async for item in items:
            if item.path in loader:
                await loader.flush()
            await loader.add(item)
    except CliError:
        await loader.flush()
        raise
    await loader.flush()


async def _load_versions(
    link: CommandSession, lines: AsyncIterator[tuple[str, dict[str, Any]]], counts: Counts, told: Callable[[], None]
) -> None:
    batch: list[bytes] = []
    size = 0

    async def hand_over() -> None:
        with portion("loading", len(batch), "path"), link.limit():
            counts.written += await link.client.load(batch)
        told()

    async for where, row in lines:
        counts.paths += 1
        batch.append(record_of(where, row))
        size += len(batch[-1])
        if len(batch) >= BATCH_PATHS or size >= BATCH_BYTES:
            await hand_over()
            batch, size = [], 0
    if batch:
        await hand_over()

"""``kv load``: load a dump.

Without ``--versions``, each path's winning value becomes a new write if it differs from the current value. This
supersedes later writes and deletes nothing. With ``--versions``, the dump's versions are restored under their original
dots, as if a node had sent them, so versions that superseded them still win.
"""

from __future__ import annotations

import os
import stat
from collections.abc import AsyncIterator, Callable
from dataclasses import asdict, dataclass, field
from typing import TYPE_CHECKING, Any, Final

import anyio
import asyncclick as click

from kvnode.cli.arguments.hints import DOTS, has_slash
from kvnode.cli.arguments.rows import ack_option
from kvnode.cli.checks.loaded_entries import LoadedEntries
from kvnode.cli.command import command
from kvnode.cli.connecting.session import WRITE_GRACE_S, CommandSession
from kvnode.cli.console import Console
from kvnode.cli.entries.loaded_counters import LoadedCounters
from kvnode.cli.errors import CliError, Exit, complain
from kvnode.cli.halfway import AGAIN, halfway, portion
from kvnode.cli.inputs.file_rows import rows_of
from kvnode.cli.inputs.lines import Item, item_of, opened, record_of
from kvnode.cli.output.progress import Progress
from kvnode.codec.values import ValueCodecError, pack
from kvnode.core.path import Path
from kvnode.data.counters import counter_of_run_share, is_number
from kvnode.data.text.plural import counted

if TYPE_CHECKING:
    from kvnode.client import Del, Put

BATCH_PATHS: Final = 256
BATCH_BYTES: Final = 1 << 20
_SKIPPED: Final = (("@", "nodes"), ("@", "partial"))
"""Subtrees that only nodes write."""


@dataclass(slots=True)
class Counts:
    """Statistics of a load."""

    paths: int = 0
    written: int = 0
    unchanged: int = 0
    skipped: int = 0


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

    A file is checked first, so a malformed line means that nothing is written. From a pipe, lines are written as they
    arrive, so one kv load - can serve a long-running script. A load that stops halfway says what it has written.
    """
    out = console.output()
    counts = Counts()
    slashes: dict[Path, None] = {}
    loaded = LoadedEntries()
    with opened(file) as (fd, name):
        size = os.fstat(fd).st_size if stat.S_ISREG(os.fstat(fd).st_mode) else None
        async with console.session() as link:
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
                    batch = _Batch(link, counts, ack, told)
                    await _stream(loaded.noting(_items(rows_of(fd, name, batch.flush, check), counts, slashes)), batch)
                else:
                    items = _items(rows_of(fd, name, check=check), counts, slashes)
                    await write_items(link, loaded.noting(items), counts, ack, told)
            await loaded.report(link)
    out.one(asdict(counts), lambda: _summary(counts, versions))
    if slashes and out.human:
        first = next(iter(slashes))
        complain(f"the slashes in {first} are not separators ({counted(len(slashes), 'path')} like this): {DOTS}")


def _summary(counts: Counts, versions: bool) -> str:
    skipped = f", {counts.skipped} skipped (node records)" if counts.skipped else ""
    read = f"{counted(counts.paths, 'path')} read"
    if versions:
        return f"{read}, {counted(counts.written, 'version was', 'versions were')} new{skipped}"
    return f"{read}, {counts.written} written, {counts.unchanged} unchanged{skipped}"


# -- writing -------------------------------------------------------------------------------------------------


async def _items(
    lines: AsyncIterator[tuple[str, dict[str, Any]]], counts: Counts, slashes: dict[Path, None]
) -> AsyncIterator[Item]:
    spelled: dict[Path, str] = {}
    async for where, row in lines:
        counts.paths += 1
        item = item_of(where, row)
        if item is None:
            continue
        if not row["path"].isascii() and spelled.setdefault(item.path, row["path"]) != row["path"]:
            complain(f"{where}: {item.path} appeared earlier in another Unicode spelling; this value wins")
        if item.path[:2] in _SKIPPED:
            counts.skipped += 1
            continue
        if has_slash(item.path):
            slashes[item.path] = None
        yield item


async def write_items(
    link: CommandSession,
    items: AsyncIterator[Item],
    counts: Counts,
    ack: str,
    told: Callable[[], None],
    refused: Callable[[Path, str], None] | None = None,
) -> None:
    """Write changed values in batches.

    `told` is called after each batch, once `counts` is updated. A refusal by the node aborts the load, or is passed to
    `refused` with the reason.
    """
    batch = _Batch(link, counts, ack, told, refused)
    async for item in items:
        await batch.add(item)
    await batch.flush()


@dataclass(slots=True)
class _Batch:
    """Items waiting to be written together. The last one for a path wins."""

    link: CommandSession
    counts: Counts
    ack: str
    progress: Callable[[], None]
    refused: Callable[[Path, str], None] | None = None
    items: dict[Path, Item] = field(default_factory=dict)
    size: int = 0
    counters: LoadedCounters = field(default_factory=LoadedCounters)

    async def add(self, item: Item) -> None:
        if len(self.items) >= BATCH_PATHS and not self._continues_counter(item):
            await self.flush()
        self.counters.note(item)
        self.items[item.path] = item
        self.size += len(item.packed)
        if len(self.items) >= 2 * BATCH_PATHS or self.size >= BATCH_BYTES:
            await self.flush()

    def _continues_counter(self, item: Item) -> bool:
        """Return True if the item may belong to the same counter as the last one, which should change only once."""
        last = next(reversed(self.items))
        parent = item.path.parent
        if parent == last:
            return is_number(item.value)
        return parent == last.parent and any(map(counter_of_run_share, (last, item.path)))

    async def flush(self) -> None:
        if self.items:
            items, self.items, self.size = self.items, {}, 0
            await _write_batch(self, items)
            self.progress()


async def _stream(items: AsyncIterator[Item], batch: _Batch) -> None:
    """Write every change up to the end or the first malformed line, however the pipe happens to group the lines."""
    try:
        async for item in items:
            if item.path in batch.items:
                await batch.flush()
            await batch.add(item)
    except CliError:
        await batch.flush()
        raise
    await batch.flush()


async def _write_batch(batch: _Batch, items: dict[Path, Item]) -> None:
    link = batch.link
    same: set[Path] = set()

    async def compare(item: Item) -> None:
        if not await _differs(link, item):
            same.add(item.path)

    with link.limit():
        if not link.client.is_connected:  # a read would give up after its own time limit, whatever --timeout says
            async for node in link.client.link_changes():
                if node:
                    break
        async with anyio.create_task_group() as tasks:
            for item in items.values():
                tasks.start_soon(compare, item)
    planned: dict[Path, Put | Del | None] = {path: _put(item) for path, item in items.items() if path not in same}
    planned |= await batch.counters.writes(link, items)
    writes = {path: write for path, write in planned.items() if write is not None}
    while writes and (refusal := await _refused(link, list(writes.values()), batch.ack)):
        path, why = refusal
        if batch.refused is None or path not in writes:
            raise CliError(f"{path}: {why}", Exit.REFUSED)
        batch.refused(path, str(why))
        del writes[path]
        items.pop(path, None)
    written = len(writes.keys() & items.keys())
    batch.counts.written += written
    batch.counts.unchanged += len(items) - written


async def _refused(link: CommandSession, writes: list[Put | Del], ack: str) -> tuple[Path, Exception] | None:
    """Write the items atomically, or return the path that the node refuses and the reason."""
    from kvnode.client import Refused

    try:
        with portion("writing", len(writes), "value", last=writes[-1].path), link.limit(extra_s=WRITE_GRACE_S):
            await link.client.batch(writes, ack=ack, timeout=link.timeout_s)
    except Refused as exc:
        path = exc.fields.get("path")
        if not isinstance(path, str):
            raise
        return Path.parse(path), exc
    return None


def _put(item: Item) -> Put:
    from kvnode.client import Put

    return Put(item.path, item.value, expiry=item.expiry, ttl_ms=item.ttl_ms)


async def _differs(link: CommandSession, item: Item) -> bool:
    from kvnode.client import NotFound

    try:
        reading = await link.client.get(item.path)
        there = pack(reading.value, canonical=True)
    except (NotFound, ValueCodecError):
        return True
    leased = None if reading.lease is None else reading.lease.ttl_ms
    return (reading.expiry, leased) != (item.expiry, item.ttl_ms) or there != pack(item.value, canonical=True)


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

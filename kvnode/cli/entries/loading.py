"""Writes the values of a file that differ from the node's, in batches, for ``kv load`` and ``kv import``."""

from __future__ import annotations

from collections.abc import AsyncIterator, Callable
from dataclasses import dataclass
from typing import TYPE_CHECKING, Final

import anyio
from msgspec.structs import replace

from kvnode.cli.connecting.session import AUTHOR, WRITE_GRACE_S, CommandSession
from kvnode.cli.entries.loaded_counters import LoadedCounters
from kvnode.cli.entries.typed_numbers import TypedNumbers
from kvnode.cli.errors import CliError, Exit
from kvnode.cli.halfway import portion
from kvnode.cli.inputs.lines import Item
from kvnode.codec.values import ValueCodecError, pack
from kvnode.core.path import Path
from kvnode.data.counters import counter_of_run_share, is_number
from kvnode.data.lateness import AGAIN
from kvnode.data.text.plural import counted

if TYPE_CHECKING:
    from kvnode.cli.entries.saved_values import SavedValues, Sort
    from kvnode.client import Del, Put, Reading

BATCH_PATHS: Final = 256
BATCH_BYTES: Final = 1 << 20
POLL_S: Final = 0.01


@dataclass(slots=True)
class Counts:
    """Statistics of a load. Its `commands` and `readings` were left out."""

    paths: int = 0
    written: int = 0
    unchanged: int = 0
    skipped: int = 0
    commands: int = 0
    readings: int = 0

    def __str__(self) -> str:
        left_out = [counted(self.commands, "command")] if self.commands else []
        left_out += [counted(self.readings, "reading of a device", "readings of devices")] if self.readings else []
        more = f", {' and '.join(left_out)} left out" if left_out else ""
        return f"{self.written} written, {self.unchanged} unchanged{more}"


class Loader:
    """Items waiting to be written together. The last one for a path wins.

    `told` is called after each batch, once `counts` is updated. A refusal by the node aborts the load, or is passed to
    `refused` with the reason. With an `importer`, that is the author, and the values of all other authors stay.
    `left_out` gets the path of each saved value that is not written, and what that value is.
    """

    def __init__(
        self,
        link: CommandSession,
        counts: Counts,
        ack: str,
        told: Callable[[], None],
        refused: Callable[[Path, str], None] | None = None,
        importer: str | None = None,
        *,
        left_out: Callable[[Path, str], None] = lambda path, what: None,
    ) -> None:
        self._left_out: Final = left_out
        self._link: Final = link
        self._counts: Final = counts
        self._ack: Final = ack
        self._told: Final = told
        self._refused: Final = refused
        self._importer: Final = importer
        self._counters: Final = LoadedCounters()
        self._numbers: Final = TypedNumbers(link)
        self._saved: SavedValues | None = None
        self._items: dict[Path, Item] = {}
        """Invariant: either all or none of them are saved values, since a batch has one author."""
        self._fillers: dict[Path, Sort] = {}
        """Those of them that are written only where the node has no value."""
        self._size = 0

    def __contains__(self, path: Path) -> bool:
        return path in self._items

    async def write(self, items: AsyncIterator[Item]) -> None:
        """Write all items."""
        async for item in items:
            await self.add(item)
        await self.flush()

    async def add(self, item: Item) -> None:
        """Queue an item, and write the batch if that is full."""
        if self._items and not self._joins_batch(item):
            await self.flush()
        if item.saved_by is not None and not await self._admit(item):
            return
        value = await self._numbers.fitted(item.path, item.value)
        if value is not item.value:
            item = replace(item, value=value, packed=pack(value))
        self._counters.note(item)
        self._items[item.path] = item
        self._size += len(item.packed)
        if len(self._items) >= 2 * BATCH_PATHS or self._size >= BATCH_BYTES:
            await self.flush()

    def _joins_batch(self, item: Item) -> bool:
        """Return True if the batch has room, or if the item may belong to the same counter as the last one."""
        last = next(reversed(self._items.values()))
        if (last.saved_by is None) != (item.saved_by is None):
            return False
        if len(self._items) < BATCH_PATHS:
            return True
        parent = item.path.parent
        if parent == last.path:
            return is_number(item.value)
        return parent == last.path.parent and any(map(counter_of_run_share, (last.path, item.path)))

    async def _admit(self, item: Item) -> bool:
        """Return False for a saved value that is left out, and count it."""
        from kvnode.cli.entries.saved_values import SavedValues, Sort

        if self._saved is None:
            self._saved = SavedValues()
            with self._link.limit():
                await self._await_link()
                await self._saved.ask(self._link.client)
        match sort := self._saved.sort(item):
            case Sort.COMMAND:
                self._counts.commands += 1
                self._left_out(item.path, "a saved command")
            case Sort.READING:
                self._counts.readings += 1
                self._left_out(item.path, "a saved reading of a device")
            case Sort.STATE | Sort.RECORD:
                self._fillers[item.path] = sort
        return sort not in (Sort.COMMAND, Sort.READING)

    async def _await_link(self) -> None:
        """Wait for the node. A read would give up after its own time limit, whatever --timeout says."""
        if not self._link.client.is_connected:
            async for node in self._link.client.link_changes():
                if node:
                    break

    async def flush(self) -> None:
        """Write the queued items that differ."""
        from kvnode.client import Put

        if not self._items:
            return
        items, self._items, self._size = self._items, {}, 0
        is_saved = next(iter(items.values())).saved_by is not None
        author = (self._importer or AUTHOR) + AGAIN if is_saved else None
        planned: dict[Path, Put | Del | None] = {}
        for path, present in (await self._differing(items)).items():
            if present is not None and self._keeps(present):
                del items[path]
            else:
                is_restored = is_saved and self._importer is None
                item = items[path]
                raw = is_restored or path in self._fillers
                planned[path] = Put(path, item.value, expiry=item.expiry, ttl_ms=item.ttl_ms, raw=raw)
        self._fillers.clear()
        planned |= await self._counters.writes(self._link, items)
        writes = {path: write for path, write in planned.items() if write is not None}
        while writes and (refusal := await self._try(list(writes.values()), author)):
            path, why = refusal
            if self._refused is None or path not in writes:
                raise CliError(f"{path}: {why}", Exit.REFUSED)
            self._refused(path, str(why))
            del writes[path]
            items.pop(path, None)
        written = len(writes.keys() & items.keys())
        self._counts.written += written
        self._counts.unchanged += len(items) - written
        self._told()

    async def _differing(self, items: dict[Path, Item]) -> dict[Path, Reading | None]:
        """Return the node's values that differ from the items, in their order. None stands for no value."""
        with self._link.limit():
            await self._await_link()
            present = await self._link.client.inspection.readings(items)
        pairs = zip(items.values(), present, strict=True)
        return {item.path: reading for item, reading in pairs if reading is None or not _is_same(reading, item)}

    def _keeps(self, present: Reading) -> bool:
        """Return True if the node's value stays, and account for that."""
        if self._importer is not None and present.author.startswith(self._importer):
            return False
        if (sort := self._fillers.get(present.path)) is not None:
            from kvnode.cli.entries.saved_values import Sort

            if sort is Sort.RECORD:
                self._counts.skipped += 1
            else:
                self._counts.readings += 1
            self._left_out(present.path, "a saved state, of which the node has its own")
            return True
        if self._importer is not None and self._refused is not None:
            self._refused(present.path, f"{present.author} has written another value, which stays")
            return True
        return False

    async def _try(self, writes: list[Put | Del], author: str | None) -> tuple[Path, Exception] | None:
        """Write atomically, or return the path that the node refuses and the reason."""
        from kvnode.client import Refused

        link = self._link
        try:
            with portion("writing", len(writes), "value", last=writes[-1].path), link.limit(extra_s=WRITE_GRACE_S):
                await link.client.batch(writes, ack=self._ack, timeout=link.timeout_s, author=author)
        except Refused as exc:
            path = exc.fields.get("path")
            if not isinstance(path, str):
                raise
            return Path.parse(path), exc
        return None


async def await_saved(link: CommandSession, ack: str) -> None:
    """Wait until the node's disk has all that the node holds now, if `ack` asks for that. Raises CliError.

    A load gets no acknowledgement for restored versions, nor for unchanged values, which an earlier attempt may have
    left in the node's memory.
    """
    if ack not in ("disk", "all"):
        return
    with link.limit(extra_s=WRITE_GRACE_S):
        first = store = (await link.client.status()).get("store", {})
        while store.get("pending") and store["commits"] < first["commits"] + 2:  # one may have begun earlier
            if store["error"]:
                unsaved = "the node has the values in its memory, but may not have saved them"
                raise CliError(f"{unsaved}: its store is failing: {store['error']}", Exit.ACK_TIMEOUT)
            await anyio.sleep(POLL_S)
            store = (await link.client.status())["store"]


def _is_same(reading: Reading, item: Item) -> bool:
    leased = None if reading.lease is None else reading.lease.ttl_ms
    if (reading.expiry, leased) != (item.expiry, item.ttl_ms):
        return False
    try:
        return pack(reading.value, canonical=True) == pack(item.value, canonical=True)
    except ValueCodecError:  # a value that only other software can read
        return False

"""A binding's copy of entries that it both reads and writes."""

from __future__ import annotations

from collections.abc import Iterator, Mapping
from contextlib import ExitStack
from datetime import datetime
from typing import Any, Final, NamedTuple

import anyio

from kvagents.framework.link import Link
from kvagents.framework.tree.kv import WatchItem
from kvagents.framework.tree.writer import MAX_BATCH
from kvnode.client import ABSENT, Change, Gap, Uptodate
from kvnode.core.path import Path

ECHO_S: Final = 2.0
MAX_WAIT_S: Final = 30.0
"""The wall clock can jump, so no wait is longer."""
MAX_BATCH_TEXT: Final = 200_000


class Entry(NamedTuple):
    """A value with its origin."""

    value: Any
    author: str
    time: datetime
    conflict: bool = False


class SubtreeMirror(ExitStack):
    """Follows subtrees until its ``with`` block ends. When :meth:`write` returns, `entries` includes the write."""

    def __init__(self, link: Link, author: str | None = None) -> None:
        super().__init__()
        self.entries: dict[Path, Entry] = {}
        self._link, self._author = link, author
        self._loading: set[Path] = set()
        self._unechoed: set[Path] = set()
        self._heard, self._woken = anyio.Event(), anyio.Event()

    def follow(self, top: Path) -> None:
        """Add the entries at and below `top`."""

        def hear(item: WatchItem) -> None:
            if isinstance(item, Change):
                self._store(item.path, Entry(item.value, item.author, item.time, item.conflict))
            elif isinstance(item, Gap):
                self._loading.add(top)
            elif isinstance(item, Uptodate):
                self._loading.discard(top)
            self._heard.set()
            self.wake()

        self._loading.add(top)
        self.callback(self._link.subscribe(top, hear, below=True))

    def _store(self, path: Path, entry: Entry) -> None:
        self._unechoed.discard(path)
        if entry.value is ABSENT:
            self.entries.pop(path, None)
        else:
            self.entries[path] = entry

    def value(self, path: Path) -> Any:
        """The value at `path`, or ABSENT."""
        return self.entries[path].value if path in self.entries else ABSENT

    def children(self, parent: Path) -> dict[str, Any]:
        """The values directly below `parent`, by name."""
        return {
            name: entry.value
            for path, entry in self.entries.items()
            if len(path) == len(parent) + 1 and path.is_below(parent) and isinstance(name := path[-1], str)
        }

    def differing(self, values: Mapping[Path, Any]) -> dict[Path, Any]:
        """Those of `values` that the tree does not hold yet, or holds in a conflict."""
        return {
            path: value
            for path, value in values.items()
            if self.value(path) != value or (value is not ABSENT and self.entries[path].conflict)
        }

    def replacing(self, parent: Path, values: Mapping[str, Any]) -> dict[Path, Any]:
        """The writes that make `values` the only children of `parent`."""
        wanted = {**dict.fromkeys(self.children(parent), ABSENT), **values}
        return self.differing({parent / (name,): value for name, value in wanted.items()})

    async def loaded(self) -> None:
        """Wait until the copy is complete."""
        await self._emptied(self._loading)

    async def _emptied(self, paths: set[Path]) -> None:
        while paths:
            self._heard = anyio.Event()
            await self._heard.wait()

    def wake(self) -> None:
        """End the current or next :meth:`wait`."""
        self._woken.set()

    async def wait(self, until: datetime | None = None) -> None:
        """Wait for a change, or until a time. May return early."""
        left_s = MAX_WAIT_S if until is None else (until - self._link.wall()).total_seconds()
        with anyio.move_on_after(min(max(left_s, 0.001), MAX_WAIT_S)):
            await self._woken.wait()
        self._woken = anyio.Event()
        await self.loaded()

    async def write(self, values: Mapping[Path, Any]) -> bool:
        """Write in order, atomically if one batch suffices. False without a node; raises Failed if it refuses."""
        for batch in batches(values):
            self._unechoed = set(batch)
            if await self._link.write(batch, author=self._author) is None:
                await anyio.sleep(self._link.policy.first_s)
                self.wake()
                return False
            with anyio.move_on_after(ECHO_S):
                await self._emptied(self._unechoed)
            for path in list(self._unechoed):
                self._store(path, Entry(batch[path], self._author or "", self._link.wall()))
        return True


def batches(values: Mapping[Path, Any]) -> Iterator[dict[Path, Any]]:
    """Split writes into batches that a node accepts."""
    batch: dict[Path, Any] = {}
    total = 0
    for path, value in values.items():
        size = len(str(value))
        if batch and (len(batch) == MAX_BATCH or total + size > MAX_BATCH_TEXT):
            yield batch
            batch, total = {}, 0
        batch[path] = value
        total += size
    if batch:
        yield batch

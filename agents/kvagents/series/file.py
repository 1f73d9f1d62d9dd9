"""Asynchronous access to the embedded store: one worker thread at a time, periodic syncs, and expiry."""

from __future__ import annotations

import sqlite3
from collections.abc import AsyncGenerator, Callable, Mapping, Sequence
from contextlib import asynccontextmanager
from datetime import datetime
from functools import partial
from pathlib import Path as FilePath
from typing import Any, Final, TypeVar

import anyio
import anyio.to_thread

from kvagents.framework import Failed
from kvagents.framework.past.flows import Flows
from kvagents.framework.past.track import DAY, HOUR, Span, Track, micros
from kvagents.series import edits, metering
from kvagents.series.meaning import LINES, About
from kvagents.series.sampling import TimedValue
from kvagents.series.store import ALIVE, FILE, Store
from kvnode.core.path import Path
from kvnode.data.clock import until_next

SYNC_S: Final = 10.0
"""Interval between syncs, and so the most data that a power cut can lose."""
SETTLE_S: Final = 900.0
"""Interval in which the pages for bills catch up with the points."""
MOST_RAW: Final = 30_000
"""A plot of several days with more points than this is drawn from the hours."""
MOST_RAW_IN_TWO_DAYS: Final = 100_000
"""The limit for up to two days, which have few hours. A single day is always drawn from its points."""

T = TypeVar("T")


class File:
    """The embedded store as the recorder's sink and as the archive for queries."""

    def __init__(self, store: Store, folder: FilePath, wall: Callable[[], datetime]) -> None:
        self._store: Final = store
        self._folder: Final = folder
        self.wall: Final = wall
        self._turn: Final = anyio.Lock()
        self._failure: Failed | None = None
        self.stopped = store.stopped

    def now(self) -> int:
        """The time, in microseconds since 1970 UTC."""
        return micros(self.wall())

    async def use(self, work: Callable[[Store], T]) -> T:
        """Run `work` in a worker thread. After a disk error every call fails, until the store is opened again."""
        async with self._turn:
            if self._failure is None:
                try:
                    return await anyio.to_thread.run_sync(work, self._store)
                except (OSError, sqlite3.Error) as error:
                    self._failure = _failed(self._folder, error)
            raise self._failure

    async def with_files(self, work: Callable[[Store], bool]) -> bool:
        """Like :meth:`use`, but also after a disk error, and the errors of `work` are the caller's."""
        async with self._turn:
            return await anyio.to_thread.run_sync(work, self._store)

    async def run(self) -> None:
        """Sync the log regularly, until cancelled."""
        synced = None
        while True:
            await anyio.sleep(until_next(SYNC_S))
            if self._store.written != synced or self._failure is not None:
                synced = self._store.written
                await self.use(Store.sync)

    async def keep_pages(self) -> None:
        """Compute the pages for bills ahead of their readers, until cancelled. Other calls get a turn after each."""
        while True:
            for series in await self.use(lambda store: list(store.series.values())):
                is_behind = series.about.record != LINES
                while is_behind:
                    is_behind = await self.use(partial(metering.settle, series=series, now=self.now()))
            await anyio.sleep(until_next(SETTLE_S))

    async def close(self) -> None:
        """Close the store."""
        async with self._turn:
            self._failure = Failed("store_unavailable", "the store is closed")
            await anyio.to_thread.run_sync(self._store.close)

    async def tidy(self, keep: Callable[[Path], int], max_bytes: int, now: int | None = None) -> int | None:
        """Drop expired points. Returns the time up to which data was dropped for lack of room, if any."""
        now = self.now() if now is None else now
        for series in await self.use(lambda store: list(store.series.values())):
            await self.use(partial(edits.expire, series=series, before=now - keep(series.path)))
        return await self.use(partial(edits.shrink, max_bytes=max_bytes, now=self.now()))

    # -- as a sink ---------------------------------------------------------------------------------------------

    def last(self, path: Path) -> TimedValue | None:
        """Return the most recently recorded point."""
        found = self._store.series.get(path)
        return TimedValue(found.last, found.value) if found is not None and found.last else None

    async def store(self, named: Mapping[Path, About], points: list[tuple[Path, int, Any]]) -> None:
        """Append points to the log."""

        def append(store: Store) -> None:
            store.name(named.items())
            store.append(self.now(), points)

        if named or points or abs(self.now() - self._store.written) >= ALIVE:
            await self.use(append)

    # -- as an archive -----------------------------------------------------------------------------------------

    async def known(self, paths: Sequence[Path] | None = None) -> dict[Path, About]:
        """Return the metadata of the series that have data, optionally limited to `paths`."""

        def read(store: Store) -> dict[Path, About]:
            found = map(store.series.get, store.series if paths is None else paths)
            values = [one for one in found if one and one.about.record != LINES]
            return {one.path: one.about for one in values if (one.last or store.first(one) is not None)}

        return await self.use(read)

    async def read(self, path: Path, start: int, end: int, most: int | None = None) -> Track:
        """Return at least the points of a period and the one before it. May stop after `most` points."""
        return await self.use(lambda store: store.read(path, start, end, most))

    async def spans(self, path: Path, edges: Sequence[int]) -> list[Span]:
        """Return the statistics between `edges`."""
        return await self.use(lambda store: store.spans(path, edges, self.now() + 1_000))

    async def flows(self, paths: Sequence[Path], page: int) -> dict[Path, Flows]:
        """Return one page of those series of which anything is known there."""

        def read(store: Store) -> dict[Path, Flows]:
            now = self.now()
            return {path: found for path in paths if (found := metering.flows(store, store.series[path], page, now))}

        return await self.use(read)

    async def is_coarse(self, path: Path, start: int, end: int) -> bool:
        """Return True if a plot of this period must use hourly statistics."""

        def read(store: Store) -> bool:
            id = store.series[path].id
            if store.hourly.frozen(id, start - HOUR + 1_000, end, most=1):
                return True
            most = MOST_RAW if end - start > 2 * DAY + HOUR else MOST_RAW_IN_TWO_DAYS
            return end - start > DAY + HOUR and store.blocks.size(id, start, end)[0] > most

        return await self.use(read)


def _failed(folder: FilePath, error: Exception) -> Failed:
    return Failed("store_unavailable", f"cannot use {folder / FILE}: {getattr(error, 'strerror', None) or error}")


@asynccontextmanager
async def opened(folder: FilePath, wall: Callable[[], datetime]) -> AsyncGenerator[File]:
    """Open the store in a folder for the duration of the block."""
    try:
        file = File(await anyio.to_thread.run_sync(Store, folder, micros(wall())), folder, wall)
    except (OSError, sqlite3.Error) as error:
        raise _failed(folder, error) from None
    try:
        yield file
    finally:
        with anyio.CancelScope(shield=True):
            await file.close()

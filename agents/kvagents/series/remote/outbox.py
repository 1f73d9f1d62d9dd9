"""The queue of points for one database.

The instance that holds the claim queues them on disk. The others keep the last two minutes in memory, and queue those
when they take over. What is on disk is sent with or without the claim, because no other instance has it.
"""

from __future__ import annotations

from collections import deque
from collections.abc import AsyncGenerator, Callable, Iterator, Mapping
from contextlib import asynccontextmanager, contextmanager, suppress
from datetime import datetime
from pathlib import Path as FilePath
from typing import Any, Final, TypeVar

import anyio
import anyio.to_thread
import msgspec

from kvagents.framework import Failed
from kvagents.framework.past.track import micros
from kvagents.framework.toolbox.spool import Spool
from kvagents.series.folder import LOST_LOOK_S
from kvagents.series.meaning import About
from kvagents.series.remote import Sample, Tags
from kvagents.series.sampling import TimedValue
from kvnode.core.path import Path

STANDBY_S: Final = 120.0
BATCH: Final = 5_000
SEGMENT_BYTES: Final = 1 << 17
SAVE_S: Final = 300.0

T = TypeVar("T")
_decode: Final = msgspec.msgpack.Decoder(Sample).decode


class Outbox:
    """The queue in `folder`. It also remembers the last point of each path, so that a restart does not repeat it."""

    def __init__(self, folder: FilePath, max_bytes: int, wall: Callable[[], datetime]) -> None:
        self.spool: Final = Spool(folder, max_bytes=max_bytes, segment_bytes=SEGMENT_BYTES)
        self.names: Mapping[Path, tuple[str, Tags]] = {}
        self.stopped = 0
        self._last: dict[str, TimedValue] = {}
        self._file: Final = folder / "last"
        with suppress(FileNotFoundError, msgspec.DecodeError):
            self.stopped, self._last = msgspec.msgpack.decode(
                self._file.read_bytes(), type=tuple[int, dict[str, TimedValue]]
            )
        self._wall: Final = wall
        self._recent: Final[deque[tuple[float, list[tuple[Path, int, Any]]]]] = deque()
        self._is_writer = False
        self._has_written = False
        """The claim was held since the last call of :meth:`store`, so the next points are still ours to send."""
        self._turn: Final = anyio.Lock()
        self._arrived = anyio.Event()

    @contextmanager
    def writing(self) -> Iterator[None]:
        """Mark this instance as holding the claim for the duration of the block."""
        self._is_writer = True
        try:
            yield
        finally:
            self._is_writer, self._has_written = False, True

    def last(self, path: Path) -> TimedValue | None:
        """Return the most recently queued point."""
        return self._last.get(str(path))

    async def store(self, named: Mapping[Path, About], points: list[tuple[Path, int, Any]]) -> None:
        """Queue points. Databases have no gaps, so those are left out."""
        now = anyio.current_time()
        self._recent.append((now, [point for point in points if point[2] is not None]))
        while self._recent[0][0] < now - STANDBY_S:
            self._recent.popleft()
        if not (self._is_writer or self._has_written):
            return
        due, self._has_written = [point for _, batch in self._recent for point in batch], False
        self._recent.clear()
        if due:
            records = [msgspec.msgpack.encode((*self.names[path], time, value)) for path, time, value in due]
            await self._use(lambda: self.spool.append(records))
            self._last |= {str(path): TimedValue(*point[1:]) for path, point in {one[0]: one for one in due}.items()}
            self._arrived.set()

    @asynccontextmanager
    async def batch(self) -> AsyncGenerator[list[Sample]]:
        """Wait for the oldest points. They leave the queue if the block ends without an error."""
        while not len(self.spool):
            self._arrived = anyio.Event()
            await self._arrived.wait()
        while await self._use(self.spool.files.lost):  # noqa: ASYNC110  # the folder is on its way
            await anyio.sleep(LOST_LOOK_S)
        records, dropped = await self._use(lambda: (self.spool.first(BATCH), self.spool.dropped))
        yield [_decode(record) for record in records]
        count = len(records) or 1  # step over records that the disk damaged
        with anyio.CancelScope(shield=True):  # a full queue may have dropped some of them meanwhile
            await self._use(lambda: self.spool.confirm(max(count - (self.spool.dropped - dropped), 0)))

    async def run(self) -> None:
        """Save the last points periodically until cancelled."""
        while True:
            await anyio.sleep(SAVE_S)
            await self.save()

    async def save(self) -> None:
        """Save the last points. If that file is lost, they are sent once more."""
        data = msgspec.msgpack.encode((micros(self._wall()), self._last))

        def write() -> None:
            with suppress(FileNotFoundError):  # the folder is on its way
                self._file.write_bytes(data)

        await self._use(write)

    async def with_files(self, work: Callable[[Spool], bool]) -> bool:
        """Run `work` in a worker thread."""
        async with self._turn:
            return await anyio.to_thread.run_sync(work, self.spool)

    async def _use(self, work: Callable[[], T]) -> T:
        async with self._turn:
            try:
                return await anyio.to_thread.run_sync(work)
            except OSError as error:
                raise Failed("store_unavailable", f"cannot use {self._file.parent}: {error.strerror}") from None


@asynccontextmanager
async def open_outbox(folder: FilePath, max_bytes: int, wall: Callable[[], datetime]) -> AsyncGenerator[Outbox]:
    """Open the outbox in a folder, and save it at the end of the block."""
    outbox = await anyio.to_thread.run_sync(Outbox, folder, max_bytes, wall)
    try:
        yield outbox
    finally:
        with anyio.CancelScope(shield=True):
            await outbox.save()

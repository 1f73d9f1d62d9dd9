"""The store that nodes use: a log in front of a snapshot, which is a SQLite store.

A commit is appended to the log and synced: one write, one fdatasync. When the log is long enough its segment is merged
into the snapshot, in one transaction and on a thread of its own, while commits continue in the other segment. So a row
that changes often is written to the snapshot only occasionally, one page write covers many rows, and commits wait for
neither.

Some commits go straight to the snapshot, with everything that is pending, and start a new log: the first one of a
process, one that answers doubts, one that is too large for the log, and the one after a failure. This gives data
a second route to the disk, and discards a faulty log.

The owner may move or replace the data folder while it is in use. A commit is confirmed only if the files still have
their names afterwards. If not, nothing more is written until the owner has finished, and then all that the open files
hold is stored under those names. A missing folder is never made anew: it would lack the node's key, and be in the way
of the owner's link.
"""

from __future__ import annotations

import contextlib
import logging
import os
import sqlite3
import threading
import time
from collections.abc import Callable, Iterable, Iterator, Sequence
from dataclasses import replace
from functools import partial
from typing import BinaryIO, Final

from kvnode.core.effects import Loaded, Persist
from kvnode.data.system.open_files import OpenFiles

from . import files
from .base import Batch, StoreError, StoreMoved, size_of
from .checkpoint import Checkpoint
from .checksums import Tally
from .fold import fold
from .overlay import apply, live_rows, loaded_over, read_over
from .segments import STEP_BYTES
from .sqlite import FILE_NAME, SqliteStore
from .sqlite_errors import reported
from .tables import HISTORY
from .wal import Wal

LOG_BYTES: Final = 8 << 20
"""The minimum size at which a log segment is merged into the snapshot; see :func:`bound_of`."""
LONGEST: Final = 4
"""The upper limit on that size, as a multiple of LOG_BYTES."""
LOG_ROWS: Final = 1 << 17
"""The row count at which a segment is merged regardless of its size, to bound the memory of its index."""
LARGE: Final = 4
"""The size of the largest commit that goes to the log, as a multiple of the segment limit."""
BRIEF_BYTES: Final = 1 << 16
"""The largest commit that counts as brief: under a millisecond of CPU time, at a microsecond per row."""

RESCUED: Final = ".rescued.sqlite"
"""The suffix of the backup that takes the place of a data folder which is missing when its store is closed."""

_NOTHING: Final = Batch([])
_logger: Final = logging.getLogger(__name__)


def log_bytes_within(memory_bytes: int) -> int:
    """Return the minimum size of a segment for a process with this memory limit, or with none if it is 0.

    A merge holds its whole segment in memory, so a segment's limit is at most 1/64 of the process's.
    """
    if not memory_bytes:
        return LOG_BYTES
    return min(max(memory_bytes // (64 * LONGEST), BRIEF_BYTES), LOG_BYTES)


def bound_of(log_bytes: int, snapshot_bytes: int) -> int:
    """Return the size limit of a segment.

    A segment larger than the snapshot holds many changes per page, even if they are scattered, so one page write covers
    them all.
    """
    return min(max(log_bytes, 2 * snapshot_bytes), LONGEST * log_bytes)


def _is_long(log: Wal, bound: int) -> bool:
    """Return True if the active segment is long enough to merge into the snapshot."""
    return log.active_bytes >= bound or log.active_rows >= LOG_ROWS


class Drain(threading.Thread):
    """A job that merges a segment into the snapshot on its own thread."""

    def __init__(self, do: Callable[[], None]) -> None:
        super().__init__(name="kvnode-drain")
        self._do: Final = do
        self.failed = False

    def run(self) -> None:
        """Run the merge. Only the fact of a failure is kept; the error recurs where a caller is waiting."""
        try:
            self._do()
        except Exception:
            self.failed = True


class WalStore:
    """A :class:`~kvnode.store.base.Store` in the directory `directory`, which is created if missing.

    `max_bytes` bounds the snapshot plus the pending commits: a commit that needs more raises
    :class:`StoreFull`. `log_bytes` is the minimum length of a segment, `random_bytes` names logs.
    `clock` times the wait for an owner who is moving the folder.
    """

    blocking = True

    def __init__(
        self,
        directory: str | os.PathLike[str],
        *,
        max_bytes: int | None = None,
        log_bytes: int = LOG_BYTES,
        random_bytes: Callable[[int], bytes] = os.urandom,
        clock: Callable[[], float] = time.monotonic,
    ) -> None:
        self._snapshot: Final = SqliteStore(directory, max_bytes=max_bytes, snapshot=True)
        self.path: Final = self._snapshot.path
        self._max_bytes: Final = max_bytes
        self._log_bytes: Final = log_bytes
        self._bound = log_bytes
        self._random_bytes: Final = random_bytes
        self._log: Wal | None = None
        self._live = False
        self._to_snapshot = True
        self._drain: Drain | None = None
        self._files: Final = OpenFiles(directory, clock)
        self.has_moved = False
        """True from the loss of a name until the data is under it again. The store may be closed meanwhile."""

    # -- opening ---------------------------------------------------------------------------------------------

    def load(self) -> Loaded:
        """See :meth:`Store.load`."""
        if self._log is not None:
            self._wait(self._log)
            return self._with_log(self._snapshot.load(), self._log)
        loaded = self._snapshot.load()
        try:
            with reported(self.path):
                mark = self._snapshot.mark
                self._log = Wal(self.path, mark, damaged=self._snapshot.is_in_doubt)
                self._files.add(FILE_NAME)
                self._log.list_in(self._files)
        except BaseException:
            self._release()
            raise
        self._live = mark is not None and mark.live
        self._to_snapshot = not self._live
        self._bound = bound_of(self._log_bytes, self._snapshot.size())
        return self._with_log(loaded, self._log)

    def _with_log(self, loaded: Loaded, log: Wal) -> Loaded:
        rows = self._rows(loaded.rows, log) if log.pending else loaded.rows
        whole = loaded_over(loaded, log.pending, rows)
        return replace(whole, doubts=(*loaded.doubts, *log.doubt_lines))

    def _rows(self, stored: Iterable[tuple[bytes, bytes]], log: Wal) -> Iterator[tuple[bytes, bytes]]:
        with reported(self.path):
            yield from live_rows(stored, log.pending)

    def _opened(self) -> Wal:
        if self._log is None:
            raise RuntimeError("the store is not open; call load() first")
        return self._log

    # -- the files' names ------------------------------------------------------------------------------------

    def check_names(self) -> None:
        """Raise StoreMoved if the next start would miss data, unless that can be mended now. Raises StoreError."""
        if self._log is not None and self._files.lost():
            self.has_moved = True
            if not (self._files.has_settled() and self._files.folder.is_dir()):
                raise StoreMoved(self.path)
            self._take_names_back(self._log)
        if self.has_moved and self._log is None:
            self.load()
        self.has_moved = False

    def _checked(self) -> Wal:
        """Return the log, for work that opens files by their names."""
        self.check_names()
        return self._opened()

    def _take_names_back(self, log: Wal) -> None:
        self._wait(log)
        self._snapshot.take_name_back(partial(fold, segments=log.pending, doubts=log.doubt_lines))
        self._release()
        _logger.warning("the store's files had been moved or replaced; saved them again", extra={"path": self.path})

    def _rescue(self, log: Wal) -> None:
        """Save the data of a store that is closed without its names, unless it has merely been renamed."""
        if self._files.folder.is_dir():
            self._take_names_back(log)
        elif log.is_deleted():
            self._wait(log)
            target = f"{self._files.folder}{RESCUED}"
            files.build(target, self._snapshot.copy(partial(fold, segments=log.pending, doubts=log.doubt_lines)))
            _logger.warning("the data folder is gone; saved a backup for kv store restore", extra={"path": target})

    # -- writing ---------------------------------------------------------------------------------------------

    def commit(self, batches: Sequence[Persist], *, dense: bool = False) -> None:
        """See :meth:`Store.commit`. Costs one write and sync, even while a segment is merged into the
        snapshot, as long as the other one does not grow to twice its bound meanwhile.
        """
        is_brief = self.is_brief(batches)
        log = self._opened() if is_brief else self._checked()
        self._snapshot.stop_reading()
        batch = Batch(batches)
        if not batch:
            return
        with reported(self.path):
            self._rotate(log, catching_up=batch.catching_up)
            if is_brief or self._fits(log, size_of([batch])):
                log.append(batch, dense=dense)
            else:
                self._settle(log, batch)
        if self._files.lost():
            self.has_moved = True
            raise StoreMoved(self.path)

    def is_brief(self, batches: Sequence[Persist]) -> bool:
        """See :meth:`Store.is_brief`. A running segment merge competes for the disk and the interpreter."""
        if self.has_moved:
            return False
        log = self._opened()
        if self._drain is not None or _is_long(log, self._bound):
            return False
        size = size_of(batches)
        return size <= BRIEF_BYTES and self._fits(log, size)

    def _fits(self, log: Wal, size: int) -> bool:
        """Return True if a commit of this size may go to the log."""
        if not self._may_append(log):
            return False
        if self._max_bytes is not None and self._snapshot.size() + log.pending_bytes + size > self._max_bytes:
            return False
        return size <= LARGE * self._bound

    def _may_append(self, log: Wal) -> bool:
        """Return True unless a commit must first go straight to the snapshot."""
        return log.trusted and not self._to_snapshot and not self._is_in_doubt(log)

    def _is_in_doubt(self, log: Wal) -> bool:
        return self._snapshot.is_in_doubt or bool(log.doubts)

    def _settle(self, log: Wal, batch: Batch, *, forget: Sequence[bytes] = (), live: bool = True) -> None:
        """Write the pending commits and this batch to the snapshot, delete these history rows, and start a new log."""
        self._wait(log)
        self._to_snapshot = True  # until this succeeds: even a failed write may have stored the checkpoint
        mark = log.prepare(self._random_bytes)._replace(live=live)

        def put(db: sqlite3.Connection, tally: Tally) -> None:
            apply(db, tally, log.pending, batch, mark)
            HISTORY.put_all(db, tally, [(key, None) for key in dict.fromkeys(forget)])

        try:
            self._snapshot.write(put)
            log.begin_anew(self._kept_bytes())
        finally:
            log.list_in(self._files)  # its files may be new
        self._to_snapshot, self._live = not live, live
        self._bound = bound_of(self._log_bytes, self._snapshot.size())

    # -- segment rotation ------------------------------------------------------------------------------------

    def _rotate(self, log: Wal, *, catching_up: bool) -> None:
        """If the active segment is long enough, start merging it into the snapshot and switch to the other one.

        A merge would compete with a catch-up for the interpreter, so the segment may then grow to its upper limit.
        """
        if self._drain is not None and not self._drain.is_alive():
            self._wait(log)
        bound = LONGEST * self._log_bytes if catching_up else self._bound
        if not _is_long(log, bound):
            return
        if self._drain is not None and log.active_bytes >= 2 * bound:
            self._wait(log)
        if self._drain is None and self._may_append(log):
            self._begin_drain(log)

    def _begin_drain(self, log: Wal) -> None:
        if not log.spare:
            log.turn()
        segment = log.spare
        mark = Checkpoint(log.epoch, segment.last, live=True)
        self._drain = Drain(lambda: self._snapshot.write(partial(apply, segments=[segment], batch=_NOTHING, mark=mark)))
        self._drain.start()

    def _wait(self, log: Wal) -> None:
        """Wait for any running segment merge. If it failed, the next commit redoes it."""
        drain, self._drain = self._drain, None
        if drain is None:
            return
        drain.join()
        if drain.failed:
            self._to_snapshot = True
            return
        log.spare.clear(self._kept_bytes())
        with contextlib.suppress(OSError):  # the file may have lost its name
            self._bound = bound_of(self._log_bytes, self._snapshot.size())

    def _kept_bytes(self) -> int:
        """Return the size up to which a segment keeps its disk space."""
        return max(2 * self._bound, STEP_BYTES)

    # -- history ---------------------------------------------------------------------------------------------

    def past(self, low: bytes, high: bytes, limit: int) -> list[tuple[bytes, bytes]]:
        """See :meth:`Store.past`."""
        log = self._checked()
        if any(segment.has_past for segment in log.pending):
            self._flush(log)
        self._wait(log)
        return self._snapshot.past(low, high, limit)

    def forget_past(self, keys: Sequence[bytes]) -> None:
        """See :meth:`Store.forget_past`."""
        log = self._checked()
        with reported(self.path):
            self._settle(log, _NOTHING, forget=keys)

    def _flush(self, log: Wal) -> None:
        """Merge the pending commits into the snapshot, unless doubts are outstanding: that would clear them."""
        if log.pending and not self._is_in_doubt(log):
            with reported(self.path):
                self._settle(log, _NOTHING)

    # -- upkeep ----------------------------------------------------------------------------------------------

    def backup(self) -> BinaryIO:
        """See :meth:`Store.backup`. The copy is in the store's directory while it is read."""
        log = self._checked()
        self._wait(log)
        return self._snapshot.backup(lambda db: fold(db, log.pending, log.doubt_lines))

    def read_back(self, low: bytes, limit: int) -> list[tuple[bytes, bytes | None]]:
        """See :meth:`Store.read_back`. Reads may be served from the system's cache."""
        log = self._checked()
        self._wait(log)
        with reported(self.path):
            return read_over(self._snapshot.read_back, log.pending, low, limit)

    def compact(self) -> tuple[int, int]:
        """See :meth:`Store.compact`. Needs space for one copy on this disk, and one in the temporary directory."""
        log = self._checked()
        before = self._snapshot.size() + log.file_bytes()
        self._wait(log)
        self._flush(log)
        self._snapshot.compact()
        if log.trusted and not log.pending:
            with reported(self.path):
                log.begin_anew(0)
        return before, self._snapshot.size() + log.file_bytes()

    # -- closing ---------------------------------------------------------------------------------------------

    def close(self) -> None:
        """See :meth:`Store.close`. Merges the pending commits into the snapshot and removes the log.

        If that fails, the next load finds them in the log.
        """
        if self._log is not None:
            self._snapshot.stop_reading()
            with contextlib.suppress(StoreError), reported(self.path):
                if self._files.lost():
                    self._rescue(self._log)
                else:
                    self._end(self._log)
        self.has_moved = False
        self._release()

    def _end(self, log: Wal) -> None:
        self._wait(log)
        if self._live and not self._is_in_doubt(log):
            self._settle(log, _NOTHING, live=False)
            log.remove()

    def _release(self) -> None:
        self._files.clear()
        log, self._log = self._log, None
        if log is not None:
            log.close()
        self._snapshot.close()

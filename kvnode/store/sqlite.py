"""The store in one SQLite file, ``DIR/kv.sqlite``.

WAL with ``synchronous=FULL``: a commit is on disk when it returns. One process per file: a lock file names the holder,
and SQLite's exclusive mode keeps other programs out (it also needs no shared memory file, so that a store opens on a
full disk). At load every row is checked (scan.py); a corrupt file is set aside once its readable rows have been
copied (salvage.py).

Nodes use it as the snapshot behind a log (wal_store.py), but it also works on its own.

Neither checksums nor the tally reveal the loss of whole transactions at the end, as when a failing disk truncates
the log. The store is then in an older but consistent state, and catches up from peers.
"""

from __future__ import annotations

import contextlib
import os
import sqlite3
from collections import deque
from collections.abc import Iterator, Mapping, Sequence
from typing import BinaryIO, Final

from kvnode.core.effects import Loaded, Persist
from kvnode.core.history import Past, row_key, rows_end
from kvnode.core.ticks import Incarnation, Ticks

from . import files
from .base import Batch, StoreDamaged, StoreError, StoreIOError, StoreTooNew
from .checkpoint import Checkpoint
from .checksums import Tally
from .lock import FileLock
from .migrations import APPLICATION_ID, SCHEMA_VERSION, migrate, version_of
from .salvage import salvage
from .scan import Found, Rows, encode_ticks, inspect
from .sqlite_errors import FAILURES, Damage, from_sqlite, is_damage, reported
from .tables import DOUBTS_KEY, HISTORY, KNOWN, META, QUARANTINE, ROWS, number_key, put_tally

FILE_NAME: Final = "kv.sqlite"
CHECKPOINT_PAGES: Final = 1000
"""The number of pages at which SQLite checkpoints its own log."""
WAL_KEPT_BYTES: Final = 16 << 20
"""The size to which a larger SQLite log is truncated at the next checkpoint."""
PRUNED_AT_ONCE: Final = 100
"""The limit on the history rows of a path that are pruned when one is added."""
KEPT_BYTES: Final = 32 << 20
"""If the entries fit in this size, the startup scan caches them for loading. Otherwise they are read twice."""
BUSY_S: Final = 2.0
"""How long to wait for another program to release the file."""


class SqliteStore:
    """A :class:`~kvnode.store.base.Store` in the directory `directory`, which is created if missing.

    `max_bytes` bounds the file (not its log): a commit that needs more raises :class:`StoreFull`. `snapshot` means that
    it is behind a log (see :mod:`.wal_store`). Writes are then rare and large, and a rollback journal writes half as
    much as SQLite's own log would.
    """

    blocking = True

    def __init__(
        self, directory: str | os.PathLike[str], *, max_bytes: int | None = None, snapshot: bool = False
    ) -> None:
        self.path: Final = os.path.join(os.path.abspath(os.fspath(directory)), FILE_NAME)
        self._journal: Final = "truncate" if snapshot else "wal"
        self._max_bytes: Final = max_bytes
        self._lock: Final = FileLock(self.path)
        self._db: sqlite3.Connection | None = None
        self._tally = Tally()
        self._repair: Found | None = None
        self._reading: sqlite3.Cursor | None = None
        self._epoch = 0
        self.mark: Checkpoint | None = None
        """The point at which the log continues from this file; None if there never was a log."""

    # -- opening ---------------------------------------------------------------------------------------------

    def load(self) -> Loaded:
        """See :meth:`Store.load`."""
        with reported(self.path):
            if self._db is not None:
                return self._loaded(self._db, inspect(self._db, self.path, keep_bytes=KEPT_BYTES))
            try:
                self._prepare()
                db, found = self._open()
                return self._loaded(db, found)
            except BaseException:
                self.close()
                raise

    def _prepare(self) -> None:
        """Take the lock and ensure that a complete file exists at the path."""
        files.ensure_directory(os.path.dirname(self.path))
        self._lock.acquire()
        files.finish_swaps(self.path)
        if files.holds_nothing(self.path) and files.has_side_files(self.path):
            salvage(self.path, "the file is missing or truncated, but its log exists")
        elif os.path.exists(self.path):
            files.make_private(self.path)
            files.check_access(self.path)
        else:
            files.create(self.path, lambda db, tally: None)

    def _open(self) -> tuple[sqlite3.Connection, Found]:
        """Connect and scan all rows. A corrupt file is salvaged, at most once."""
        try:
            return self._connect_and_inspect()
        except Damage as damage:
            why = str(damage)
        except FAILURES as error:
            if not is_damage(error):
                raise
            why = str(error)
        self._disconnect()
        salvage(self.path, why)
        try:
            return self._connect_and_inspect()
        except Damage as damage:
            raise StoreDamaged(self.path, f"again, right after it was rebuilt: {damage}") from damage

    def _connect_and_inspect(self) -> tuple[sqlite3.Connection, Found]:
        self._db = db = _connect(self.path)
        check_identity(db, self.path)
        journal = bytes(db.execute(f"PRAGMA journal_mode = {self._journal}").fetchone()[0]).decode()
        if journal != self._journal:
            raise StoreIOError(self.path, f"cannot use journal mode {self._journal!r} here, only {journal!r}")
        db.execute("PRAGMA synchronous = FULL")
        db.execute(f"PRAGMA wal_autocheckpoint = {CHECKPOINT_PAGES}")
        db.execute(f"PRAGMA journal_size_limit = {WAL_KEPT_BYTES}")
        if self._max_bytes is not None:
            db.execute(f"PRAGMA max_page_count = {self._max_bytes // files.PAGE_BYTES}")
        migrate(db)
        return db, inspect(db, self.path, keep_bytes=KEPT_BYTES)

    def _loaded(self, db: sqlite3.Connection, found: Found) -> Loaded:
        self._tally = found.tally
        self._repair = found if found.doubts else None
        self.mark = found.mark
        if self._journal == "wal" and self.mark is not None and self.mark.live:
            raise StoreError(self.path, "is incomplete without its log", "open it as a WalStore")
        self.stop_reading()
        kept, found.rows = found.rows, None
        rows = self._rows(db, found.damaged_rows, self._epoch) if kept is None else self._kept(kept, self._epoch)
        return Loaded(rows, found.known, found.meta, found.doubts, found.quarantine)

    def _rows(self, db: sqlite3.Connection, damaged: frozenset[bytes], epoch: int) -> Iterator[tuple[bytes, bytes]]:
        """Read the sound rows lazily."""
        with reported(self.path):
            self._check_epoch(epoch)
            self._reading = cursor = ROWS.read(db)
            for key, record, _ in cursor:
                if key not in damaged:
                    yield key, record
                    self._check_epoch(epoch)

    def _kept(self, kept: deque[Rows], epoch: int) -> Iterator[tuple[bytes, bytes]]:
        """Yield the cached sound rows, releasing them along the way."""
        self._check_epoch(epoch)
        while kept:
            for row in zip(*kept.popleft(), strict=True):
                yield row
                if epoch != self._epoch:
                    self._check_epoch(epoch)

    def _check_epoch(self, epoch: int) -> None:
        if epoch != self._epoch:
            raise RuntimeError("the rows of a load must be read before the next load or commit")

    def stop_reading(self) -> None:
        """Invalidate the unread rows of a load."""
        self._epoch += 1
        if self._reading is not None:
            self._reading.close()
            self._reading = None

    # -- writing ---------------------------------------------------------------------------------------------

    def commit(self, batches: Sequence[Persist], *, dense: bool = False) -> None:
        """See :meth:`Store.commit`."""
        self._opened()
        self.stop_reading()
        batch = Batch(batches)
        if batch:
            self.write(lambda db, tally: put_batch(db, tally, batch))

    def is_brief(self, batches: Sequence[Persist]) -> bool:
        """See :meth:`Store.is_brief`. A commit sometimes also checkpoints SQLite's log."""
        return False

    @property
    def is_in_doubt(self) -> bool:
        """True if doubts were reported that no transaction has answered yet."""
        return self._repair is not None

    def write(self, put: files.Fill) -> None:
        """Run `put` in one durable transaction. Raises the same errors as :meth:`commit`."""
        db = self._opened()
        self.stop_reading()
        try:
            db.execute("BEGIN IMMEDIATE")
            tally = self._tally.copy()
            if self._repair is not None:
                _remove_damaged(db, tally, self._repair)
            put(db, tally)
            put_tally(db, tally)
            db.execute("COMMIT")
        except BaseException as error:
            self._roll_back(db)
            if isinstance(error, FAILURES):
                raise from_sqlite(self.path, error) from error
            if isinstance(error, Damage):
                raise StoreDamaged(self.path, str(error)) from error
            raise
        self._tally = tally
        self._repair = None

    def _roll_back(self, db: sqlite3.Connection) -> None:
        """Roll back, unless SQLite already has. If the rollback fails, so will the next commit."""
        if db.in_transaction:
            with contextlib.suppress(*FAILURES):
                db.execute("ROLLBACK")

    # -- history ---------------------------------------------------------------------------------------------

    def past(self, low: bytes, high: bytes, limit: int) -> list[tuple[bytes, bytes]]:
        """See :meth:`Store.past`."""
        with reported(self.path):
            rows = list(HISTORY.reader(self._opened(), (low, high), down=True, limit=limit))
        return [(bytes(row[0]), row[1]) for row in rows if HISTORY.is_sound(row)]

    def forget_past(self, keys: Sequence[bytes]) -> None:
        """See :meth:`Store.forget_past`."""
        self.write(lambda db, tally: HISTORY.put_all(db, tally, [(key, None) for key in dict.fromkeys(keys)]))

    # -- upkeep ----------------------------------------------------------------------------------------------

    def backup(self, finish: files.Make | None = None) -> BinaryIO:
        """See :meth:`Store.backup`. The copy is in the store's directory while it is read; `finish` completes it."""
        with reported(self.path):
            return files.nameless(f"{self.path}{files.BACKUP}", self.copy(finish))

    def take_name_back(self, finish: files.Make) -> None:
        """Install a copy of the open file under its name, keep what is there, and close. Raises StoreError."""
        self._lock.release()
        self._lock.acquire()
        with reported(self.path):
            files.finish_swaps(self.path)
            files.replace(self.path, files.RESTORED, files.next_number(self.path, files.RESTORED), self.copy(finish))
        self.close()

    def copy(self, finish: files.Make | None) -> files.Make:
        """Return a builder for a copy of the open file, which `finish` completes."""
        copy = files.copy_of(self._opened(), self.path)

        def make(db: sqlite3.Connection) -> None:
            copy(db)
            if finish is not None:
                finish(db)

        return make

    def read_back(self, low: bytes, limit: int) -> list[tuple[bytes, bytes | None]]:
        """See :meth:`Store.read_back`. Reads may be served from the system's cache."""
        db = self._opened()
        with reported(self.path):
            db.execute("PRAGMA shrink_memory")  # drop SQLite's page cache, to read from the file
            rows = ROWS.some(db, low, limit)
        return [(bytes(row[0]), row[1] if ROWS.is_sound(row) else None) for row in rows]

    def compact(self) -> tuple[int, int]:
        """See :meth:`Store.compact`. Needs space for one copy on this disk, and one in the temporary directory."""
        db = self._opened()
        self.stop_reading()
        before = self.size()
        with reported(self.path):
            db.execute("PRAGMA temp_store = FILE")  # otherwise the whole store is copied into memory
            try:
                db.execute("VACUUM")
                db.execute("PRAGMA wal_checkpoint(TRUNCATE)").fetchall()
            finally:
                db.execute("PRAGMA temp_store = MEMORY")
        return before, self.size()

    def size(self) -> int:
        """Return the bytes on disk, including SQLite's own log."""
        log = f"{self.path}-wal"
        return os.path.getsize(self.path) + (os.path.getsize(log) if os.path.exists(log) else 0)

    def _opened(self) -> sqlite3.Connection:
        if self._db is None:
            raise RuntimeError("the store is not open; call load() first")
        return self._db

    # -- closing ---------------------------------------------------------------------------------------------

    def close(self) -> None:
        """See :meth:`Store.close`."""
        self._disconnect()
        self._lock.release()

    def _disconnect(self) -> None:
        self.stop_reading()
        db, self._db = self._db, None
        if db is None:
            return
        with contextlib.suppress(*FAILURES):
            if self._journal != "wal":
                db.execute("PRAGMA journal_mode = DELETE")  # removes the empty file
        with contextlib.suppress(*FAILURES):
            db.close()  # checkpoints and removes SQLite's own log


def _connect(path: str) -> sqlite3.Connection:
    db = sqlite3.connect(path, timeout=BUSY_S, isolation_level=None, check_same_thread=False)
    db.text_factory = bytearray
    pragmas = ("locking_mode = EXCLUSIVE", "cell_size_check = ON", "trusted_schema = OFF", "temp_store = MEMORY")
    try:
        for pragma in pragmas:
            db.execute(f"PRAGMA {pragma}")
    except BaseException:
        db.close()
        raise
    return db


def check_identity(db: sqlite3.Connection, path: str) -> None:
    """Raise :class:`StoreTooNew` for a later schema, :class:`Damage` for a file that is not a kvnode store."""
    if db.execute("PRAGMA application_id").fetchone()[0] != APPLICATION_ID:
        raise Damage("it is not a kvnode store")
    version = version_of(db)
    if version > SCHEMA_VERSION:
        raise StoreTooNew(path, version, SCHEMA_VERSION)
    if version < 1:
        raise Damage(f"its schema number is {version}")


def _remove_damaged(db: sqlite3.Connection, tally: Tally, found: Found) -> None:
    """Delete the damaged rows and the doubts, once the replica has acted on them. `tally` never counted those rows."""
    for table, key in found.damaged:
        table.delete(db, key)
    META.put(db, tally, DOUBTS_KEY, None)


def put_batch(db: sqlite3.Connection, tally: Tally, batch: Batch) -> None:
    """Apply a batch within the caller's transaction."""
    ROWS.put_all(db, tally, sorted(batch.rows.items()))
    put_small(db, tally, batch.known, batch.meta, batch.quarantine)
    put_past(db, tally, batch.past)


def put_small(
    db: sqlite3.Connection,
    tally: Tally,
    known: Mapping[Incarnation, Ticks | None],
    meta: Mapping[str, bytes],
    quarantine: Mapping[int, bytes | None],
) -> None:
    """Apply all parts of a batch except its rows and history."""
    KNOWN.put_all(db, tally, [(i.encode(), None if t is None else encode_ticks(t)) for i, t in known.items()])
    META.put_all(db, tally, [(name.encode(), value) for name, value in meta.items()])
    QUARANTINE.put_all(db, tally, [(number_key(number), record) for number, record in quarantine.items()])


def put_past(db: sqlite3.Connection, tally: Tally, past: Sequence[Past]) -> None:
    """Append history rows in order, and prune those beyond the retention limits."""
    HISTORY.put_all(db, tally, sorted({item.key: item.record for item in past}.items()))
    for last in {item.path_key: item for item in past}.values():
        _prune(db, tally, last)


def _prune(db: sqlite3.Connection, tally: Tally, past: Past) -> None:
    """Delete a bounded number of this path's history rows that exceed its count or age limit."""
    first, end = row_key(past.path_key), rows_end(past.path_key)
    oldest = row_key(past.path_key, past.oldest)
    more = HISTORY.surplus(db, (first, end), past.versions, PRUNED_AT_ONCE)
    old = HISTORY.surplus(db, (first, oldest), 0, PRUNED_AT_ONCE)
    HISTORY.put_all(db, tally, [(key, None) for key in dict.fromkeys([*more, *old])])

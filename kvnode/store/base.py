"""The store interface and its errors.

A store persists a replica's state (:class:`~kvnode.core.effects.Persist`) and returns it when a process
starts. It knows nothing of versions: keys and records are bytes to it, known ticks are range sets.

Doubts (rule R6): a store omits data that it cannot verify, and lists each case in ``Loaded.doubts``. The doubts stay
with the store - every load reports them again - until the first commit that follows a load. That commit must therefore
carry the replica's response to them (its known set, reduced to the dots it holds). If they were cleared at load, a
crash in between would leave a store that claims to know changes it has lost.
"""

from __future__ import annotations

import errno
from collections.abc import Iterable, Mapping, Sequence
from typing import BinaryIO, ClassVar, Final, Protocol, TypeVar

from kvnode.core.effects import Loaded, Persist
from kvnode.core.history import Past
from kvnode.core.ticks import Incarnation, Ticks

K = TypeVar("K")
V = TypeVar("V")


class Store(Protocol):
    """Holds the rows, known ticks and identity of one node. Used by one thread at a time, not always the same one.

    The constructor touches nothing. :meth:`load` opens; it must be called once before the first commit.
    """

    @property
    def blocking(self) -> bool:
        """True if load, commit and close may block and should run on a worker thread."""

    def is_brief(self, batches: Sequence[Persist]) -> bool:
        """Return True if a :meth:`commit` of these batches would now take at most one small write and sync.

        False negatives are allowed, and the commit may still fail.
        """

    def load(self) -> Loaded:
        """Open the store if necessary and return its contents, with rows in key order.

        `rows` may be read once and only until the next commit. Raises :class:`StoreError` if the store cannot be
        used at all; damage is reported as a doubt instead.
        """

    def commit(self, batches: Sequence[Persist], *, dense: bool = False) -> None:
        """Store all batches durably in one transaction. Later batches override earlier ones.

        With `dense`, prefer writing fewer bytes to saving CPU time.

        Raises :class:`StoreError`, in which case nothing is stored and the commit may be retried. (A failing disk may
        still have written all of it, so the next process may see it even without a retry.)
        """

    def past(self, low: bytes, high: bytes, limit: int) -> list[tuple[bytes, bytes]]:
        """Return the history rows (see :mod:`kvnode.core.history`) with low <= key < high, last first.

        Damaged rows are skipped. Raises :class:`StoreError`.
        """

    def forget_past(self, keys: Sequence[bytes]) -> None:
        """Durably delete these history rows. Raises :class:`StoreError`."""

    def backup(self) -> BinaryIO:
        """Return a copy of all committed data as a self-contained store file (see :mod:`.backup`).

        The file is positioned at its start and has no name, so it disappears when closed. Raises :class:`StoreError`.
        """

    def read_back(self, low: bytes, limit: int) -> list[tuple[bytes, bytes | None]]:
        """Read up to `limit` rows as currently stored, in key order from `low`.

        A damaged record is returned as None. Raises :class:`StoreError`.
        """

    def compact(self) -> tuple[int, int]:
        """Reclaim unused space, and return the bytes on disk before and after.

        Invalidates the unread rows of a load. Raises :class:`StoreError`, in which case no stored data is lost.
        """

    def close(self) -> None:
        """Release everything. May be called twice; never raises :class:`StoreError`."""


# -- errors --------------------------------------------------------------------------------------------------


class StoreError(Exception):
    """A store operation failed. The one-line message gives the location, problem and remedy. `code` is stable."""

    code: ClassVar[str] = "store_failed"

    def __init__(self, path: str, what: str, way_out: str) -> None:
        super().__init__(path, what, way_out)
        self.path = path
        self.what = what
        self.way_out = way_out

    def __str__(self) -> str:
        return f"{self.path}: {self.what}; {self.way_out}"


class StoreFull(StoreError):
    """The disk is full, or the store has reached its size limit."""

    code = "store_full"

    def __init__(self, path: str, detail: str) -> None:
        super().__init__(path, f"no space left ({detail})", "free some space; pending writes are retried")


class StoreReadOnly(StoreError):
    """The file, its directory or the file system cannot be written."""

    code = "store_read_only"

    def __init__(self, path: str, detail: str) -> None:
        super().__init__(path, f"cannot be written ({detail})", "check its owner, its mode and how the disk is mounted")


class StoreMoved(StoreError):
    """The open files have lost their names, so the next start would not find what is written to them."""

    code = "store_moved"

    def __init__(self, path: str) -> None:
        way_out = "leave the node running, and put its data folder back, or a link to it; all data is then saved there"
        super().__init__(path, "has been moved, replaced or deleted while it was in use", way_out)


class StoreIOError(StoreError):
    """A disk operation failed."""

    code = "store_io_error"

    def __init__(self, path: str, detail: str) -> None:
        super().__init__(path, f"disk error ({detail})", "check the kernel log, and replace the disk if it is failing")


class WrongPlace(StoreIOError):
    """This path cannot hold a store or other file."""

    code = "no_store"

    def __init__(self, path: str, detail: str) -> None:
        StoreError.__init__(self, path, f"cannot be used ({detail})", "choose another path")


class StoreDamaged(StoreError):
    """The store was found damaged while in use."""

    code = "store_damaged"

    def __init__(self, path: str, detail: str) -> None:
        super().__init__(path, f"is damaged ({detail})", "restart the node to salvage the readable data")


class StoreTooNew(StoreError):
    """A later version of kvnode wrote this store."""

    code = "store_too_new"

    def __init__(self, path: str, found: int, supported: int) -> None:
        super().__init__(
            path,
            f"has schema {found}, this kvnode knows schemas up to {supported}",
            "install the kvnode that wrote it, or start with an empty directory and let the peers fill it",
        )
        self.found = found
        self.supported = supported


class NoStore(StoreError):
    """The store does not exist."""

    code = "no_store"

    def __init__(self, path: str) -> None:
        super().__init__(path, "there is no store", "give the directory of a node, or a backup")


class StoreExists(StoreError):
    """The path for a new file already exists."""

    code = "store_exists"

    def __init__(self, path: str) -> None:
        super().__init__(path, "already exists", "choose another path, or replace it with --force")


class StoreLocked(StoreError):
    """Another process, or another part of this one, has the store open. `pid` is None if that is not known."""

    code = "store_locked"

    def __init__(self, path: str, pid: int | None) -> None:
        who = f"process {pid}" if pid else "another program"
        super().__init__(path, f"is in use by {who}", "stop that first; each node needs a directory of its own")
        self.pid = pid


NO_SPACE: Final = frozenset({errno.ENOSPC, errno.EFBIG, getattr(errno, "EDQUOT", errno.ENOSPC)})
_NO_PLACE = frozenset({errno.ENOENT, errno.ENOTDIR, errno.EISDIR, errno.EEXIST, errno.ENAMETOOLONG, errno.ELOOP})
"""Errors that indicate a wrong path rather than a failing disk."""
_READ_ONLY = frozenset({errno.EROFS, errno.EACCES, errno.EPERM})


def from_os_error(path: str, error: OSError) -> StoreError:
    """Convert an operating system error to a store error."""
    detail = error.strerror or type(error).__name__
    if error.errno in NO_SPACE:
        return StoreFull(path, detail)
    if error.errno in _READ_ONLY:
        return StoreReadOnly(path, detail)
    if error.errno in _NO_PLACE:
        return WrongPlace(path, f"{detail[:1].lower()}{detail[1:]}")
    return StoreIOError(path, detail)


# -- batches -------------------------------------------------------------------------------------------------


RESERVED: Final = "!"
"""The prefix of the names in `meta` that are reserved for the store."""


class Batch:
    """Several :class:`Persist` effects merged into one, as if applied in order.

    Raises ValueError if a name in `meta` is reserved for the store.
    """

    __slots__ = ("catching_up", "known", "meta", "past", "quarantine", "rows")

    def __init__(self, batches: Sequence[Persist]) -> None:
        whole = batches[0] if len(batches) == 1 else _joined(batches)
        self.rows = whole.rows
        self.known = whole.known
        self.meta = whole.meta
        self.quarantine = whole.quarantine
        self.past = whole.past
        self.catching_up = whole.catching_up
        for name in self.meta:
            if name.startswith(RESERVED):
                raise ValueError(f"the name {name!r}: names that start with {RESERVED!r} are reserved for the store")

    def __bool__(self) -> bool:
        return bool(self.rows or self.known or self.meta or self.quarantine or self.past)


def size_of(batches: Iterable[Persist | Batch]) -> int:
    """Estimate the size in bytes, counting keys and records."""
    size = 0
    for batch in batches:
        size += sum(map(len, batch.rows)) + sum(map(len, filter(None, batch.rows.values())))
        if batch.quarantine:
            size += sum(map(len, filter(None, batch.quarantine.values())))
        if batch.past:
            size += sum(len(item.record) for item in batch.past)
    return size


def _joined(batches: Sequence[Persist]) -> Persist:
    rows: dict[bytes, bytes | None] = {}
    known: dict[Incarnation, Ticks | None] = {}
    meta: dict[str, bytes] = {}
    quarantine: dict[int, bytes | None] = {}
    for batch in batches:
        rows.update(batch.rows)
        known.update(batch.known)
        meta.update(batch.meta)
        quarantine.update(batch.quarantine)
    past = last_of_each([item for batch in batches for item in batch.past])
    catching_up = any(batch.catching_up for batch in batches)
    return Persist(batches[-1].token if batches else 0, rows, known, meta, quarantine, past, catching_up=catching_up)


def last_of_each(past: Sequence[Past]) -> tuple[Past, ...]:
    """Trim each path's history to the latest rows it retains, which bounds the backlog while a disk is failing."""
    left: dict[bytes, int] = {item.path_key: item.versions for item in past}
    kept: list[Past] = []
    for item in reversed(past):
        if left[item.path_key]:
            left[item.path_key] -= 1
            kept.append(item)
    return tuple(reversed(kept))


def update(into: dict[K, V], changes: Mapping[K, V | None]) -> None:
    """Apply changes, in which None removes a key."""
    for key, value in changes.items():
        if value is None:
            into.pop(key, None)
        else:
            into[key] = value

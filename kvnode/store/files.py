"""Creates, installs and sets aside the files of a SQLite store.

A new file is built under another name, synced and renamed. Any file with the store's name was therefore complete once,
and an incomplete one is damaged. A damaged file is kept as ``NAME.damaged-N``, and one replaced by a backup as
``NAME.replaced-N``, each with its side files. The latest :data:`MAX_KEPT` of each kind are retained. The steps are:

1. build ``NAME.new`` and sync it; 2. rename it to ``NAME.salvaged-N`` (``NAME.restored-N``); 3. rename each old file
to its ``NAME.damaged-N`` (``NAME.replaced-N``); 4. rename the new one to ``NAME``.

A process that dies in between leaves either the old store alone (1) or a ``NAME.salvaged-N``, from which
:func:`finish_swaps` resumes. SQLite's side files must never remain, or it would apply the old journal to the new file.
The store's log (see :mod:`.wal`) stays in place after a salvage, but not after a restore.
"""

from __future__ import annotations

import contextlib
import os
import re
import sqlite3
from collections.abc import Callable
from typing import BinaryIO, Final

from kvnode.data.system.private_files import FILE_MODE, inherit, new_file, sync_directory

from .checksums import Tally
from .migrations import migrate
from .sqlite_errors import FAILURES, from_sqlite, is_damage
from .tables import put_tally

SIDE_FILES: Final = ("-wal", "-journal", "-shm")
LOG_FILES: Final = ("-log0", "-log1")
_ALL_FILES: Final = (*SIDE_FILES, *LOG_FILES, "")
PAGE_BYTES: Final = 4096
DIRECTORY_MODE: Final = 0o700
MAX_KEPT: Final = 3
"""The number of damaged files, and separately of replaced files, that are kept for inspection."""

BACKUP: Final = ".backup"
"""The suffix of the temporary copy of an open store."""
SALVAGED: Final = "salvaged"
RESTORED: Final = "restored"
ASIDE: Final = {SALVAGED: "damaged", RESTORED: "replaced"}
"""The label given to the old file, by the kind of file that replaces it."""

Make = Callable[[sqlite3.Connection], None]
"""Builds a complete store in a new file."""
Fill = Callable[[sqlite3.Connection, Tally], None]
"""Inserts the rows into a new store."""


def ensure_directory(path: str) -> None:
    """Create the directory if it is missing, with the same owner as its parent."""
    missing = [os.path.abspath(path)]
    if os.path.isdir(missing[0]):
        return
    while not os.path.exists(parent := os.path.dirname(missing[-1])):
        missing.append(parent)
    os.makedirs(path, mode=DIRECTORY_MODE)
    for made in reversed(missing):
        _inherit_directory(made)
    sync_directory(os.path.dirname(missing[0]))


def _inherit_directory(path: str) -> None:
    if not hasattr(os, "O_DIRECTORY"):
        return
    fd = os.open(path, os.O_RDONLY | os.O_DIRECTORY | os.O_NOFOLLOW)
    try:
        inherit(fd, os.path.dirname(path))
    finally:
        os.close(fd)


def make_private(path: str) -> None:
    """Revoke other users' access to the file, if we own it."""
    if os.stat(path).st_mode & 0o077:
        with contextlib.suppress(PermissionError):
            os.chmod(path, FILE_MODE)


def check_access(path: str) -> None:
    """Raise the system's own error for a file that cannot be written: SQLite's would only say that it failed."""
    os.close(os.open(path, os.O_RDWR))


def create(path: str, fill: Fill) -> None:
    """Create a store at `path`, which must not exist yet."""
    build(f"{path}.new", filled(fill), inherit=True)
    os.rename(f"{path}.new", path)
    sync_directory(os.path.dirname(path))


def replace(path: str, kind: str, number: int, make: Make) -> None:
    """Build a store of this `kind` (see :data:`ASIDE`) and install it at `path`. Keep the old one under `number`."""
    build(f"{path}.new", make, inherit=True)
    os.rename(f"{path}.new", f"{path}.{kind}-{number}")
    sync_directory(os.path.dirname(path))
    _swap(path, kind, number)


def has_side_files(path: str) -> bool:
    """Return True if a log or journal exists."""
    return any(os.path.exists(f"{path}{suffix}") for suffix in _ALL_FILES[:-1])


def holds_nothing(path: str) -> bool:
    """Return True if the file is missing or shorter than a page. SQLite removes the log of such a file."""
    return not os.path.exists(path) or os.path.getsize(path) < PAGE_BYTES


def finish_swaps(path: str) -> None:
    """Complete a :func:`replace` that a crash interrupted, and remove the remains of an interrupted build."""
    for unfinished in (f"{path}.new", f"{path}{BACKUP}"):
        with contextlib.suppress(FileNotFoundError):
            os.unlink(unfinished)
    for kind in ASIDE:
        for number in _numbers(path, kind):
            _swap(path, kind, number)


def _swap(path: str, kind: str, number: int) -> None:
    for suffix in (*SIDE_FILES, "") if kind == SALVAGED else _ALL_FILES:
        with contextlib.suppress(FileNotFoundError):
            os.rename(f"{path}{suffix}", f"{path}.{ASIDE[kind]}-{number}{suffix}")
    os.rename(f"{path}.{kind}-{number}", path)
    sync_directory(os.path.dirname(path))
    _prune(path, ASIDE[kind])


def _prune(path: str, name: str) -> None:
    """Remove the oldest of the files that were kept under this name."""
    for number in _numbers(path, name)[:-MAX_KEPT]:
        for suffix in _ALL_FILES:
            with contextlib.suppress(FileNotFoundError):
                os.unlink(f"{path}.{name}-{number}{suffix}")


def keep_log(path: str) -> None:
    """Preserve a damaged log under a second name before it is replaced, if the file system supports that."""
    number = next_number(path, SALVAGED)
    for suffix in LOG_FILES:
        with contextlib.suppress(OSError):
            os.link(f"{path}{suffix}", f"{path}.{ASIDE[SALVAGED]}-{number}{suffix}")
    _prune(path, ASIDE[SALVAGED])


def kept(path: str) -> list[str]:
    """List the files that were set aside, damaged ones before replaced ones, without their side files."""
    names = (f"{path}.{name}-{number}" for name in ASIDE.values() for number in _numbers(path, name))
    return [name for name in names if any(os.path.exists(f"{name}{suffix}") for suffix in ("", *LOG_FILES))]


def next_number(path: str, kind: str) -> int:
    """Return the number under which the old file is kept when a new one of this kind takes its place."""
    return 1 + max(_numbers(path, ASIDE[kind]), default=0)


def _numbers(path: str, name: str) -> list[int]:
    """Return the N of every ``PATH.NAME-N`` in ascending order, even if only a side file remains."""
    pattern = re.compile(re.escape(f"{os.path.basename(path)}.{name}-") + r"([0-9]+)(-[a-z]+[01]?)?\Z")
    found = (pattern.match(entry) for entry in os.listdir(os.path.dirname(path)))
    return sorted({int(match[1]) for match in found if match})


def build(path: str, make: Make, *, inherit: bool = False) -> None:
    """Build and sync a complete store in a new file.

    The file is private to this user or, with `inherit`, to the owner of its directory. No journal is used, because a
    failed build is discarded.
    """
    os.close(new_file(path) if inherit else os.open(path, os.O_CREAT | os.O_EXCL | os.O_WRONLY, FILE_MODE))
    try:
        with contextlib.closing(sqlite3.connect(path, isolation_level=None)) as db:
            db.text_factory = bytearray
            db.execute("PRAGMA journal_mode = OFF")
            db.execute("PRAGMA synchronous = OFF")
            make(db)
        _sync(path)
    except BaseException:
        os.unlink(path)
        raise


def filled(fill: Fill) -> Make:
    """Return a builder for a store with the current schema and these rows."""

    def make(db: sqlite3.Connection) -> None:
        migrate(db)
        tally = Tally()
        db.execute("BEGIN")
        fill(db, tally)
        put_tally(db, tally)
        db.execute("COMMIT")

    return make


def copy_of(source: sqlite3.Connection, path: str) -> Make:
    """Return a builder for a consistent copy of the open store at `path` that needs no log."""

    def make(db: sqlite3.Connection) -> None:
        try:
            source.backup(db)
        except FAILURES as error:
            if is_damage(error):  # corruption is in the source; other errors come from the target disk
                raise from_sqlite(path, error) from error
            raise
        db.execute("PRAGMA journal_mode = DELETE")

    return make


def nameless(path: str, make: Make) -> BinaryIO:
    """Build a complete store in an unlinked file, open for reading.

    Any file that a crashed process left at `path` is removed first.
    """
    with contextlib.suppress(FileNotFoundError):
        os.unlink(path)
    build(path, make)
    try:
        return open(path, "rb")
    finally:
        os.unlink(path)


def _sync(path: str) -> None:
    fd = os.open(path, os.O_RDWR)
    try:
        os.fsync(fd)
    finally:
        os.close(fd)

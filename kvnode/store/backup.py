"""Backup and restore. A backup is one file, completed and verified before it gets its final name.

A backup is a store file like any other, without a log beside it. A restored store is an older state of a
node: its next process mints a new incarnation, so no tick is used twice, and it catches up from its peers.
"""

from __future__ import annotations

import contextlib
import os
from collections.abc import Iterator
from typing import BinaryIO, Final

from kvnode.data.system.private_files import FILE_MODE, sync_directory

from . import files
from .base import StoreError, StoreExists, StoreReadOnly
from .fold import whole_copy
from .fsck import CheckReport, Level, check, present, read_only
from .lock import FileLock
from .sqlite import FILE_NAME
from .sqlite_errors import reported

_PART: Final = ".part"
"""The suffix of an incomplete backup."""


class BadBackup(StoreError):
    """A file that cannot serve as a backup; `report` lists its problems."""

    code = "bad_backup"

    def __init__(self, path: str, report: CheckReport) -> None:
        first = next(finding for finding in report.findings if finding.level is Level.ERROR)
        where = f"{first.path}: " if first.path else ""
        more = f" and {report.errors - 1} more" if report.errors > 1 else ""
        super().__init__(
            path, f"is damaged ({where}{first.text}{more})", "use another backup; 'kv store check' shows the details"
        )
        self.report = report


@contextlib.contextmanager
def locked(path: str) -> Iterator[None]:
    """Lock the store at `path` so that no node opens it. If no lock file can be created, no node can run anyway."""
    present(path)
    lock = FileLock(path)
    with contextlib.suppress(StoreReadOnly):
        lock.acquire()
    try:
        yield
    finally:
        lock.release()


@contextlib.contextmanager
def receive(target: str, *, overwrite: bool = False) -> Iterator[BinaryIO]:
    """Yield a new file to write a backup into.

    On exit it is synced, verified and renamed to `target`. If that or the block fails, nothing is left behind. Raises
    :class:`.base.StoreError`.
    """
    with _part(target, overwrite=overwrite) as part:
        fd = os.open(part, os.O_CREAT | os.O_EXCL | os.O_WRONLY, FILE_MODE)
        with open(fd, "wb") as file:
            yield file
            file.flush()
            os.fsync(fd)


def copy_of_store(path: str, target: str, *, overwrite: bool = False) -> None:
    """Write a backup of the store file `path`, which no node may have open, to `target`. Raises
    :class:`.base.StoreError`.
    """
    with locked(path), _part(target, overwrite=overwrite) as part, read_only(path) as db:
        files.build(part, whole_copy(db, path))


@contextlib.contextmanager
def _part(target: str, *, overwrite: bool) -> Iterator[str]:
    """Provide the temporary name of the file that will become `target`."""
    target = os.path.abspath(target)
    part = f"{target}{_PART}"
    with reported(target):
        if not overwrite and os.path.lexists(target):
            raise StoreExists(target)
        _remove(part)
        try:
            yield part
            report = check(part)
            if not report.is_sound:
                raise BadBackup(target, report)
            os.rename(part, target)
        except BaseException:
            _remove(part)
            raise
        sync_directory(os.path.dirname(target))


def _remove(path: str) -> None:
    with contextlib.suppress(FileNotFoundError):
        os.unlink(path)


def restore(source: str, directory: str, *, force: bool = False) -> str | None:
    """Restore the backup `source` to `directory`. No node may have the store open.

    An existing store is replaced only with `force`, and is kept. Returns its new name, or None if there was no store.
    Raises :class:`.base.StoreError`, in which case nothing has changed.
    """
    source = os.path.abspath(source)
    report = check(source)
    if not report.is_sound:
        raise BadBackup(source, report)
    path = os.path.join(os.path.abspath(directory), FILE_NAME)
    with reported(path):
        files.ensure_directory(os.path.dirname(path))
        lock = FileLock(path)
        lock.acquire()
        try:
            files.finish_swaps(path)
            number = files.next_number(path, files.RESTORED)
            old = os.path.exists(path) or files.has_side_files(path)
            if old and not force:
                raise StoreExists(path)
            with read_only(source) as db:
                files.replace(path, files.RESTORED, number, whole_copy(db, source))
        finally:
            lock.release()
    return f"{path}.{files.ASIDE[files.RESTORED]}-{number}" if old else None

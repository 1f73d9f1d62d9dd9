"""One process per store: an exclusive lock on a file beside it that names the holder.

The file remains after unlocking: removing it would let two processes lock two files with the same name.
"""

from __future__ import annotations

import contextlib
import errno
import os
from collections.abc import Callable
from typing import Final

from kvnode.data.system.private_files import new_file

from .base import StoreLocked, from_os_error

_flock: Callable[[int], None] | None
try:
    import fcntl
except ImportError:  # not Unix: SQLite's exclusive lock still keeps others out, but does not name the holder
    _flock = None
else:

    def _flock(fd: int) -> None:
        fcntl.flock(fd, fcntl.LOCK_EX | fcntl.LOCK_NB)


_HELD: Final = frozenset({errno.EWOULDBLOCK, errno.EAGAIN, errno.EACCES})


class FileLock:
    """The lock on the store `store_path`. It also excludes other holders in the same process."""

    def __init__(self, store_path: str) -> None:
        self._store_path: Final = store_path
        self._fd: int | None = None

    def acquire(self) -> None:
        """Take the lock. Raises :class:`StoreLocked`, or another :class:`StoreError` if its file cannot be created."""
        try:
            fd = self._open()
        except OSError as error:
            raise from_os_error(self._store_path, error) from error
        try:
            self._lock(fd)
        except BaseException:
            os.close(fd)
            raise
        self._fd = fd

    def _open(self) -> int:
        path = f"{self._store_path}.lock"
        try:
            return new_file(path)
        except FileExistsError:
            return os.open(path, os.O_RDWR | getattr(os, "O_CLOEXEC", 0) | getattr(os, "O_NOFOLLOW", 0))

    def _lock(self, fd: int) -> None:
        if _flock is None:
            return
        try:
            _flock(fd)
        except OSError as error:
            if error.errno in _HELD:
                raise StoreLocked(self._store_path, _read_pid(fd)) from None
            raise from_os_error(self._store_path, error) from error
        with contextlib.suppress(OSError):  # the PID is informational, so a full disk must not prevent locking
            os.ftruncate(fd, 0)
            os.pwrite(fd, b"%d\n" % os.getpid(), 0)

    def release(self) -> None:
        """Release the lock if it is held."""
        if self._fd is None:
            return
        with contextlib.suppress(OSError):
            os.ftruncate(self._fd, 0)
        os.close(self._fd)
        self._fd = None


def _read_pid(fd: int) -> int | None:
    text = os.pread(fd, 20, 0).strip()
    return int(text) if text.isdigit() else None

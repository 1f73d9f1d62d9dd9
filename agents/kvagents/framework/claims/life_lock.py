"""Proves that a process has ended, through a lock that the kernel holds for as long as the process exists.

Host names and process IDs prove nothing between containers: a successor may have other ones, and a live rival the same.
But a successor has its predecessor's data folder. So each process locks one random byte of that folder, and of the root
folder, which processes outside containers share. Its claims name the byte, the folders and the boot. The process has
ended if one of these very folders, in the same boot, no longer has the lock.

A folder is identified by its device and inode. The lock pins both, so a copy of the folder has others. A process that
is paused, stalled or cut off keeps its lock. The locks are Linux's open file description locks. They are shared,
write nothing, and are independent of ``flock``.
"""

from __future__ import annotations

import os
import secrets
import struct
import sys
import weakref
from collections.abc import Iterator
from contextlib import suppress
from functools import cache
from pathlib import Path
from typing import Final

from kvagents.framework.claims.claim import FolderId, LockId

_BOOT_ID: Final = Path("/proc/sys/kernel/random/boot_id")
_FLOCK: Final = struct.Struct("hhqqi0q")
"""``struct flock``: type, whence, start, length and process ID."""
_BYTE_BITS: Final = 48


class _OpenFolder:
    """A folder that stays open, and keeps its locks, for as long as this object exists. Raises OSError."""

    def __init__(self, path: Path) -> None:
        self._fd: Final = os.open(path, os.O_RDONLY | os.O_DIRECTORY)
        weakref.finalize(self, os.close, self._fd).atexit = False
        status = os.fstat(self._fd)
        self.id: Final = FolderId(status.st_dev, status.st_ino)

    def lock(self, byte: int) -> None:
        import fcntl  # Windows lacks it

        fcntl.fcntl(self._fd, fcntl.F_OFD_SETLK, _FLOCK.pack(fcntl.F_RDLCK, os.SEEK_SET, byte, 1, 0))

    def is_locked(self, byte: int) -> bool:
        import fcntl

        conflict = fcntl.fcntl(self._fd, fcntl.F_OFD_GETLK, _FLOCK.pack(fcntl.F_WRLCK, os.SEEK_SET, byte, 1, 0))
        return bool(_FLOCK.unpack(conflict)[0] != fcntl.F_UNLCK)


_LOCKED: Final[weakref.WeakValueDictionary[tuple[int, FolderId], _OpenFolder]] = weakref.WeakValueDictionary()
"""The locked folders by byte and identity, so that all claims of a process share their descriptors."""


class LifeLock:
    """This process's lock, held for as long as this object exists.

    If the `data` folder does not exist yet, the nearest folder above it stands in.
    """

    def __init__(self, data: Path) -> None:
        self._data: Final = data.absolute()
        byte = _byte_of(os.getpid())
        self._held: Final[dict[FolderId, _OpenFolder]] = {}
        folders = list(self._folders())
        for folder in (*folders[:1], *folders[-1:]):
            with suppress(OSError):  # its file system has no locks
                folder.lock(byte)
                self._held[folder.id] = _LOCKED.setdefault((byte, folder.id), folder)
        self.id: Final = LockId(boot_id(), byte, tuple(self._held))

    def is_held(self, other: LockId) -> bool | None:
        """Return whether another process still holds its lock, or None if this process cannot see that lock."""
        if not other.boot or other.boot != self.id.boot:
            return None
        try:
            locked = [folder.is_locked(other.byte) for folder in self._folders() if folder.id in other.folders]
        except OSError:
            return None
        return any(locked) if locked else None

    def has_folder_of(self, other: LockId) -> bool:
        """Return True if another lock was on this data folder, in any boot. Only inode numbers outlast a boot."""
        inodes = {folder.id.inode for folder in self._folders()}
        return all(folder.inode in inodes for folder in other.folders[:1])

    def _folders(self) -> Iterator[_OpenFolder]:
        """Open the data folder and those above it, as far as they can be read."""
        if sys.platform != "linux":
            return
        for path in (self._data, *self._data.parents):
            with suppress(OSError):
                yield _OpenFolder(path)


@cache
def boot_id() -> str:
    """Identify the running kernel. The result is empty if that is impossible."""
    try:
        return _BOOT_ID.read_text(encoding="ascii").strip()
    except OSError:
        return ""


@cache
def _byte_of(pid: int) -> int:
    """Choose the byte that a process locks. A forked process needs one of its own."""
    return secrets.randbits(_BYTE_BITS)

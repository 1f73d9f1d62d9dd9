"""Notices that a file in use is no longer the one under its name.

An owner may move a data folder to another disk and leave a link, delete it, or put a copy in its place, while its
program runs. Writes to the open files still succeed, but the next start reads other files. So a program lists its files
in an :class:`OpenFiles`, and checks them regularly:

1. While :meth:`~OpenFiles.lost` is empty, all is well. That includes a rename that has left a link.
2. Otherwise, what it writes is not safe. It waits for :meth:`~OpenFiles.has_settled`, because the owner may be halfway:
   a folder that is made anew would take the link's place, and a running copy would overwrite new files.
3. It then writes its data under the names again, and adds the files anew. When it stops, it does so without waiting.

:mod:`.database_rescue` does the third step for an SQLite database.
"""

from __future__ import annotations

import os
import time
import weakref
from collections.abc import Callable
from contextlib import suppress
from pathlib import Path
from typing import Final

SETTLE_S: Final = 2.0
"""A copy is complete if its folder has not changed for this long."""
ABSENT_S: Final = 30.0
"""The time that the owner has to make a link, if nothing has the names."""

_Listing = dict[str, tuple[int, ...]]


class OpenFiles:
    """The files that a program uses in `folder`. Calls block on the disk, and are not thread-safe."""

    def __init__(self, folder: str | os.PathLike[str], clock: Callable[[], float] = time.monotonic) -> None:
        self.folder: Final = Path(folder).absolute()
        """Its links are not resolved, since the next start will follow them anew."""
        self._clock: Final = clock
        self._files: Final[dict[str, _File]] = {}
        self._listing: _Listing | None = None
        """The other files in the folder, as they have been since `_listed_at`. None while nothing is lost."""
        self._listed_at = 0.0

    def add(self, name: str, fd: int | None = None) -> None:
        """Watch the file that is open as `fd`, or else the one that has this name now. Raises OSError."""
        self._files[name] = _File(str(self.folder / name), fd)

    def discard(self, name: str) -> None:
        """Stop watching a file, as before it is closed or deleted."""
        self._files.pop(name, None)

    def clear(self) -> None:
        """Stop watching all files."""
        self._files.clear()
        self._listing = None

    def lost(self) -> list[str]:
        """Return the names that lead to another file, or to none. This costs one ``stat`` for each file."""
        names = [name for name, file in self._files.items() if not file.has_name()]
        if not names:
            self._listing = None
        return names

    def has_settled(self) -> bool:
        """Return True if names are lost, and the owner seems to have finished. Call it about once a second."""
        lost = self.lost()
        if not lost:
            return False
        listing = self._list(without=self._files.keys() - lost)
        if listing != self._listing:
            self._listing = listing
            self._listed_at = self._clock()
        is_replaced = any(name in listing for name in lost)
        return self._clock() - self._listed_at >= (SETTLE_S if is_replaced else ABSENT_S)

    def _list(self, without: set[str]) -> _Listing:
        listing: _Listing = {}
        with suppress(OSError), os.scandir(self.folder) as entries:
            for entry in entries:
                if entry.name not in without and entry.is_file():
                    status = entry.stat()
                    listing[entry.name] = (status.st_ino, status.st_size, status.st_mtime_ns)
        return listing


class _File:
    """A file's identity. Its inode number must not pass to a new file, so something has to keep it open.

    Without the caller's descriptor, ``O_PATH`` does that. Closing any other kind would release SQLite's locks.
    """

    def __init__(self, path: str, fd: int | None) -> None:
        self._path: Final = path
        if fd is None and hasattr(os, "O_PATH"):
            fd = os.open(path, os.O_PATH)
            weakref.finalize(self, os.close, fd).atexit = False
        self._status: Final = os.stat(path if fd is None else fd)

    def has_name(self) -> bool:
        try:
            return os.path.samestat(self._status, os.stat(self._path))
        except OSError:
            return False

"""Makes processes take turns at reading, changing and writing back the files in a folder."""

from __future__ import annotations

import errno
import os
import sys
from pathlib import Path
from typing import Final

import anyio

WAIT_S: Final = 300.0
"""How long to wait for the lock. Its holder may be waiting for input at a terminal."""
POLL_S: Final = 0.02


class FolderLock:
    """An exclusive lock on an existing folder. It leaves no file behind, and ends with its process.

    It is not re-entrant, and also excludes other holders in the same process. On Windows it does nothing.
    """

    def __init__(self, folder: Path) -> None:
        self._folder: Final = folder
        self._fd: int | None = None

    async def acquire(self) -> None:
        """Wait for the lock. Raises OSError, which is a TimeoutError after :data:`WAIT_S`."""
        if sys.platform == "win32":
            return
        self._fd = os.open(self._folder, os.O_RDONLY | os.O_DIRECTORY)
        try:
            with anyio.move_on_after(WAIT_S):
                while not _try_lock(self._fd):  # noqa: ASYNC110  # a blocking flock cannot be cancelled
                    await anyio.sleep(POLL_S)
                return
            raise TimeoutError(errno.ETIMEDOUT, f"still locked by another command after {WAIT_S:g} s", self._folder)
        except BaseException:
            self.release()
            raise

    def release(self) -> None:
        """Release the lock if it is held."""
        if self._fd is not None:
            os.close(self._fd)
            self._fd = None

    async def __aenter__(self) -> None:
        await self.acquire()

    async def __aexit__(self, *error: object) -> None:
        self.release()


def _try_lock(fd: int) -> bool:
    import fcntl  # Windows lacks it

    try:
        fcntl.flock(fd, fcntl.LOCK_EX | fcntl.LOCK_NB)
    except BlockingIOError:
        return False
    return True

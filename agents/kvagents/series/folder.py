"""The folder of a store or a queue: its lock, and the rescue of its files after the owner has moved or deleted it."""

from __future__ import annotations

import errno
import fcntl
import logging
import os
import sqlite3
from collections.abc import AsyncGenerator, Callable
from contextlib import asynccontextmanager, suppress
from pathlib import Path as FilePath
from typing import Final, Protocol

import anyio

from kvagents.framework import Failed
from kvnode.data.clock import until_next
from kvnode.data.system.open_files import OpenFiles
from kvnode.data.system.wakeup import Wakeup

log: Final = logging.getLogger(__name__)

LOCK: Final = "series.lock"
LOCK_WAIT_S: Final = 3.0
LOST_LOOK_S: Final = 1.0
"""The interval of the checks while files have no name."""
RETRY_LOOKS: Final = 6
"""A failed rescue is repeated after this many ordinary checks, since it copies the whole store."""


class Rescuable(Protocol):
    """Data in open files. See :mod:`kvnode.data.system.open_files`."""

    @property
    def files(self) -> OpenFiles:
        """The open files."""

    def rescue(self) -> None:
        """Write the data under the files' names again, and carry on there."""


class Owner(Protocol):
    """Gives one thread at a time access to its data."""

    async def with_files(self, work: Callable[[Rescuable], bool]) -> bool:
        """Run `work` in a worker thread, also after a disk error."""


class Folder:
    """A folder that other instances must keep out of. Its files are checked every `look_s` seconds."""

    def __init__(self, path: FilePath, look_s: float) -> None:
        self._path: Final = path.absolute()
        self._look_s: Final = look_s
        self._lock_fd: int | None = None
        self.problem: str | None = None
        """The reason why the last rescue has failed."""
        self.problem_changed: Final = Wakeup()

    @asynccontextmanager
    async def locked(self) -> AsyncGenerator[None]:
        """Create and lock the folder. Raises Failed."""
        deadline = anyio.current_time() + LOCK_WAIT_S
        while True:
            try:
                self._lock()
                break
            except OSError as error:
                if error.errno != errno.EBUSY or anyio.current_time() > deadline:
                    raise Failed("store_unavailable", f"cannot use {self._path}: {error.strerror}") from None
            await anyio.sleep(0.1)
        try:
            yield
        finally:
            self._unlock()

    def _lock(self) -> None:
        """Lock the folder that has the name now. Raises OSError."""
        self._path.mkdir(parents=True, exist_ok=True, mode=0o700)
        with (self._path / LOCK).open("a") as file:
            if self._lock_fd is not None and os.path.sameopenfile(self._lock_fd, file.fileno()):
                return
            try:
                fcntl.flock(file, fcntl.LOCK_EX | fcntl.LOCK_NB)
            except BlockingIOError:
                raise OSError(errno.EBUSY, "another agent uses it; give each its own --data") from None
            self._unlock()
            self._lock_fd = os.dup(file.fileno())

    def _unlock(self) -> None:
        if self._lock_fd is not None:
            os.close(self._lock_fd)
            self._lock_fd = None

    @asynccontextmanager
    async def guarding(self, owner: Owner) -> AsyncGenerator[None]:
        """Rescue the files whenever they have lost their names, and at the end of the block without waiting."""
        try:
            async with anyio.create_task_group() as tasks:
                tasks.start_soon(self._watch, owner)
                yield
                tasks.cancel_scope.cancel()
        finally:
            with anyio.CancelScope(shield=True), suppress(Failed):
                await self._look(owner, at_once=True)

    async def _watch(self, owner: Owner) -> None:
        while True:
            await anyio.sleep(until_next(self._look_s) if self.problem is None else RETRY_LOOKS * self._look_s)
            await self._await_rescue(owner)

    async def await_saved(self, owner: Owner) -> None:
        """Wait until the next start would find all that has been written. Raises Failed."""
        await self._await_rescue(owner)
        if self.problem is not None:
            raise Failed("store_unavailable", self.problem)

    async def _await_rescue(self, owner: Owner) -> None:
        while await self._look(owner):  # noqa: ASYNC110  # the disk gives no signal
            await anyio.sleep(min(self._look_s, LOST_LOOK_S))

    async def _look(self, owner: Owner, *, at_once: bool = False) -> bool:
        """Try a rescue if one is due. Return True if it has to wait. Raises Failed if the open files are damaged."""

        def look(data: Rescuable) -> bool:
            if not data.files.lost():
                return False
            if not (at_once or data.files.has_settled()):
                return True
            self._lock()
            data.rescue()
            log.warning("%s was moved, replaced or deleted while in use; its data is saved there again", self._path)
            return False

        try:
            must_wait = await owner.with_files(look)
        except (OSError, sqlite3.OperationalError) as error:
            why = getattr(error, "strerror", None) or error
            self._report(f"{self._path} was moved or deleted, and its data cannot be saved there again: {why}")
            return False
        except sqlite3.Error as error:
            raise Failed("store_unavailable", f"cannot use {self._path}: {error}") from None
        if not must_wait:
            self._report(None)
        return must_wait

    def _report(self, problem: str | None) -> None:
        if problem is not None:
            log.error("%s", problem)
        if problem != self.problem:
            self.problem = problem
            self.problem_changed.set()

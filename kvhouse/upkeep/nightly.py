"""Backs a host up each night, and keeps the last few files."""

from __future__ import annotations

import os
import re
import shutil
import sys
from collections.abc import Callable
from contextlib import suppress
from datetime import datetime, time, timedelta
from pathlib import Path as FilePath
from typing import Final, TypeVar, TypeVarTuple

import anyio
import anyio.to_thread

from kvhouse.host.lineup import Nightly
from kvnode.data.clock import SYSTEM
from kvnode.model.health import BackupHealth

T = TypeVar("T")
Ts = TypeVarTuple("Ts")

NIGHT: Final = time(3, 30)
KEEP: Final = 3
KEEP_ELSEWHERE: Final = 7
LARGE_BYTES: Final = 256 << 20
"""On the host's own disk, a larger backup is made only once a week, which spares an SD card."""
SPARE_BYTES: Final = 200 << 20
LOOK_S: Final = 600.0
"""This is also the time after a start, in which the house has other things to do."""
RETRY_S: Final = 6 * 3600.0
LONGEST_S: Final = 4 * 3600.0


def is_due(last: datetime, now: datetime, *, weekly: bool) -> bool:
    """Return True if a night has passed since `last`, or with `weekly` seven. Times are local. Pure."""
    night = datetime.combine(now.date(), NIGHT, now.tzinfo)
    if night > now:
        night -= timedelta(days=1)
    return last < night - timedelta(days=6 if weekly else 0) or last > now + timedelta(days=1)


class Backups:
    """The nightly backups of `host`, whose node has this `socket`. `health` is None until the folder has been seen."""

    def __init__(self, host: str, socket: str, nightly: Nightly) -> None:
        self._host: Final = host
        self._socket: Final = socket
        self._nightly: Final = nightly
        self._folder: Final = FilePath(nightly.folder)
        self._failure = ""
        self._retry_at = 0.0
        self.health: BackupHealth | None = None

    async def run(self, first_s: float | None = None) -> None:
        """Make backups until cancelled. The folder may be on a server that hangs, so only threads touch it."""
        await self._look()
        await anyio.sleep(LOOK_S if first_s is None else first_s)
        while True:
            await self.back_up_if_due(SYSTEM.now().astimezone())
            await anyio.sleep(LOOK_S)

    async def back_up_if_due(self, now: datetime) -> None:
        """Make a backup if one is due, and bring `health` up to date."""
        target = self._folder / f"{self._host}-{now:%Y-%m-%d}.tar"
        try:
            with anyio.fail_after(LONGEST_S):
                if anyio.current_time() >= self._retry_at and await _in_thread(self._prepare, now):
                    await self._write(target)
                    await _in_thread(self._prune, target)
                    self._failure = ""
        except OSError as error:
            self._failure = error.strerror or str(error) or "it took too long"
            self._retry_at = anyio.current_time() + RETRY_S
        await self._look()

    async def _look(self) -> None:
        self.health = await _in_thread(self._health)

    def _health(self) -> BackupHealth:
        folder, start = str(self._folder), f"{self._host} cannot back itself up to {self._folder}"
        try:
            if not self._nightly.is_default and not self._folder.is_dir():
                return BackupHealth(folder, problem=f"{start}: there is no such folder; create or mount it")
            last = max((file.stat().st_mtime for file in self._files()), default=0.0)
            problem = f"{start}: {self._failure}" if self._failure else ""
            return BackupHealth(folder, last, self._is_beside_data(), problem)
        except OSError as error:
            return BackupHealth(folder, problem=f"{start}: {error.strerror}")

    def _files(self) -> list[FilePath]:
        """Return this host's nightly backups, oldest first."""
        name = re.compile(rf"{re.escape(self._host)}-\d{{4}}-\d\d-\d\d\.tar")
        return sorted(file for file in self._folder.glob("*.tar") if name.fullmatch(file.name))

    def _is_beside_data(self) -> bool:
        folder = self._folder if self._folder.exists() else self._folder.parent
        return _disk_of(folder) == _disk_of(FilePath(self._nightly.key))

    def _prepare(self, now: datetime) -> bool:
        """Return True if a backup is due, and make room for it. Raises OSError."""
        if not self._nightly.is_default and not self._folder.is_dir():
            return False
        newest = max((file.stat() for file in self._files()), key=lambda one: one.st_mtime, default=None)
        size = 0 if newest is None else newest.st_size
        last = datetime.fromtimestamp((newest or os.stat(self._nightly.key)).st_mtime, now.tzinfo)
        if not is_due(last, now, weekly=size > LARGE_BYTES and self._is_beside_data()):
            return False
        self._folder.mkdir(mode=0o700, exist_ok=True)
        for scratch in self._folder.glob(f".kv-backup-{self._host}-????-??-??.tar-*"):  # left by a power cut
            shutil.rmtree(scratch, ignore_errors=True)
        if shutil.disk_usage(self._folder).free < 2 * size + SPARE_BYTES:
            raise OSError("its disk is too full")
        return True

    async def _write(self, target: FilePath) -> None:
        words = ["backup", str(target), "--force", "--no-recovery-code", f"--node=unix:{self._socket}", "--timeout=60"]
        done = await anyio.run_process(["nice", sys.executable, "-m", "kvnode", *words], check=False)
        if done.returncode:
            said = done.stderr.decode(errors="replace").strip().rpartition("\n")[2].removeprefix("kv: ")
            raise OSError(said or f"kv backup exited with {done.returncode}")

    def _prune(self, newest: FilePath) -> None:
        older = [file for file in self._files() if file != newest]
        for file in older[: 1 - (KEEP if self._is_beside_data() else KEEP_ELSEWHERE)]:
            file.unlink()


async def _in_thread(work: Callable[[*Ts], T], *args: *Ts) -> T:
    return await anyio.to_thread.run_sync(work, *args, abandon_on_cancel=True)


def _disk_of(path: FilePath) -> str:
    """Identify the disk that holds a file. Two partitions of one card have the same."""
    device = path.stat().st_dev
    block = FilePath(f"/sys/dev/block/{os.major(device)}:{os.minor(device)}")
    with suppress(OSError):
        block = block.resolve(strict=True)
    return str(block.parent if (block / "partition").exists() else block)

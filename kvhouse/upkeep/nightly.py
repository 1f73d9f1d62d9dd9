"""Backs a host up each night, and keeps the last few files.

That takes every key of the host, so in a house it is the work of a short-lived process, the *upkeep*.
"""

from __future__ import annotations

import os
import re
import shutil
import sys
from collections.abc import Callable
from contextlib import suppress
from datetime import datetime, time, timedelta
from pathlib import Path as FilePath
from time import monotonic
from typing import Final, TypeVar, TypeVarTuple

import anyio
import anyio.to_thread

from kvhouse.host.lineup import Lineup, Nightly
from kvhouse.upkeep import processes
from kvhouse.upkeep.processes import Upkeep
from kvnode.cli.trust.key_files import RECOVERY_FILE, admin_folder
from kvnode.data.clock import SYSTEM
from kvnode.model.health import BackupHealth
from kvnode.security.identity import KEY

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


def take_turn(lineup: Lineup, first_backup_at: float) -> None:
    """Do the upkeep of a house once, and leave its state for the watcher and for the next turn."""
    state = processes.load_upkeep(lineup.socket)
    look_at_keys(state)
    processes.save(lineup.socket, processes.UPKEEP, state)
    if lineup.nightly is not None:
        backups = Backups(lineup.host, lineup.socket, lineup.nightly, state)
        if monotonic() < first_backup_at:
            anyio.run(backups.look)
        else:
            anyio.run(backups.back_up_if_due, SYSTEM.now().astimezone())
        processes.save(lineup.socket, processes.UPKEEP, state)


def look_at_keys(state: Upkeep) -> None:
    """Note whether the admin key and the recovery code are on this host."""
    state.has_admin_key = os.path.exists(admin_folder() / KEY)
    state.has_recovery_code = os.path.exists(admin_folder() / RECOVERY_FILE)


class Backups:
    """The nightly backups of `host`, whose node has this `socket`. Their results go into `state`.

    The folder may be on a server that hangs, so only threads touch it.
    """

    def __init__(self, host: str, socket: str, nightly: Nightly, state: Upkeep) -> None:
        self._host: Final = host
        self._socket: Final = socket
        self._nightly: Final = nightly
        self._folder: Final = FilePath(nightly.folder)
        self._state: Final = state

    async def back_up_if_due(self, now: datetime) -> None:
        """Make a backup if one is due, and look at the folder."""
        target = self._folder / f"{self._host}-{now:%Y-%m-%d}.tar"
        try:
            with anyio.fail_after(LONGEST_S):
                if monotonic() >= self._state.retry_at and await _in_thread(self._prepare, now):
                    await self._write(target)
                    await _in_thread(self._prune, target)
                    self._state.failure = ""
        except OSError as error:
            self._state.failure = error.strerror or str(error) or "it took too long"
            self._state.retry_at = monotonic() + RETRY_S
        await self.look()

    async def look(self) -> None:
        """Find out how the backups are doing."""
        self._state.backup = await _in_thread(self._health)

    def _health(self) -> BackupHealth:
        folder, start = str(self._folder), f"{self._host} cannot back itself up to {self._folder}"
        try:
            if not self._nightly.is_default and not self._folder.is_dir():
                return BackupHealth(folder, problem=f"{start}: there is no such folder; create or mount it")
            last = max((file.stat().st_mtime for file in self._files()), default=0.0)
            problem = f"{start}: {self._state.failure}" if self._state.failure else ""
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

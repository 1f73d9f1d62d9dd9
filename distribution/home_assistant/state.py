"""Keeps the app's files where Home Assistant's backups find them whole. As a program, this is ``backup_pre``.

The Supervisor archives /data while the app runs. It would copy a store in the middle of a write, and it gives up if a
file vanishes meanwhile. So the running app works in a folder that ``backup_exclude`` names:

===========  ==============================================  ==========================
the app      /data/kvnode, which is archived                 /data/kvnode-live/state
===========  ==============================================  ==========================
runs         a copy from its start or from the last backup   its files
has stopped  its files                                       nothing
was killed   that copy                                       its files
===========  ==============================================  ==========================

The Supervisor runs ``backup_pre`` only for a running app, but always applies ``backup_exclude``. That is why the files
move back, and why no ``backup_post`` deletes the copy. A restore empties /data first, so the next start finds what it
finds after a stop, and after an upgrade from a version that worked in /data/kvnode itself.
"""

from __future__ import annotations

import fcntl
import os
import shutil
import subprocess
import sys
from collections.abc import Iterator
from contextlib import contextmanager, suppress
from pathlib import Path
from typing import Final

from kvhouse.runtime.supervisor import reporting
from kvnode.cli.errors import CliError
from kvnode.data.system.private_files import sync_directory
from kvnode.store.backup import restore
from kvnode.store.base import StoreError
from kvnode.store.sqlite import FILE_NAME

KV: Final = (sys.executable, "-m", "kvnode")
DATA: Final = Path("/data")
UID: Final = 990
SOCKET: Final = "/run/kvnode/node.sock"
NODE: Final = "node"
BROKER: Final = "mqtt"
"""The broker's sessions are in no backup. Restored, they would deliver their queued commands a second time."""


class State:
    """The folders below `data`."""

    def __init__(self, data: Path) -> None:
        self._data: Final = data
        self._saved: Final = data / "kvnode"
        self._excluded: Final = data / "kvnode-live"
        self.live: Final = self._excluded / "state"
        self._scratch: Final = self._excluded / "scratch"

    def give_to(self, uid: int) -> None:
        """As root, let a user move the folders, and own their files. A restore leaves them to root."""
        os.chown(self._data, 0, uid)
        self._data.chmod(0o1775)  # the sticky bit protects the Supervisor's options.json
        for path in self._data.rglob("*"):
            if path.is_relative_to(self._saved) or path.is_relative_to(self._excluded):
                os.lchown(path, uid, uid)

    @contextmanager
    def in_use(self) -> Iterator[None]:
        """Keep the files in `live` during the block. The programs that use them must end within it."""
        with self._locked():
            if not self.live.exists():
                self._saved.mkdir(mode=0o700, exist_ok=True)
                self._move(self._saved, self.live)
        try:
            yield
        finally:
            with self._locked():
                self._replace_saved(self.live)

    def save_copy(self, socket: str, *, only_first: bool = False) -> None:
        """Replace the archived folder with a consistent copy of the running app's. Raises CliError."""
        with self._locked():
            if only_first and self._saved.exists():  # the Supervisor may be reading it
                return
            store = self._scratch / "store"
            copy = self._scratch / "copy"
            backup = [*KV, "store", "backup", str(store), f"--node=unix:{socket}"]
            try:
                subprocess.run(backup, stdout=subprocess.DEVNULL, check=True)
                shutil.copytree(self.live, copy, ignore=self._left_out, copy_function=_copy_unless_gone)
                restore(str(store), str(copy / NODE))
            except (OSError, StoreError, subprocess.CalledProcessError) as error:
                raise CliError(f"cannot copy the app's files for Home Assistant's backup: {error}") from None
            self._replace_saved(copy)

    def _left_out(self, folder: str, names: list[str]) -> list[str]:
        """Select the databases. Each other file is only ever replaced as a whole, so a plain copy is consistent."""
        if Path(folder) == self.live:
            return [BROKER]
        return [name for name in names if name.startswith(FILE_NAME)]

    @contextmanager
    def _locked(self) -> Iterator[None]:
        """Exclude other processes, and provide an empty scratch folder."""
        self._excluded.mkdir(mode=0o700, exist_ok=True)
        with (self._excluded / "lock").open("w") as lock:
            fcntl.flock(lock, fcntl.LOCK_EX)
            shutil.rmtree(self._scratch, ignore_errors=True)
            self._scratch.mkdir()
            try:
                yield
            finally:
                shutil.rmtree(self._scratch, ignore_errors=True)

    def _replace_saved(self, folder: Path) -> None:
        if self._saved.exists():
            self._move(self._saved, self._scratch / "previous")
        self._move(folder, self._saved)

    def _move(self, source: Path, target: Path) -> None:
        source.rename(target)
        sync_directory(str(source.parent))
        sync_directory(str(target.parent))


def _copy_unless_gone(source: str, target: str) -> None:
    with suppress(FileNotFoundError):  # a temporary file
        shutil.copy(source, target)


def become_user(home: Path) -> None:
    """Give up root's rights."""
    os.setgroups([])
    os.setgid(UID)
    os.setuid(UID)
    os.environ["HOME"] = str(home)


if __name__ == "__main__":
    state = State(DATA)
    become_user(state.live)
    sys.exit(reporting(lambda: state.save_copy(SOCKET)))

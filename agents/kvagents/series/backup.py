"""Copies the embedded store while its agent runs."""

from __future__ import annotations

import errno
import os
import shutil
import sqlite3
from contextlib import closing, suppress
from pathlib import Path as FilePath

from kvagents.series.log import SUFFIX
from kvagents.series.store import FILE
from kvnode.data.system.private_files import sync_directory


def copy_store(folder: FilePath, target: FilePath) -> None:
    """Copy the store in `folder` to `target`, a new or empty folder. Blocks; raises OSError and sqlite3.Error.

    The logs are copied first. Whatever the agent moves out of them meanwhile is then in the copy of the database.
    """
    if not (folder / FILE).is_file():
        raise FileNotFoundError(errno.ENOENT, os.strerror(errno.ENOENT), str(folder / FILE))
    target.mkdir(parents=True, exist_ok=True, mode=0o700)
    if any(target.iterdir()):
        raise FileExistsError(errno.ENOTEMPTY, os.strerror(errno.ENOTEMPTY), str(target))
    try:
        for log in sorted(folder.glob(f"*{SUFFIX}")):
            with suppress(FileNotFoundError):
                shutil.copy(log, target)
        _copy_database(folder / FILE, target / FILE)
        for file in target.iterdir():
            with file.open("rb") as stream:
                os.fsync(stream.fileno())
        sync_directory(str(target))
    except BaseException:
        for file in target.iterdir():
            file.unlink()
        raise


def _copy_database(source: FilePath, target: FilePath) -> None:
    target.touch(mode=0o600)
    with closing(sqlite3.connect(source)) as original, closing(sqlite3.connect(target)) as copy:
        original.backup(copy)

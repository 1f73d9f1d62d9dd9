"""Gives an open SQLite database its name back; see :mod:`.open_files`."""

from __future__ import annotations

import os
import sqlite3
import tempfile
from collections.abc import Iterable
from contextlib import closing, suppress
from pathlib import Path
from typing import Final

from .private_files import new_file, sync_directory

ASIDE_PREFIX: Final = "replaced-"
"""Begins the name of a folder with the files that a rescue has replaced."""


def rescue(db: sqlite3.Connection, path: Path, *, also_aside: Iterable[Path] = ()) -> Path | None:
    """Write all that `db` has committed to a new file at `path`. The caller then closes `db`, and opens that file.

    What had the name may be the owner's only backup. It moves into a new folder, which is returned, with the files
    `also_aside`. Raises OSError and sqlite3.Error, also for a damaged database; `db` then remains usable.
    """
    path.parent.mkdir(parents=True, exist_ok=True, mode=0o700)
    new = path.with_name(f".{path.name}.new")
    try:
        _copy(db, new)
        aside = _set_aside(path, [Path(f"{path}-wal"), Path(f"{path}-shm"), *also_aside])
        new.replace(path)
    finally:
        new.unlink(missing_ok=True)
    sync_directory(str(path.parent))
    return aside


def _copy(db: sqlite3.Connection, target: Path) -> None:
    target.unlink(missing_ok=True)
    fd = new_file(str(target))
    try:
        with closing(sqlite3.connect(target)) as copy:
            copy.execute("PRAGMA journal_mode = OFF")
            db.backup(copy)
            (verdict,) = copy.execute("PRAGMA quick_check(1)").fetchone()
        if verdict != "ok":
            raise sqlite3.DatabaseError(f"the open database is damaged: {verdict}")
        os.fsync(fd)
    finally:
        os.close(fd)


def _set_aside(database: Path, companions: list[Path]) -> Path | None:
    """Move the files away. If links are possible, the database also keeps its name, in case of a crash."""
    present = [file for file in (*companions, database) if file.exists()]
    if not present:
        return None
    aside = Path(tempfile.mkdtemp(prefix=ASIDE_PREFIX, dir=database.parent))
    for file in present:
        if file == database:
            with suppress(OSError):
                os.link(file, aside / file.name)
                continue
        file.rename(aside / file.name)
    sync_directory(str(database.parent))  # the new file must never meet the old one's log
    return aside

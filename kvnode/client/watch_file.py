"""The state file of a watch that resumes: an SQLite database with the version of each path that the reader has handled.

A version vector alone would lose deletes, because nodes forget them. The file holds no values.

A version is followed by ``@`` and its stamp, except where a release before 1.0 has saved it.
"""

from __future__ import annotations

import json
import os
import sqlite3
from collections.abc import Iterator
from contextlib import ExitStack, contextmanager
from typing import Final

from kvnode.codec.client_messages import Ranges

from .errors import KvError, refused

APPLICATION_ID: Final = int.from_bytes(b"kvws")
FORMAT: Final = 1
_BEFORE_STAMP: Final = " @"
_SCHEMA: Final = (
    f"PRAGMA application_id = {APPLICATION_ID}",
    f"PRAGMA user_version = {FORMAT}",
    "CREATE TABLE watch (scope TEXT NOT NULL, context TEXT NOT NULL)",
    "CREATE TABLE paths (key BLOB PRIMARY KEY, version TEXT NOT NULL) WITHOUT ROWID",
)


class WatchFile:
    """The open state file of a watch of `scope`, locked against other watches. All calls raise Refused."""

    def __init__(self, file: str | os.PathLike[str], scope: str) -> None:
        self._name: Final = os.fspath(file)
        with self._errors(), ExitStack() as on_failure:
            self._db = sqlite3.connect(os.path.abspath(file), timeout=0, isolation_level=None)
            on_failure.callback(self._db.close)
            self._db.execute("PRAGMA locking_mode = EXCLUSIVE")
            self._db.execute("BEGIN EXCLUSIVE")
            self.is_new: bool = not self._db.execute("SELECT 1 FROM sqlite_master").fetchall()
            if self.is_new:
                for statement in _SCHEMA:
                    self._db.execute(statement)
                self._db.execute("INSERT INTO watch VALUES (?, '{}')", (scope,))
            self._check(scope)
            self._db.execute("COMMIT")
            self._db.execute("PRAGMA journal_mode = WAL")
            self._db.execute("PRAGMA synchronous = NORMAL")
            on_failure.pop_all()

    def _check(self, scope: str) -> None:
        if self._db.execute("PRAGMA application_id").fetchone() != (APPLICATION_ID,):
            raise self._refusal("it belongs to another program")
        if self._db.execute("PRAGMA user_version").fetchone() != (FORMAT,):
            raise self._refusal("a newer release has written it")
        (saved,) = self._db.execute("SELECT scope FROM watch").fetchone()
        if saved != scope:
            raise self._refusal(f"it belongs to a watch of {saved}")

    def context(self) -> Ranges:
        """Return the writes that a node must know before the watch can resume there."""
        with self._errors():
            (text,) = self._db.execute("SELECT context FROM watch").fetchone()
            return {incarnation: tuple(bounds) for incarnation, bounds in json.loads(text).items()}

    def save_context(self, context: Ranges) -> None:
        """Replace the context."""
        with self._errors():
            self._db.execute("UPDATE watch SET context = ?", (json.dumps(context),))

    def versions(self) -> dict[bytes, str]:
        """Return the version of each path, by its key."""
        return {key: version for key, version, _ in self._rows()}

    def stamps(self) -> dict[bytes, int]:
        """Return the stamps that are known, by key."""
        return {key: int(stamp) for key, _, stamp in self._rows() if stamp.isdecimal()}

    def _rows(self) -> Iterator[tuple[bytes, str, str]]:
        with self._errors():
            for key, text in self._db.execute("SELECT key, version FROM paths"):
                version, _, stamp = text.partition(_BEFORE_STAMP)
                yield key, version, stamp

    def save_version(self, key: bytes, version: str | None, stamp: int = 0) -> None:
        """Record the version of a path. None forgets the path."""
        with self._errors():
            if version is None:
                self._db.execute("DELETE FROM paths WHERE key = ?", (key,))
            else:
                self._db.execute("REPLACE INTO paths VALUES (?, ?)", (key, f"{version}{_BEFORE_STAMP}{stamp}"))

    def close(self) -> None:
        """Sync and unlock the file."""
        with self._errors():
            self._db.close()

    @contextmanager
    def _errors(self) -> Iterator[None]:
        try:
            yield
        except (sqlite3.Error, json.JSONDecodeError) as error:
            is_busy = getattr(error, "sqlite_errorcode", None) == sqlite3.SQLITE_BUSY
            raise self._refusal("another watch is using it" if is_busy else str(error)) from None

    def _refusal(self, reason: str) -> KvError:
        return refused("bad_state", f"cannot use the state file {self._name}: {reason}")

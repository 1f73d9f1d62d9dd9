"""Keeps on disk the messages that wait for the node, so that the broker's next run can hand them on (R12).

``unsent.db`` has a row for each message, from its arrival until the node has it. ``unsent.json`` lists the topics of
lost messages until the tree has recorded them. Neither file exists while it would be empty.
"""

from __future__ import annotations

import logging
import sqlite3
from collections.abc import Mapping, Set
from contextlib import closing
from pathlib import Path as FilePath
from typing import Final

import anyio
import msgspec
from anyio import to_thread

from kvagents.mqtt.tree import TreeUpstream
from kvagents.mqtt.tree.restored import StoredMessage, Unsent
from kvnode.data.clock import STEP_S, SYSTEM, until_next
from kvnode.data.lateness import TOO_LATE_S
from kvnode.data.system.open_files import OpenFiles
from kvnode.data.system.private_files import write_private
from kvnode.data.system.wakeup import Wakeup

log: Final = logging.getLogger(__name__)

NAME: Final = "unsent.json"
MESSAGES: Final = "unsent.db"
VERSION: Final = 1
EVERY_S: Final = 1.0
_TABLES: Final = f"""
CREATE TABLE IF NOT EXISTS messages (number INTEGER PRIMARY KEY, time REAL NOT NULL, record BLOB NOT NULL);
CREATE TABLE IF NOT EXISTS stop (booted_at REAL NOT NULL);
PRAGMA user_version = {VERSION};
"""
"""Times are on the wall clock. ``stop`` has a row after an orderly stop, when no other message can have been sent."""

_Row = tuple[int, float, bytes]


class UnsentFile:
    """The two files in a broker's folder."""

    def __init__(self, folder: FilePath, upstream: TreeUpstream) -> None:
        self._topics_path: Final = folder / NAME
        self._path: Final = folder / MESSAGES
        self._upstream: Final = upstream
        self._files: Final = OpenFiles(folder)
        self._saved_topics: Set[str] | None = set()
        """None if their file must be written anew."""
        self._saved: Set[int] | None = set()
        """The keys of the rows in the file, or None if it must be written anew."""
        self._wake: Final = Wakeup()
        upstream.outbox.on_kept = self._wake.set

    async def load(self) -> None:
        """Take over the messages of the previous run, and note its losses."""
        losses = self._upstream.outbox.losses
        try:
            self._saved_topics = msgspec.json.decode(await anyio.Path(self._topics_path).read_bytes(), type=set[str])
        except FileNotFoundError:
            pass
        except (OSError, msgspec.DecodeError) as error:
            log.error("the topics of lost messages cannot be read: %s", error, extra={"file": str(self._topics_path)})
        for topic in sorted(self._saved_topics or ()):
            losses.note(topic, SYSTEM.steady())
        if not await anyio.Path(self._path).exists():
            return
        self._saved = None
        try:
            self._restore(*await to_thread.run_sync(self._read))
        except (OSError, ValueError, sqlite3.Error, msgspec.DecodeError) as error:
            log.error("unsent messages cannot be read: %s", error, extra={"file": str(self._path)})
            losses.note("", SYSTEM.steady())
            await to_thread.run_sync(self._remove)

    def _read(self) -> tuple[list[_Row], float | None]:
        with closing(sqlite3.connect(self._path)) as db, db:
            if (version := db.execute("PRAGMA user_version").fetchone()[0]) > VERSION:
                raise ValueError(f"a newer version wrote it (format {version})")
            db.executescript(_TABLES)
            rows = db.execute("SELECT number, time, record FROM messages ORDER BY number").fetchall()
            (booted_at,) = db.execute("SELECT max(booted_at) FROM stop").fetchone()
            db.execute("DELETE FROM stop")
        return rows, booted_at

    def _restore(self, rows: list[_Row], booted_at: float | None) -> None:
        """After a crash, a boot or a step of the clock, a message may be a repetition or far older than it seems."""
        is_certain = booted_at is not None and abs(booted_at - _booted_at()) < STEP_S
        for _, time, record in rows:
            age_s = max(SYSTEM.wall() - time, 0.0 if is_certain else TOO_LATE_S)
            self._upstream.restore(msgspec.msgpack.decode(record, type=StoredMessage), SYSTEM.steady() - age_s)

    async def run(self) -> None:
        """Save changes until cancelled, then save once more."""
        try:
            while True:
                await self._wake.wait(until_next(EVERY_S))
                self._wake.clear()
                await self._save()
        finally:
            with anyio.CancelScope(shield=True):
                await self._save(is_last=True)

    async def _save(self, *, is_last: bool = False) -> None:
        unsent = {_key_of(message): message for message in self._upstream.unsent()}
        topics = set(self._upstream.outbox.losses.unrecorded)
        try:
            if self._files.lost():
                if not (is_last or self._files.has_settled()):
                    return
                self._saved = None
                self._saved_topics = None
                await to_thread.run_sync(self._begin_anew)
            if topics != self._saved_topics:  # first, so that a dropped message is in one file or the other
                self._saved_topics = topics
                await to_thread.run_sync(self._write_topics, sorted(topics))
            if unsent.keys() != self._saved or (is_last and unsent):
                await self._save_messages(unsent, is_last=is_last)
        except (OSError, sqlite3.Error) as error:
            log.error("unsent messages cannot be saved: %s", error, extra={"file": str(self._path)})
            await anyio.sleep(0 if is_last else EVERY_S)

    async def _save_messages(self, unsent: Mapping[int, Unsent], *, is_last: bool) -> None:
        saved = None if is_last else self._saved  # which of them may have arrived is known only now
        self._saved = None
        if unsent:
            new = [_row_of(key, message) for key, message in unsent.items() if saved is None or key not in saved]
            gone = None if saved is None else saved - unsent.keys()
            await to_thread.run_sync(self._write, new, gone, _booted_at() if is_last else None)
        else:
            await to_thread.run_sync(self._remove)
        self._saved = set(unsent)

    def _write(self, new: list[_Row], gone: Set[int] | None, booted_at: float | None) -> None:
        """Write rows in one transaction. Without `gone`, they replace all others."""
        self._path.touch(mode=0o600)
        if not self._files.lost():
            self._files.add(MESSAGES)
        with closing(sqlite3.connect(self._path)) as db, db:
            if not db.execute("PRAGMA user_version").fetchone()[0]:
                db.executescript(f"BEGIN; {_TABLES}")
            if gone is None:
                db.execute("DELETE FROM messages")
            else:
                db.executemany("DELETE FROM messages WHERE number = ?", ((key,) for key in gone))
            db.executemany("INSERT OR REPLACE INTO messages VALUES (?, ?, ?)", new)
            if booted_at is not None:
                db.execute("INSERT INTO stop VALUES (?)", (booted_at,))

    def _begin_anew(self) -> None:
        """Remove the copy that a move of the folder has made. It may lack rows."""
        self._path.parent.mkdir(parents=True, exist_ok=True, mode=0o700)
        FilePath(f"{self._path}-journal").unlink(missing_ok=True)
        self._remove()
        self._files.clear()

    def _remove(self) -> None:
        self._files.discard(MESSAGES)
        self._path.unlink(missing_ok=True)

    def _write_topics(self, topics: list[str]) -> None:
        if topics:
            write_private(self._topics_path, msgspec.json.encode(topics))
            self._files.add(NAME)
        else:
            self._files.discard(NAME)
            self._topics_path.unlink(missing_ok=True)


def _booted_at() -> float:
    return SYSTEM.wall() - SYSTEM.steady()


def _key_of(unsent: Unsent) -> int:
    """Number the rows in the order of arrival. A retained message may wait both as an event and as a write."""
    return 2 * unsent.item.number + unsent.is_write


def _row_of(key: int, unsent: Unsent) -> _Row:
    return key, _booted_at() + unsent.item.received_at, msgspec.msgpack.encode(unsent.stored())

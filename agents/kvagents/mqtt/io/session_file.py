"""Persists sessions: subscriptions and unacknowledged messages.

Changes are written to an SQLite file once a second. A broker that is killed loses at most the last second of
messages for offline clients; a clean shutdown loses nothing. If the file is moved or deleted meanwhile, a new one gets
all sessions.
"""

from __future__ import annotations

import logging
import sqlite3
from collections.abc import Callable, Iterable, Mapping
from contextlib import closing, suppress
from pathlib import Path as FilePath
from typing import Final, NamedTuple

import anyio
import msgspec
from anyio import to_thread

from kvagents.mqtt.session import Broker, Message, Session
from kvagents.mqtt.session.session import Granted, Outgoing
from kvagents.mqtt.tree.downtime import Downtime
from kvnode.data.clock import GAP_S, STEP_S, TRUST_AFTER_S, until_next
from kvnode.data.system.open_files import OpenFiles

log: Final = logging.getLogger(__name__)

NAME: Final = "sessions.db"
VERSION: Final = 1
EVERY_S: Final = 1.0
_TABLES: Final = """
CREATE TABLE clients (client TEXT PRIMARY KEY, record BLOB NOT NULL) WITHOUT ROWID;
CREATE TABLE messages (client TEXT, number INTEGER, packet_id INTEGER NOT NULL, item BLOB,
                       PRIMARY KEY (client, number)) WITHOUT ROWID;
"""
_RETAINED_TABLE: Final = "CREATE TABLE IF NOT EXISTS retained (topic TEXT PRIMARY KEY, stamp INTEGER) WITHOUT ROWID"
"""Earlier releases ignore this table, so the file keeps its version."""
_pack: Final = msgspec.msgpack.encode


class _Record(msgspec.Struct, array_like=True):
    """A session without its messages. `ends` is wall-clock time, or None while the client is connected."""

    expiry_s: float
    ends: float | None
    filters: dict[str, Granted]
    received: dict[int, bool]
    user: str = ""


class _Item(msgspec.Struct, array_like=True):
    """A message for a client."""

    topic: str
    payload: bytes
    message_qos: int
    source: str
    properties: bytes
    expires: float | None
    qos: int
    ids: bytes
    retain: bool


class Rows(NamedTuple):
    """One client's changes: its record (None if the session has ended) and messages to write or delete."""

    client: str
    record: bytes | None
    put: list[tuple[int, int, bytes | None]] = []  # noqa: RUF012  # never changed
    drop: list[int] = []  # noqa: RUF012


class SessionFile:
    """The session database. Its methods block and are not thread-safe."""

    def __init__(self, folder: FilePath) -> None:
        self.path: Final = folder / NAME
        self.stamps: dict[str, int] = {}
        """The stamps of the retained messages, as :meth:`load` has found them."""
        self.written_at_s = 0.0
        self.files: Final = OpenFiles(folder)

    def load(self) -> list[tuple[str, bytes, list[tuple[int, int, bytes | None]]]]:
        """Return all clients with their messages. An unreadable file is renamed. Raises OSError."""
        self.path.parent.mkdir(parents=True, exist_ok=True, mode=0o700)
        self.written_at_s = max((file.stat().st_mtime for file in self.path.parent.glob(f"{NAME}*")), default=0.0)
        try:
            return self._load()
        except sqlite3.DatabaseError as error:
            aside = self.path.with_suffix(".broken")
            log.error("moving the unreadable session file aside", extra={"file": str(aside), "error": str(error)})
            self._move_to(aside)
            return self._load()

    def begin_anew(self) -> None:
        """Make an empty file in place of one that is not ours, and keep that. Raises OSError and sqlite3.Error."""
        self.path.parent.mkdir(parents=True, exist_ok=True, mode=0o700)
        self._move_to(self.path.with_suffix(".replaced"))
        self._load()

    def _move_to(self, aside: FilePath) -> None:
        with suppress(FileNotFoundError):
            self.path.replace(aside)
        for more in ("-wal", "-shm"):
            FilePath(f"{self.path}{more}").unlink(missing_ok=True)

    def _load(self) -> list[tuple[str, bytes, list[tuple[int, int, bytes | None]]]]:
        with closing(self._open()) as db:
            self.files.add(NAME)
            self.stamps = dict(db.execute("SELECT topic, stamp FROM retained"))
            found = []
            for client, record in db.execute("SELECT client, record FROM clients").fetchall():
                query = "SELECT number, packet_id, item FROM messages WHERE client = ? ORDER BY number"
                found.append((client, record, db.execute(query, (client,)).fetchall()))
            return found

    def _open(self) -> sqlite3.Connection:
        db = sqlite3.connect(self.path, isolation_level=None, check_same_thread=False)
        try:
            db.execute("PRAGMA journal_mode = WAL")
            db.execute("PRAGMA synchronous = NORMAL")
            (version,) = db.execute("PRAGMA user_version").fetchone()
            if version > VERSION:
                raise sqlite3.DatabaseError(f"a newer version wrote it (format {version})")
            if not version:
                db.executescript(f"BEGIN; {_TABLES} PRAGMA user_version = {VERSION}; COMMIT;")
            db.execute(_RETAINED_TABLE)
        except BaseException:
            db.close()
            raise
        return db

    def write(self, changed: Iterable[Rows], stamps: Mapping[str, int | None]) -> None:
        """Write the changes in one transaction. Raises sqlite3.Error."""
        with closing(self._open()) as db:
            db.execute("BEGIN")
            for topic, stamp in stamps.items():
                if stamp is None:
                    db.execute("DELETE FROM retained WHERE topic = ?", (topic,))
                else:
                    db.execute("INSERT OR REPLACE INTO retained VALUES (?, ?)", (topic, stamp))
            for rows in changed:
                if rows.record is None:
                    db.execute("DELETE FROM clients WHERE client = ?", (rows.client,))
                    db.execute("DELETE FROM messages WHERE client = ?", (rows.client,))
                    continue
                db.execute("INSERT OR REPLACE INTO clients VALUES (?, ?)", (rows.client, rows.record))
                db.executemany(
                    "DELETE FROM messages WHERE client = ? AND number = ?", ((rows.client, n) for n in rows.drop)
                )
                db.executemany(
                    "INSERT OR REPLACE INTO messages VALUES (?, ?, ?, ?)", ((rows.client, *row) for row in rows.put)
                )
            db.execute("COMMIT")


class _Written(NamedTuple):
    """A stored message, referenced here so that its identity is not reused."""

    number: int
    packet_id: int
    item: Outgoing | None


class SessionKeeper:
    """Saves and restores a broker's sessions. `wall` is the wall clock and `clock` the broker's monotonic clock."""

    def __init__(
        self,
        file: SessionFile,
        broker: Broker,
        clock: Callable[[], float],
        wall: Callable[[], float],
        *,
        downtime: Downtime | None = None,
    ) -> None:
        self._downtime: Final = downtime or Downtime()
        self._file: Final = file
        self._broker: Final = broker
        self._clock: Final = clock
        self._wall: Final = wall
        self._seen: dict[str, tuple[Session, int] | None] = {}
        """Each stored session with its change count when saved, or None if it must be rewritten."""
        self._written: dict[str, dict[int, _Written]] = {}
        self._last = 0
        self._lacks_stamps = False
        """True if the file is new, and has yet to get the stamps that its predecessor had."""
        self._offset = wall() - clock()

    async def load(self) -> None:
        """Restore the sessions of a previous run.

        A long pause looks like a start in a wrong year, so a session that ended long ago gets some more time.
        """
        now = self._wall()
        for client, data, rows in await to_thread.run_sync(self._file.load):
            self._seen[client] = None
            try:
                record = msgspec.msgpack.decode(data, type=_Record)
                if record.ends is not None and record.ends < now - GAP_S:
                    record = msgspec.structs.replace(record, ends=now + TRUST_AFTER_S)
                if record.ends is None or record.ends > now:
                    self._restore(client, record, rows)
            except (msgspec.MsgspecError, ValueError) as error:
                log.error("a session cannot be read", extra={"client": client, "error": str(error)})
        self._downtime.restore(self._file.stamps, self._file.written_at_s)

    def _restore(self, client: str, record: _Record, rows: list[tuple[int, int, bytes | None]]) -> None:
        session = Session(client, self._broker.limits)
        session.expiry_s = record.expiry_s
        session.filters = record.filters
        session.user = record.user
        items: list[tuple[int, Outgoing | None]] = []
        written: dict[int, _Written] = {}
        for number, packet_id, data in rows:
            item = None if data is None else self._outgoing(msgspec.msgpack.decode(data, type=_Item))
            items.append((packet_id, item))
            written[_key(packet_id, item)] = _Written(number, packet_id, item)
            self._last = max(self._last, number)
        session.restore(items, record.received)
        self._broker.restore(session)
        if record.ends is not None:
            session.ends = self._clock() + min(record.ends - self._wall(), record.expiry_s)  # the clock may be behind
        self._written[client] = written

    def _outgoing(self, item: _Item) -> Outgoing:
        expires = None if item.expires is None else self._clock() + item.expires - self._wall()
        message = Message(item.topic, item.payload, item.message_qos, False, item.properties, expires, item.source)
        return Outgoing(message, item.qos, item.ids, item.retain)

    async def run(self) -> None:
        """Save changes until cancelled, then save once more."""
        try:
            while True:
                await anyio.sleep(until_next(EVERY_S))
                await self.save()
        finally:
            with anyio.CancelScope(shield=True):
                await self.save(is_last=True)

    async def save(self, *, is_last: bool = False) -> None:
        """Save the sessions that have changed, and all of them after a step of the wall clock."""
        if self._file.files.lost() and not await self._replace_file(at_once=is_last):
            return
        before, self._offset = self._offset, self._wall() - self._clock()
        if abs(self._offset - before) >= STEP_S:
            self._forget_saved()
        changed = list(self._changes())
        if not changed and not (is_last and self._seen):
            return
        stamps = self._downtime.unsaved()
        earlier = self._downtime.saved if self._lacks_stamps else {}
        try:
            await to_thread.run_sync(self._file.write, changed, {**earlier, **stamps})
            self._lacks_stamps = False
            self._downtime.mark_saved(stamps)
        except sqlite3.Error as error:
            log.error("sessions cannot be written: %s", error)
            for rows in changed:  # rewrite these in full next time
                self._written.pop(rows.client, None)
                self._seen[rows.client] = None

    async def _replace_file(self, *, at_once: bool) -> bool:
        """Begin a new file, once the owner has finished with the folder. Return True if there is one."""
        if not (at_once or self._file.files.has_settled()):
            return False
        self._forget_saved()
        self._lacks_stamps = True
        try:
            await to_thread.run_sync(self._file.begin_anew)
        except (OSError, sqlite3.Error) as error:
            log.error("sessions cannot be written: %s", error)
            return False
        log.warning("%s was moved, replaced or deleted while in use; it is written anew", self._file.path)
        return True

    def _forget_saved(self) -> None:
        self._written.clear()
        self._seen = dict.fromkeys(self._seen)

    def _changes(self) -> Iterable[Rows]:
        sessions = {name: session for name, session in self._broker.sessions.items() if session.expiry_s}
        for client in [client for client in self._seen if client not in sessions]:
            del self._seen[client]
            self._written.pop(client, None)
            yield Rows(client, None)
        for client, session in sessions.items():
            state = (session, session.changes)
            if self._seen.get(client) != state:
                is_known = client in self._written
                self._seen[client] = state
                if not is_known:
                    yield Rows(client, None)  # remove any rows of an older session
                yield self._rows(client, session)

    def _rows(self, client: str, session: Session) -> Rows:
        before, now = self._written.get(client, {}), {}
        put: list[tuple[int, int, bytes | None]] = []
        open_items = [*session.inflight.items(), *((0, item) for item in session.queue if item.qos)]
        for packet_id, item in open_items:
            key = _key(packet_id, item)
            known = before.get(key)
            if known is None or known.packet_id != packet_id:
                if known is None:
                    self._last += 1
                known = _Written(self._last if known is None else known.number, packet_id, item)
                put.append((known.number, packet_id, None if item is None else self._packed(item)))
            now[key] = known
        self._written[client] = now
        ends = None if session.ends is None else self._wall() + session.ends - self._clock()
        record = _pack(_Record(session.expiry_s, ends, session.filters, session.received, session.user))
        return Rows(client, record, put, [old.number for key, old in before.items() if key not in now])

    def _packed(self, item: Outgoing) -> bytes:
        message = item.message
        expires = None if message.expires is None else self._wall() + message.expires - self._clock()
        about = (message.topic, message.payload, message.qos, message.source, message.properties, expires)
        return _pack((*about, item.qos, item.ids, item.retain))


def _key(packet_id: int, item: Outgoing | None) -> int:
    return -packet_id if item is None else id(item)

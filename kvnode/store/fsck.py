"""The offline check behind ``kv store check``: finds damage and the data lost to it.

The file is opened read-only and no side files are left behind. To check a node's store, the caller must hold its
lock (:class:`.lock.FileLock`); a backup needs none.
"""

from __future__ import annotations

import contextlib
import os
import shutil
import sqlite3
import tempfile
from collections.abc import Iterator
from dataclasses import dataclass
from enum import StrEnum
from pathlib import Path
from typing import Final

from kvnode.core.effects import Loaded
from kvnode.core.entry import decode_record, plain
from kvnode.core.path import PathError
from kvnode.core.quarantine import Quarantine
from kvnode.core.restore import DOUBTED_META, MARKS_META
from kvnode.core.ticks import Incarnation, Known, is_incarnation
from kvnode.data.text.plural import counted

from . import files
from .base import NoStore
from .migrations import version_of
from .overlay import live_rows, loaded_over
from .salvage import readable
from .scan import Found, inspect
from .sqlite import check_identity
from .sqlite_errors import FAILURES, Damage, is_damage, reported
from .tables import ALL, ROWS, Table, text_of_key
from .wal import Wal

MAX_FINDINGS: Final = 1_000
"""The maximum number of findings that are listed. The rest are only counted."""


class Level(StrEnum):
    """The severity of a finding."""

    ERROR = "error"
    """Stored data is lost or unreliable."""
    WARNING = "warning"
    """Worth attention, but the store itself is sound."""


@dataclass(frozen=True, slots=True)
class Finding:
    """One finding of a check.

    `kind` is a stable code: ``file``, ``log``, ``tally``, ``dots``, ``doubt``, ``kept``, or the name of the table
    (``rows``, ``known``, ``meta`` ...) whose row is damaged. `path` is the affected entry as text, or empty if unknown.
    """

    level: Level
    kind: str
    text: str
    path: str = ""


@dataclass(frozen=True, slots=True)
class CheckReport:
    """The result of checking `file`. `findings` are the first :data:`MAX_FINDINGS`, `more` counts the rest; `entries`,
    `versions` and `incarnations` count sound data; `log_bytes` is the size of the log, or logs, beside the file.
    """

    file: str
    bytes: int
    log_bytes: int
    schema: int | None
    entries: int
    versions: int
    incarnations: int
    errors: int
    findings: tuple[Finding, ...]
    more: int

    @property
    def is_sound(self) -> bool:
        """True if no data is lost."""
        return not self.errors


class _Collector:
    """A collector for the findings of a check."""

    def __init__(self, path: str) -> None:
        self.path: Final = path
        self.schema: int | None = None
        self.entries = self.versions = self.incarnations = 0
        self._findings: list[Finding] = []
        self._errors = 0
        self._more = 0

    def error(self, kind: str, text: str, path: str = "") -> None:
        self._errors += 1
        self._add(Finding(Level.ERROR, kind, text, path))

    def warn(self, kind: str, text: str) -> None:
        self._add(Finding(Level.WARNING, kind, text))

    def damaged(self, table: Table, key: bytes) -> None:
        if table is ROWS:
            self.error(table.name, "the record is damaged (wrong checksum)", text_of_key(key))
        else:
            self.error(table.name, f"the row {key.decode(errors='replace')!r} is damaged (wrong checksum)")

    def _add(self, finding: Finding) -> None:
        if len(self._findings) < MAX_FINDINGS:
            self._findings.append(finding)
        else:
            self._more += 1

    def report(self) -> CheckReport:
        return CheckReport(
            file=self.path,
            bytes=os.path.getsize(self.path),
            log_bytes=sum(_size(f"{self.path}{suffix}") for suffix in ("-wal", *files.LOG_FILES)),
            schema=self.schema,
            entries=self.entries,
            versions=self.versions,
            incarnations=self.incarnations,
            errors=self._errors,
            findings=tuple(self._findings),
            more=self._more,
        )


def check(path: str) -> CheckReport:
    """Check every row of the store file at `path`.

    Raises :class:`.base.StoreError` if the file cannot be examined or has a newer schema.
    """
    path = os.path.abspath(path)
    with reported(path):
        present(path)
        look = _Collector(path)
        if files.holds_nothing(path):
            look.error("file", "it is empty or truncated: nothing can be read")
        else:
            with read_only(path) as db:
                _check(db, look)
        for name in files.kept(path):
            look.warn("kept", f"{os.path.basename(name)} was set aside earlier; remove it once you no longer need it")
        return look.report()


def present(path: str) -> None:
    """Raise :class:`.base.NoStore` if there is no store file at `path`."""
    if not os.path.exists(path):
        raise NoStore(path)


@contextlib.contextmanager
def read_only(path: str) -> Iterator[sqlite3.Connection]:
    """Open the store file without modifying it or leaving new side files.

    Data that is only in SQLite's own log is visible; a crashed process's incomplete writes are not.
    """
    with contextlib.ExitStack() as stack:
        if _size(f"{path}-journal"):
            path = stack.enter_context(_rolled_back(path))
        log = _size(f"{path}-wal") > 0
        index = f"{path}-shm"
        if log and not os.path.exists(index):
            stack.callback(_remove, index)
        # With immutable=1, SQLite creates no index for its log, but does not read the log either.
        mode = "mode=ro" if log else "mode=ro&immutable=1"
        uri = f"{Path(path).as_uri()}?{mode}"
        db = stack.enter_context(contextlib.closing(sqlite3.connect(uri, uri=True)))
        db.isolation_level = None
        db.text_factory = bytearray
        yield db


@contextlib.contextmanager
def _rolled_back(path: str) -> Iterator[str]:
    """Copy a store that was left in mid-transaction, so that SQLite can roll the copy back."""
    with tempfile.TemporaryDirectory() as directory:
        copy = os.path.join(directory, os.path.basename(path))
        for suffix in ("", "-journal"):
            shutil.copyfile(f"{path}{suffix}", f"{copy}{suffix}")
        with contextlib.closing(sqlite3.connect(copy)) as db, contextlib.suppress(*FAILURES):
            db.execute("SELECT * FROM meta").fetchone()  # the first read triggers the rollback
        yield copy


def _remove(path: str) -> None:
    with contextlib.suppress(OSError):
        os.unlink(path)


def _size(path: str) -> int:
    try:
        return os.path.getsize(path)
    except FileNotFoundError:
        return 0


def _check(db: sqlite3.Connection, look: _Collector) -> None:
    try:
        check_identity(db, look.path)
        look.schema = version_of(db)
        found = inspect(db, look.path, [table for table in ALL if table.since <= look.schema])
    except Damage as damage:
        _check_salvageable(db, look, str(damage))
    except FAILURES as error:
        if not is_damage(error):
            raise
        _check_salvageable(db, look, str(error))
    else:
        log = Wal(look.path, found.mark, damaged=bool(found.doubts))
        for what in log.doubts:
            look.error("log", what)
        _report_scan(found, look)
        damaged = found.damaged_rows
        stored = ((key, record) for key, record, _ in ROWS.read(db) if key not in damaged)
        of_file = Loaded((), found.known, found.meta, (), found.quarantine)
        whole = loaded_over(of_file, log.pending, live_rows(stored, log.pending))
        _check_entries(whole, look)
        _check_meta(whole, look)


def _check_salvageable(db: sqlite3.Connection, look: _Collector, why: str) -> None:
    """Determine how much of a corrupt file could be salvaged."""
    look.error("file", why)
    for table, _, record in readable(db, os.path.getsize(look.path), look.damaged):
        if table is ROWS:
            look.entries += 1
            with contextlib.suppress(ValueError):
                look.versions += len(decode_record(record))
    look.warn("file", f"{counted(look.entries, 'entry', 'entries')} can still be read")


def _report_scan(found: Found, look: _Collector) -> None:
    for table, key in found.damaged:
        look.damaged(table, key)
    for what in found.missing:
        look.error("tally", what)
    for line in found.told:
        look.warn("doubt", f"reported at the last start, with no commit since: {line}")


def _check_entries(found: Loaded, look: _Collector) -> None:
    """Check that every record decodes and holds only known versions of its own path, and that no dot repeats."""
    known = Known(found.known)
    seen: dict[Incarnation, set[int]] = {}
    for key, record in found.rows:
        try:
            siblings = decode_record(record)  # checks the path of each version
            if {version.key for version in siblings} != {key}:
                raise ValueError("it is empty, or belongs to another path")
        except (PathError, ValueError) as err:
            look.error("rows", f"the record cannot be read: {err}", text_of_key(key))
            continue
        look.entries += 1
        look.versions += len(siblings)
        for version in siblings:
            ticks = seen.setdefault(version.inc, set())
            if version.tick in ticks:
                look.error("dots", f"{version.dot} names two versions", text_of_key(key))
            if not known.has(version.inc, version.tick):
                look.error("dots", f"the version {version.dot} is missing from the known ticks", text_of_key(key))
            ticks.add(version.tick)


def _check_meta(found: Loaded, look: _Collector) -> None:
    look.incarnations = len(found.known)
    for inc in found.known:
        if not is_incarnation(inc):
            look.error("known", f"{inc!r} is not an incarnation")
    for line in Quarantine(len(found.quarantine) + 1, 1 << 62).load(found.quarantine):
        look.error("quarantine", line)
    if not isinstance(plain(found.meta.get(MARKS_META, b"\x90")), list):
        look.error("meta", "the list of closed incarnations cannot be read")
    if found.meta.get(DOUBTED_META) == b"1":
        look.warn("doubt", "this store lost data earlier, and has not yet recovered it from a peer")

"""Gains that a user has set for single hours. They cover the computed ones, so the points stay as they were read."""

from __future__ import annotations

import sqlite3
from collections.abc import Callable
from typing import Final

import msgspec

from kvnode.model.units import conversion

TABLE: Final = """CREATE TABLE IF NOT EXISTS corrections
    (path TEXT, start INTEGER, gain REAL, unit TEXT, made INTEGER, PRIMARY KEY (path, start)) WITHOUT ROWID"""


class Correction(msgspec.Struct, frozen=True):
    """The gain of the hour from `start`, or None if it was undone. Of two for one hour, the one `made` later counts."""

    path: str
    start: int
    gain: float | None
    unit: str | None
    made: int


class Corrections:
    """The table of corrections. `on_change` is called before one is stored."""

    def __init__(self, db: sqlite3.Connection, on_change: Callable[[Correction], None]) -> None:
        self._db: Final = db
        self._on_change: Final = on_change

    def read(self, path: str | None = None) -> list[Correction]:
        """Return the corrections of one path, or all."""
        rows = self._db.execute("SELECT * FROM corrections WHERE path = coalesce(?, path)", (path,))
        return [Correction(*row) for row in rows]

    def add(self, new: Correction) -> None:
        """Store a correction, unless there is a later one."""
        later = "SELECT 1 FROM corrections WHERE path = ? AND start = ? AND made >= ?"
        if not self._db.execute(later, (new.path, new.start, new.made)).fetchone():
            self._on_change(new)
            self._db.execute("REPLACE INTO corrections VALUES (?, ?, ?, ?, ?)", msgspec.structs.astuple(new))

    def gains(self, path: str, unit: str | None, start: int, end: int) -> dict[int, float]:
        """Return the gains that are set in a period, in `unit`, by their times."""
        query = "SELECT start, gain, unit FROM corrections WHERE path = ? AND start >= ? AND start < ? AND gain NOTNULL"
        gains = {}
        for time, gain, given_unit in self._db.execute(query, (path, start, end)):
            convert = conversion(given_unit, unit)
            gains[time] = convert(gain) - convert(0) if convert else gain
        return gains

"""Gains that a user has set for single hours. They cover the computed ones, so the points stay as they were read."""

from __future__ import annotations

import sqlite3
from bisect import bisect_right
from typing import Final

import msgspec

from kvagents.framework.past.track import Span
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
    """The table of corrections."""

    def __init__(self, db: sqlite3.Connection) -> None:
        self._db: Final = db

    def read(self, path: str | None = None) -> list[Correction]:
        """Return the corrections of one path, or all."""
        rows = self._db.execute("SELECT * FROM corrections WHERE path = coalesce(?, path)", (path,))
        return [Correction(*row) for row in rows]

    def add(self, new: Correction) -> None:
        """Store a correction, unless there is a later one."""
        later = "SELECT 1 FROM corrections WHERE path = ? AND start = ? AND made >= ?"
        if not self._db.execute(later, (new.path, new.start, new.made)).fetchone():
            self._db.execute("REPLACE INTO corrections VALUES (?, ?, ?, ?, ?)", msgspec.structs.astuple(new))

    def applied(self, path: str, unit: str | None, hours: list[Span]) -> list[Span]:
        """Correct consecutive hours. An hour whose data was deleted stays empty."""
        for one in self.read(path):
            at = bisect_right(hours, one.start, key=lambda hour: hour.start) - 1
            if one.gain is not None and at >= 0 and one.start < hours[at].end and hours[at].mean is not None:
                convert = conversion(one.unit, unit)
                hours[at] = hours[at]._replace(gain=convert(one.gain) - convert(0) if convert else one.gain)
        return hours

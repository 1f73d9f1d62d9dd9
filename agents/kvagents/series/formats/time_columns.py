"""Finds the columns of a table that hold times, by their content. Pure."""

from __future__ import annotations

import re
from collections import Counter
from collections.abc import Sequence
from contextlib import suppress
from typing import Final, NamedTuple

from kvagents.framework import shown
from kvagents.series.formats.cells import read_datetime

DATE: Final = "date"
CLOCK: Final = "clock"
DATE_AND_CLOCK: Final = "date and clock"
NUMBER: Final = "number"
"""A Unix time or a date such as 20260131, which might also be a reading or a serial number."""
PERIOD: Final = re.compile(
    r"(.*?\d:\d\d(?::\d\d)?(?: \(?[A-Z]{3,4}\)?)?)(?: (?:-|\u2013|bis|to) .*\d:\d\d.*)|(\d\d?:\d\d)-\d\d?:\d\d"
)
_CLOCK: Final = re.compile(r"(?i)[0-2]?\d:[0-5]\d(:[0-5]\d)?( ?[ap]m| uhr)?")
_NUMBER: Final = re.compile(r"[12]\d{9}(\d{3}|\.\d+)?|20\d{6}(\d{4}|\d{6})?")
_START: Final = re.compile(r"(?i)start|begin|d[ée]but|vanaf|(?<![a-z])(from|von|van|od|fra|från|desde)(?![a-z])")
_END: Final = re.compile(r"(?<=[a-z])(End|To)|(?i:(?<![a-z])(e(i?)nd|(to|until|bis|tot|fin|do|till?|hasta)(?![a-z])))")


class TimeColumn(NamedTuple):
    """A column whose first `cells` have the `shape` of times."""

    position: int
    title: str
    shape: str
    cells: list[str]

    @property
    def is_start(self) -> bool:
        """True if the title names the start of a period."""
        return _START.search(self.title) is not None

    @property
    def is_end(self) -> bool:
        """True if the title names the end of a period."""
        return _END.search(self.title) is not None and not self.is_start

    def ends(self, start: TimeColumn) -> bool:
        """Return True if each row has the time at which the next one starts."""
        return len(set(self.cells)) > 1 and self.cells[:-1] == start.cells[1:]


def shape_of(cell: str, time_format: str | None = None) -> str | None:
    """Return the kind of time in a cell, or None if it has none."""
    text = cell.removeprefix("'")[:80]
    if period := PERIOD.fullmatch(text):
        text = period[1] or period[2]
    if time_format and _is_time(text, time_format):
        return DATE_AND_CLOCK
    if _CLOCK.fullmatch(text):
        return CLOCK
    if not _is_time(text, None):
        return None
    if re.fullmatch(r"\d+([.,]\d+)?", text):
        return NUMBER if _NUMBER.fullmatch(text) else None
    return DATE_AND_CLOCK if ":" in text else DATE


def _is_time(text: str, time_format: str | None) -> bool:
    for is_day_first in (True, False):
        with suppress(ValueError):
            read_datetime(text, time_format, is_day_first)
            return True
    return False


def time_columns(titles: Sequence[str], rows: Sequence[Sequence[str]], time_format: str | None) -> list[TimeColumn]:
    """Return the columns in which most of these rows have a time. Numbers count only in the first, as a last resort."""
    columns = []
    for position, title in enumerate(titles):
        cells = [row[position] for row in rows]
        shapes = Counter(filter(None, (shape_of(cell, time_format) for cell in cells)))
        if shapes.total() * 2 > len(cells):
            columns.append(TimeColumn(position, title, shapes.most_common(1)[0][0], cells))
    written = [column for column in columns if column.shape != NUMBER]
    return written or [column for column in columns if column.position == 0 and len(set(column.cells)) > 1]


def choose(columns: Sequence[TimeColumn]) -> TimeColumn | None:
    """Return the column that says when a row begins. Raises ValueError if several could."""
    varying = [column for column in columns if len(set(column.cells)) > 1] or columns
    starts = [column for column in varying if not column.is_end and not any(map(column.ends, varying))] or varying
    best = [column for column in starts if column.is_start] or starts
    if len(best) > 1:
        titles = " and ".join(shown(column.title) for column in best)
        raise ValueError(f"the columns {titles} hold times; name the right one with --time-column")
    return best[0] if best else None

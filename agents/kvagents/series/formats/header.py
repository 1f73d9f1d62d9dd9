"""Finds the header of a table among its first lines, and gives each column its role. Pure.

A line that names a time column, such as ``Date``, is preferred. Without one, the header is the line above the first
rows that hold times.
"""

from __future__ import annotations

import re
from collections import defaultdict
from collections.abc import Iterable, Iterator, Sequence
from contextlib import suppress
from dataclasses import dataclass, field
from datetime import tzinfo
from itertools import islice, takewhile
from typing import Final

from kvagents.framework import shown
from kvagents.series.formats import Hints
from kvagents.series.formats.cells import UNIT
from kvagents.series.formats.time_columns import CLOCK, DATE, NUMBER, PERIOD, TimeColumn, choose, shape_of, time_columns
from kvagents.series.formats.titles import Title, read_title, time_title, whole_title
from kvnode.data.text import csv_text
from kvnode.data.text.zone_names import zone_in

SAMPLE_ROWS: Final = 20
_UNIT_CELL: Final = re.compile(rf"[(\[].*[)\]]|{UNIT}|-|")
_ZONE_LABEL: Final = re.compile(
    r"(?i)time[ _]?zone|zeitzone|tijdzone|fuseau|\b(times?|zeiten|zeitangaben)( are| sind)? in\b"
)
_TIME_OF_DAY: Final = re.compile(r"(?<![-+\d])\d\d?:\d\d")
_AS_A_ZONE: Final = re.compile(r"\([^()]*\)|\[[^\[\]]*\]|\w+ ?/ ?\w+|\bin \S+")
"""The places in a title line where a word such as BST is a zone, and not a part of a name."""


@dataclass(slots=True)
class Header:
    """The titles of a table, whose rows follow `line`."""

    line: int
    delimiter: str
    cells: list[str]
    titles: list[Title]
    times: list[int] = field(default_factory=list)
    """The columns that together hold the time."""
    zone: tzinfo | None = None
    """The zone of their times, if their titles or a line above them name one."""

    @property
    def columns(self) -> list[int]:
        """The columns that hold values."""
        named = [at for at, title in enumerate(self.titles) if title.name and not title.role]
        return self.having("value") or named

    def having(self, role: str) -> list[int]:
        """Return the columns that have a role."""
        return [at for at, title in enumerate(self.titles) if title.role == role]

    def when(self, cells: Sequence[str]) -> tuple[str, bool]:
        """Return the text of a row's time, and whether it was the start of a period such as ``11:00 - 11:15``."""
        parts = [cells[at].removeprefix("'") for at in self.times]
        period = PERIOD.fullmatch(parts[-1][:80])
        if period:
            parts[-1] = period[1] or period[2]
        if len(parts) == 2 and re.match(r"\d{1,4}[-./]\d\d?[-./]|\d{9}", parts[1]):  # the time has its own date
            del parts[0]
        return " ".join(parts).strip(), period is not None

    def records(self, lines: Iterable[str]) -> Iterator[tuple[int, list[str]]]:
        """Yield the line number and the cells of each row, given all lines of the file."""
        titles = self.cells
        for row in csv_text.rows(lines, self.delimiter, self.line):
            cells = row[1]
            if cells != titles and not cells[0].startswith("#"):
                if len(cells) < len(titles):
                    cells += [""] * (len(titles) - len(cells))
                yield row


def find_header(lines: Iterable[str], hints: Hints) -> Header:
    """Find the line with the titles. Raises ValueError."""
    head = list(islice(lines, csv_text.MAX_TITLE_LINES + SAMPLE_ROWS))
    titled = [header for header in _candidates(head, hints) if header.times and header.columns]
    dated_lines = {header.line for header in titled if _has_date(header)}  # such as From;1.1.2026, in a preamble
    undated = [header for header in titled if header.line not in dated_lines]
    header = next((header for header in undated if _has_rows(header, head)), None)
    if header is None and not hints.time_columns:
        header = _above_first_times(head, hints)
    if header is None:
        header = next(iter(undated or titled), None)
    if header is None:
        raise ValueError(_why_no_header(head, hints))
    rows = _sample(header, head)
    _add_times_by_content(header, _timed(rows, hints), hints)
    _tell_apart(header, rows)
    _check(header, hints)
    named = [header.titles[at].zone for at in header.times] + list(map(_zone_of_times, head[: header.line - 1]))
    header.zone = next(filter(None, named), None)
    return header


def _zone_of_times(line: str) -> tzinfo | None:
    """Return the zone that a title line gives to the table. One after a time of day belongs to that time alone."""
    if found := _ZONE_LABEL.search(line):
        return zone_in(line[found.end() :])
    return None if _TIME_OF_DAY.search(line) else zone_in(" ".join(_AS_A_ZONE.findall(line)))


def _candidates(head: Sequence[str], hints: Hints) -> Iterator[Header]:
    for number, delimiter, cells in csv_text.header_candidates(head):
        if len(cells) < 2:
            continue
        titles = [Title(cell, "label") if cell in hints.labels else read_title(cell) for cell in cells]
        header = Header(number, delimiter, cells, titles)
        header.times = _named_times(header, hints.time_columns) if hints.time_columns else _titled_times(header)
        _use_label_as_values(header)
        yield header


def _use_label_as_values(header: Header) -> None:
    """Let a title such as ``meter`` name the only column of values."""
    if not header.columns:
        for at in header.having("label"):
            header.titles[at] = header.titles[at]._replace(role=None)


def _titled_times(header: Header) -> list[int]:
    """Choose a date and a time of day, or one column with both. One that names its zone is preferred."""
    dates, times = (
        sorted(header.having(role), key=lambda at: header.titles[at].zone is None) for role in ("date", "time")
    )
    return [*dates[:1], *times[:1]] or header.having("end")[:2]


def _named_times(header: Header, names: Sequence[str]) -> list[int]:
    cells = [cell.casefold() for cell in header.cells]
    wanted = [name.strip().casefold() for name in names]
    if not set(wanted) <= set(cells):
        return []
    times = [cells.index(name) for name in wanted]
    for at in times:
        header.titles[at] = time_title(header.cells[at], "time")
    return times


def _has_date(header: Header) -> bool:
    return any(re.match(r"\d+[-./]\d+[-./]\d", cell) for cell in header.cells)


def _sample(header: Header, head: Sequence[str]) -> list[list[str]]:
    rows = []
    with suppress(ValueError):  # the head may end within quotes; reading the rows reports real mistakes
        for _, cells in islice(header.records(head), SAMPLE_ROWS):
            rows.append(cells)  # the rows before an error count
    return rows


def _timed(rows: Sequence[list[str]], hints: Hints) -> list[list[str]]:
    return [row for row in rows if _has_time(row, hints)]


def _has_time(cells: Sequence[str], hints: Hints) -> bool:
    return any(shape_of(cell, hints.time_format) for cell in cells)


def _has_rows(header: Header, head: Sequence[str]) -> bool:
    """Return True unless the time column is mostly without digits, as below a line of a preamble."""
    rows = _sample(header, head)
    with_digits = [row for row in rows if re.search(r"\d", header.when(row)[0])]
    return len(with_digits) * 2 >= len(rows) > 0


def _above_first_times(head: Sequence[str], hints: Hints) -> Header | None:
    """Return the line of titles that the longest run of dated rows follows."""
    best = None
    longest = 0
    candidates = list(_candidates(head, hints))
    for header in candidates:
        is_row = any(re.fullmatch(r"[-+]?\d{1,9}([.,]\d+)?", cell) for cell in header.cells)
        if is_row or not any(header.cells) or _has_time(header.cells, hints):
            continue
        run = list(takewhile(lambda row: _has_time(row, hints), _sample(header, head)))
        has_dates = any(column.shape != CLOCK for column in time_columns(header.cells, run, hints.time_format))
        if has_dates and len(run) > longest:
            best = header
            longest = len(run)
    if best is not None:
        best.times = []
        _take_names_from_above(best, candidates)
    return best


def _take_names_from_above(header: Header, candidates: Sequence[Header]) -> None:
    """If a header has only units, take the names from the nearest line above that tells its columns apart."""
    has_names = not all(_UNIT_CELL.fullmatch(cell) for cell in header.cells[1:])
    is_plain_unit = bool(header.cells[0]) and all(title.name for title in header.titles[1:])  # as in When;kWh
    if has_names or is_plain_unit:
        return
    for above in reversed(candidates):
        is_above = above.line < header.line and above.delimiter == header.delimiter
        if is_above and len(set(above.cells)) == len(above.cells) == len(header.cells):
            units = [cell.strip("[]()-") or None for cell in header.cells]
            header.titles = [title._replace(unit=unit) for title, unit in zip(above.titles, units, strict=True)]
            header.cells = above.cells
            return


def _add_times_by_content(header: Header, rows: Sequence[list[str]], hints: Hints) -> None:
    """Complete the time where the titles leave it open, and keep other times out of the values."""
    if header.having("path") and header.times:
        return  # the values of the long form may be times
    columns = time_columns(header.cells, rows, hints.time_format)
    if not hints.time_columns:
        header.times = _completed_times(header, columns)
    chosen = [column for column in columns if column.position in header.times]
    for column in columns:
        is_value = column.shape == NUMBER or any(cell.startswith("'") for cell in column.cells)
        if column not in chosen and (is_value or header.titles[column.position].role):
            continue
        is_end = column.is_end or any(map(column.ends, chosen))
        header.titles[column.position] = time_title(column.title, "end" if is_end else "time")
    _use_label_as_values(header)


def _completed_times(header: Header, columns: Sequence[TimeColumn]) -> list[int]:
    if len(header.times) > 1:
        return header.times
    dated = [column for column in columns if column.shape != CLOCK]
    clocks = [column for column in columns if column.shape == CLOCK]
    clock = next((column for column in clocks if column.position in header.times), None)
    date = next((column for column in dated if column.position in header.times), None)
    if header.times and clock is None and date is None:
        return header.times
    if date is None or (date.is_end and any(column.is_start for column in dated)):
        date = choose(dated)
    if date is None:
        return header.times
    if clock is None and date.shape == DATE:
        has_one_row_a_day = len(set(date.cells)) == len(date.cells)
        if has_one_row_a_day and header.times:  # another column may be the time of the day's peak
            return header.times
        clock = choose(clocks)
    if clock is None or date.shape != DATE:
        return [date.position]
    return [date.position, clock.position]


def _tell_apart(header: Header, rows: Sequence[list[str]]) -> None:
    """Keep the brackets in names that differ only there. Raises ValueError for different columns of one name."""
    alike: dict[str, list[int]] = defaultdict(list)
    for at in header.columns:
        alike[header.titles[at].name].append(at)
    for columns in alike.values():
        details = {header.titles[at].unit for at in columns}
        if len(details) < 2:
            continue
        are_phases = details <= {"A", "B", "C"}  # and not amperes or bytes
        for at in columns:
            header.titles[at] = Title(header.cells[at]) if are_phases else whole_title(header.cells[at])
    first: dict[tuple[str | None, str], int] = {}
    for at in (*header.columns, *header.having("path")):
        title = header.titles[at]
        other = first.setdefault((title.role, "" if title.role else title.name), at)
        if other != at and (title.role or any(row[at] != row[other] for row in rows)):
            which = f"{shown(header.cells[other])} (column {other + 1}) and {shown(header.cells[at])} (column {at + 1})"
            raise ValueError(f"line {header.line}: two columns have the same meaning, {which}; remove or rename one")


def _check(header: Header, hints: Hints) -> None:
    where = f"line {header.line}"
    if not header.times:
        raise ValueError(f"{where}: found no column with the time; name it with --time-column")
    if missing := [name for name in hints.labels if name not in header.cells]:
        raise ValueError(f"{where}: there is no column {shown(missing[0])}")
    if header.having("path") and not header.having("value"):
        raise ValueError(f"{where}: there is a path column but no value column")
    used = {*header.columns, *header.times}
    for at, title in enumerate(header.titles):
        is_unused = title.role in (None, "date", "time") and at not in used
        if title.name and is_unused and hints.skip:
            hints.skip(f"the column {shown(header.cells[at])}")


def _why_no_header(head: Sequence[str], hints: Hints) -> str:
    if hints.time_columns:
        return f"found no header line with {' and '.join(map(shown, hints.time_columns))} and a column of values"
    for header in _candidates(head, hints):
        if sum(shape_of(cell) == CLOCK for cell in header.cells) >= 24:
            return f"line {header.line}: the table has a column for each time of day; it needs a row for each time"
    return (
        "found no header line; expected the columns time,path,value, or time and a column for each path. "
        "Add such a line, or name the time's column with --time-column"
    )

"""CSV and JSON lines. A table has a row per point (time, path, value), or a time column and a column per path."""

from __future__ import annotations

import json
import re
from collections import Counter, defaultdict
from collections.abc import Callable, Iterable, Iterator, Sequence
from contextlib import nullcontext, suppress
from dataclasses import dataclass, field
from typing import Any, Final

from kvagents.framework import shown
from kvagents.framework.past.track import AMOUNT
from kvagents.series.formats import Hints, Row
from kvagents.series.formats.cells import day_orders, decimal_mark, read_datetime, read_value, split_unit
from kvagents.series.formats.timeline import Timeline
from kvagents.series.formats.titles import Title, holds_amounts, read_title
from kvnode.core.path import Path
from kvnode.data.text import csv_text

_PERIOD: Final = re.compile(r"(.*?\d:\d\d(?::\d\d)?)(?: (?:-|\u2013|bis|to) .*\d:\d\d.*)|(\d\d?:\d\d)-\d\d?:\d\d")
_FACTORS: Final = {"K": 1e3, "Mil": 1e6, "Bil": 1e9}
"""Grafana's abbreviations for large numbers."""

Lines = Callable[[], Iterable[str]]
"""Reads the file from its beginning."""


@dataclass(slots=True)
class _Header:
    line: int
    delimiter: str
    cells: list[str]
    titles: list[Title]
    times: list[int]
    """The columns that together hold the time."""
    columns: list[int]
    """The columns that hold values."""

    def having(self, role: str) -> list[int]:
        return [at for at, title in enumerate(self.titles) if title.role == role]

    def when(self, cells: Sequence[str]) -> tuple[str, bool]:
        """Return the text of a row's time, and whether it was the start of a period such as ``11:00 - 11:15``."""
        parts = [cells[at].removeprefix("'") for at in self.times]
        period = _PERIOD.fullmatch(parts[-1][:80])
        if period:
            parts[-1] = period[1] or period[2]
        if len(parts) == 2 and re.match(r"\d{1,4}[-./]\d\d?[-./]|\d{9}", parts[1]):  # the time has its own date
            del parts[0]
        return " ".join(parts).strip(), period is not None


@dataclass(slots=True)
class _Habits:
    """The conventions of a file, which show only in all of its rows together."""

    is_day_first: bool | None = None
    is_backwards: bool = False
    labels: list[int] = field(default_factory=list)
    """The columns that tell series apart."""
    bare: set[int] = field(default_factory=set)
    """The columns that have numbers without a unit."""


def read_csv(lines: Lines, hints: Hints) -> Iterator[Row]:
    """Parse a table. An empty value is a gap in the long form, and is skipped in the wide form."""
    header = _find_header(lines(), hints)
    rows = (cells for _, cells in _records(lines(), header) if not any(cells[len(header.cells) :]))
    values = (split_unit(cells[at])[0] for cells in rows for at in header.columns)
    decimal = hints.decimal or decimal_mark(values, None if header.delimiter == ";" else ".")
    habits = _habits(_records(lines(), header), header, hints)
    zone = hints.zone or next(filter(None, (header.titles[at].zone for at in header.times)), None)
    timelines: dict[object, Timeline] = defaultdict(lambda: Timeline(zone, habits.is_backwards))
    paths, units = header.having("path"), header.having("unit")
    has_end = bool(set(header.having("end")) - set(header.times))
    for count, (number, cells) in enumerate(_records(lines(), header)):
        if count == 0 and _take_units(header, cells):
            continue
        with hints.record(number):
            if any(cells[len(header.cells) :]):
                raise ValueError("it has more cells than the header; is a decimal comma not quoted?")
            when, is_period = header.when(cells)
            if not any(map(str.isdecimal, when)):
                raise ValueError(f"{shown(next(filter(None, cells)))} begins a row without a time, such as a total")
            path = cells[paths[0]].removeprefix("'") if paths else ""
            labels = tuple(filter(None, (cells[at] for at in habits.labels)))
            time = timelines[path, labels].place(read_datetime(when, hints.time_format, habits.is_day_first))
            for at in (at for at in header.columns if cells[at] or path):
                with hints.record(number) if hints.skip else nullcontext():  # a bad cell spares the others
                    title = header.titles[at]
                    value, unit = _quantity(cells[at], decimal, at in habits.bare)
                    if units and (title.role == "value" or at + 1 in units or len(header.columns) == 1):
                        unit = unit or cells[at + 1 if at + 1 in units else units[0]].removeprefix("'")
                    unit = unit or title.unit
                    is_amount = holds_amounts(title.name, unit, has_end or is_period)
                    yield Row(_name(path, labels, title), time, value, unit, AMOUNT if is_amount else None)


def _name(path: str, labels: tuple[str, ...], title: Title) -> str:
    name = path or ("" if title.role == "value" else title.name)
    if not labels:
        return name
    return f"{path}.{Path(labels)}" if path else str(Path((*labels, *filter(None, [name]))))


def _quantity(cell: str, decimal: str, has_bare_numbers: bool) -> tuple[Any, str | None]:
    number, unit = split_unit(cell)
    value = read_value(number, decimal)
    if unit in _FACTORS and (unit != "K" or has_bare_numbers):
        return value * _FACTORS[unit], None
    return value, unit


def _take_units(header: _Header, cells: Sequence[str]) -> bool:
    """If this row has the units of the columns, add them to the header."""
    units = {at: cells[at].strip("[]()") for at in header.columns if cells[at]}
    if not units or any(re.match(r"[-+]?\d", text) for text in (header.when(cells)[0], *units.values())):
        return False
    for at, unit in units.items():
        header.titles[at] = header.titles[at]._replace(unit=unit if unit != "-" else None)
    return True


def _habits(records: Iterable[tuple[int, list[str]]], header: _Header, hints: Hints) -> _Habits:
    habits, orders, doubt = _Habits(), Counter[bool](), None
    labels: dict[int, set[str]] = {at: set() for at in header.having("label")}
    first = last = ""
    for number, cells in records:
        when = header.when(cells)[0]
        if not when[:1].isdecimal() and not when[-1:].isdecimal():
            continue
        first, last = first or when, when
        if (possible := day_orders(when)) and len(possible) == 1:
            orders.update(possible)
        elif possible and when.split()[0][:2] != when.split()[0][3:5]:
            doubt = doubt or f"line {number}: cannot read the time {shown(when)}: is the day first, or the month?"
        habits.bare.update(at for at in header.columns if cells[at][-1:].isdecimal())
        for at, seen in labels.items():
            if len(seen) < 2:
                seen.add(cells[at])
    if not hints.time_format and (len(orders) == 2 or (doubt and not orders)):
        reason = doubt if not orders else "some dates begin with the day, and others with the month."
        raise ValueError(f"{reason} Give e.g. --time-format '%d/%m/%Y %H:%M'")
    habits.is_day_first = next(iter(orders), True)
    habits.labels = [at for at, seen in labels.items() if len(seen) > 1 or header.cells[at] in hints.labels]
    with suppress(ValueError, TypeError):
        start, end = (read_datetime(text, hints.time_format, habits.is_day_first) for text in (first, last))
        habits.is_backwards = end < start
    return habits


def _find_header(lines: Iterable[str], hints: Hints) -> _Header:
    """Find the line with the titles. One such as ``From;1.1.2026`` belongs to a preamble, unless there is no other."""
    doubtful, dated_line = None, 0
    for number, delimiter, cells in csv_text.header_candidates(lines):
        if number == dated_line:
            continue
        titles = [Title(cell, "label") if cell in hints.labels else read_title(cell) for cell in cells]
        header = _Header(number, delimiter, cells, titles, [], [])
        if not (header.having("value") or any(title.name and not title.role for title in titles)):
            header.titles = [  # a meter that names the only column of values
                one._replace(role=None) if one.role == "label" else one for one in titles
            ]
        header.times = _time_columns(header)
        named = [at for at, title in enumerate(header.titles) if title.name and not title.role]
        header.columns = header.having("value") or named
        if header.times and header.columns:
            if not any(re.match(r"\d+[-./]\d+[-./]\d", cell) for cell in cells):
                return _checked(header, hints)
            doubtful, dated_line = doubtful or header, number
    if doubtful:
        return _checked(doubtful, hints)
    raise ValueError("found no header line; expected the columns time,path,value, or time and a column for each path")


def _time_columns(header: _Header) -> list[int]:
    """Choose a date and a time of day, or one column with both. One that names its zone is preferred."""
    dates, times = (
        sorted(header.having(role), key=lambda at: header.titles[at].zone is None) for role in ("date", "time")
    )
    return [*dates[:1], *times[:1]] or header.having("end")[:2]


def _checked(header: _Header, hints: Hints) -> _Header:
    where = f"line {header.line}"
    if missing := [name for name in hints.labels if name not in header.cells]:
        raise ValueError(f"{where}: there is no column {shown(missing[0])}")
    names = [header.titles[at].name for at in header.columns]
    if len(set(names)) < len(names) or len(header.having("value")) > 1 or len(header.having("path")) > 1:
        raise ValueError(f"{where}: two columns have the same meaning; remove or rename one")
    if header.having("path") and not header.having("value"):
        raise ValueError(f"{where}: there is a path column but no value column")
    for at, title in enumerate(header.titles):
        is_unused = title.role in (None, "date", "time") and at not in (*header.columns, *header.times)
        if title.name and is_unused and hints.skip:
            hints.skip(f"the column {shown(header.cells[at])}")
    return header


def _records(lines: Iterable[str], header: _Header) -> Iterator[tuple[int, list[str]]]:
    for line, cells in csv_text.rows(lines, header.delimiter, header.line):
        if cells != header.cells and not cells[0].startswith("#"):
            yield line, cells + [""] * (len(header.cells) - len(cells))


def read_jsonl(lines: Iterable[str], hints: Hints) -> Iterator[Row]:
    """Parse one object per line, with time, path, value and an optional unit."""
    timelines: dict[str, Timeline] = defaultdict(lambda: Timeline(hints.zone))
    for number, line in enumerate(lines, 1):
        if not line.strip():
            continue
        with hints.record(number):
            try:
                given = {read_title(key).role: value for key, value in json.loads(line).items()}
                when, value, unit = str(given.get("time") or given["date"]), given["value"], given.get("unit")
            except (ValueError, AttributeError, KeyError, RecursionError):
                raise ValueError("expected one JSON object per line, with time, path and value") from None
            path = str(given.get("path") or "")
            time = timelines[path].place(read_datetime(when, hints.time_format))
            yield Row(path, time, value, str(unit) if unit else None)

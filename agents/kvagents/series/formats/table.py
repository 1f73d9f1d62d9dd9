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
from kvagents.series.formats.header import Header, find_header
from kvagents.series.formats.timeline import Timeline
from kvagents.series.formats.titles import Title, holds_amounts, read_title, usual_spelling
from kvnode.core.path import Path

_FACTORS: Final = {"K": 1e3, "Mil": 1e6, "Bil": 1e9}
"""Grafana's abbreviations for large numbers."""
_SERIAL_NUMBER: Final = re.compile(r"0\d{5,}|\d{12,}|(?=(?:\D*\d){6})\d*[ -]?[A-Z][A-Z\d -]*\d{4}")
"""Digits that no reading has: with a leading zero, very many, or mixed with capitals, as in 1ESY1160123456."""

Lines = Callable[[], Iterable[str]]
"""Reads the file from its beginning."""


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
    header = find_header(lines(), hints)
    _skip_serial_numbers(header, lines, hints)
    columns = header.columns
    rows = (cells for _, cells in header.records(lines()) if not any(cells[len(header.cells) :]))
    values = (split_unit(cells[at])[0] for cells in rows for at in columns)
    decimal = hints.decimal or decimal_mark(values, None if header.delimiter == ";" else ".")
    habits = _habits(header.records(lines()), header, hints)
    zone = hints.zone or header.zone
    timelines: dict[object, Timeline] = defaultdict(lambda: Timeline(zone, habits.is_backwards))
    paths = header.having("path")
    unit_columns = _unit_columns(header, habits)
    has_end = bool(set(header.having("end")) - set(header.times))
    for count, (number, cells) in enumerate(header.records(lines())):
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
            for at in (at for at in columns if cells[at] or path):
                column = header.cells[at] if len(columns) > 1 else None  # a bad cell spares the others
                with hints.record(number, column) if hints.skip else nullcontext():
                    title = header.titles[at]
                    value, unit = _quantity(cells[at], decimal, at in habits.bare)
                    if at in unit_columns:
                        unit = unit or cells[unit_columns[at]].removeprefix("'")
                    unit = usual_spelling(unit) if unit else title.unit
                    is_amount = holds_amounts(title.name, unit, has_end or is_period)
                    yield Row(_name(path, labels, title), time, value, unit, AMOUNT if is_amount else None)


def _skip_serial_numbers(header: Header, lines: Lines, hints: Hints) -> None:
    """Leave out the columns that have one serial number in all rows, under a title that does not say so."""
    suspects = {at: Counter[str]() for at in header.columns if not header.titles[at].unit}
    for _, cells in header.records(lines()):
        for at, seen in list(suspects.items()):
            if not cells[at]:
                continue
            seen[cells[at]] += 1
            if len(seen) > 1 or not _SERIAL_NUMBER.fullmatch(cells[at][:80]):
                del suspects[at]
        if not suspects:
            return
    for at, seen in suspects.items():
        if seen.total() > 1 and len(header.columns) > 1 and hints.skip:
            header.titles[at] = header.titles[at]._replace(name="")
            hints.skip(f"the column {shown(header.cells[at])}: a serial number; if not, add a unit to its title")


def _unit_columns(header: Header, habits: _Habits) -> dict[int, int]:
    """Return the column that has the unit of each column of values. It follows its numbers, or else precedes them."""
    units = header.having("unit")
    columns = header.columns
    if units and len(columns) == 1:
        only = columns[0]
        return {only: only + 1 if only + 1 in units else units[0]}
    if len(units) == 1 and units[0] - 1 not in habits.bare and units[0] + 1 in habits.bare:
        return {units[0] + 1: units[0]}
    return {at - 1: at for at in units}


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


def _take_units(header: Header, cells: Sequence[str]) -> bool:
    """If this row has the units of the columns, add them to the header."""
    units = {at: cells[at].strip("[]()") for at in header.columns if cells[at]}
    if not units or any(re.match(r"[-+]?\d", text) for text in (header.when(cells)[0], *units.values())):
        return False
    for at, unit in units.items():
        if unit != "-":
            header.titles[at] = header.titles[at]._replace(unit=unit)
    return True


def _habits(records: Iterable[tuple[int, list[str]]], header: Header, hints: Hints) -> _Habits:
    habits, orders, doubt = _Habits(), Counter[bool](), None
    labels: dict[int, set[str]] = {at: set() for at in header.having("label")}
    columns = header.columns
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
        habits.bare.update(at for at in columns if cells[at].rstrip("-)")[-1:].isdecimal())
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


def read_jsonl(lines: Iterable[str], hints: Hints) -> Iterator[Row]:
    """Parse one object per line, with time, path, value and an optional unit."""
    timelines: dict[str, Timeline] = {}
    for number, line in enumerate(lines, 1):
        if not line.strip():
            continue
        with hints.record(number):
            try:
                fields = {read_title(key): value for key, value in json.loads(line).items()}
                given = {title.role: value for title, value in fields.items()}
                when, value, unit = str(given.get("time") or given["date"]), given["value"], given.get("unit")
            except (ValueError, AttributeError, KeyError, RecursionError):
                raise ValueError("expected one JSON object per line, with time, path and value") from None
            path = str(given.get("path") or "")
            if path not in timelines:
                zones = {title.role: title.zone for title in fields}
                timelines[path] = Timeline(hints.zone or zones.get("time") or zones.get("date"))
            time = timelines[path].place(read_datetime(when, hints.time_format))
            yield Row(path, time, value, str(unit) if unit else None)

"""CSV and JSON lines. A table has a row per point (time, path, value), or a time column and a column per path."""

from __future__ import annotations

import json
import re
from collections import Counter, defaultdict
from collections.abc import Iterable, Iterator, Sequence
from datetime import datetime
from functools import lru_cache
from itertools import chain, islice
from typing import Any, Final

from kvagents.framework import shown
from kvagents.framework.past.track import AMOUNT
from kvagents.series.formats import Hints, Row
from kvagents.series.formats.cells import iso_datetime, read_datetime, read_value, split_unit, zoned_time
from kvagents.series.formats.habits import Habits, Lines
from kvagents.series.formats.header import Header, find_header
from kvagents.series.formats.timeline import Timeline
from kvagents.series.formats.titles import Title, holds_amounts, read_title, usual_spelling
from kvnode.core.path import Path, typed

_FACTORS: Final = {"K": 1e3, "Mil": 1e6, "Bil": 1e9}
"""Grafana's abbreviations for large numbers."""
_SERIAL_NUMBER: Final = re.compile(r"0\d{5,}|\d{12,}|(?=(?:\D*\d){6})\d*[ -]?[A-Z][A-Z\d -]*\d{4}")
"""Digits that no reading has: with a leading zero, very many, or mixed with capitals, as in 1ESY1160123456."""
_REMEMBERED: Final = 8_192
"""Most cells repeat an earlier one, so the meanings of this many are kept."""


def read_csv(lines: Lines, hints: Hints) -> Iterator[Row]:
    """Parse a table. An empty value is a gap in the long form, and is skipped in the wide form."""
    header = find_header(lines(), hints)
    _skip_serial_numbers(header, lines, hints)
    records = header.records(lines())
    first = [record for record in islice(records, 1) if not _take_units(header, record[1])]
    return _Table(header, Habits(header, lines, hints), hints).rows(chain(first, records))


class _Table:
    """Turns the records below a header into rows."""

    def __init__(self, header: Header, habits: Habits, hints: Hints) -> None:
        self._header: Final = header
        self._habits: Final = habits
        self._hints: Final = hints
        self._has_end: Final = bool(set(header.having("end")) - set(header.times))
        self._may_be_iso: Final = len(header.times) == 1 and not hints.time_format

    def rows(self, records: Iterable[tuple[int, list[str]]]) -> Iterator[Row]:
        header = self._header
        hints = self._hints
        path_column = next(iter(header.having("path")), None)
        time_column = header.times[0]
        width = len(header.cells)
        label_columns = self._habits.labels
        unit_columns = _unit_columns(header, self._habits)
        columns = [(at, unit_columns.get(at)) for at in header.columns]
        timelines: dict[object, Timeline] = defaultdict(self._timeline)
        quantity = lru_cache(_REMEMBERED)(self._quantity)
        meaning = lru_cache(_REMEMBERED)(self._meaning)
        for number, cells in records:
            path = "" if path_column is None else cells[path_column].removeprefix("'")
            labels = tuple(cells[at] for at in label_columns if cells[at]) if label_columns else ()
            time = zoned_time(cells[time_column]) if self._may_be_iso and len(cells) == width else None
            is_period = False
            if time is None:
                try:
                    written_time, is_period = self._time_of(cells)
                    time = timelines[path, labels].place(written_time)
                except ValueError as error:
                    hints.reject(error, number)
                    continue
            for at, unit_column in columns:
                if not (cells[at] or path):
                    continue
                try:
                    value, unit = quantity(cells[at], at)
                    if not unit and unit_column is not None:
                        unit = cells[unit_column]
                    name, unit, record = meaning(path, labels, at, unit, is_period)
                except ValueError as error:  # a bad cell spares the others
                    hints.reject(error, number, header.cells[at] if len(columns) > 1 else None)
                else:
                    yield Row(name, time, value, unit, record)

    def _timeline(self) -> Timeline:
        return Timeline(self._hints.zone or self._header.zone, lambda: self._habits.is_backwards)

    def _time_of(self, cells: Sequence[str]) -> tuple[datetime, bool]:
        """Return the time of a record, and whether it starts a period. Raises ValueError."""
        header = self._header
        if len(cells) > len(header.cells) and any(cells[len(header.cells) :]):
            raise ValueError("it has more cells than the header; is a decimal comma not quoted?")
        if self._may_be_iso and (time := iso_datetime(cells[header.times[0]])):
            return time, False
        when, is_period = header.when(cells)
        if not any(map(str.isdecimal, when)):
            raise ValueError(f"{shown(next(filter(None, cells)))} begins a row without a time, such as a total")
        return read_datetime(when, self._hints.time_format, self._habits.order_of(when)), is_period

    def _quantity(self, cell: str, column: int) -> tuple[Any, str | None]:
        """Return the value of a cell, and the unit that it names. Raises ValueError."""
        number, unit = split_unit(cell)
        needs_no_mark = not number or number.isalpha() or number.removeprefix("-").isdecimal()
        value = read_value(number, "." if needs_no_mark else self._habits.decimal)
        if unit in _FACTORS and (unit != "K" or column in self._habits.bare):
            return value * _FACTORS[unit], None
        return value, unit

    def _meaning(
        self, path: str, labels: tuple[str, ...], column: int, unit: str | None, is_period: bool
    ) -> tuple[str, str | None, str | None]:
        """Return the name, unit and record type of a value, given what its record says. Raises ValueError."""
        title = self._header.titles[column]
        unit = unit and unit.removeprefix("'")
        unit = usual_spelling(unit) if unit else title.unit
        is_amount = holds_amounts(title.name, unit, self._has_end or is_period)
        return _name(path, labels, title), unit, AMOUNT if is_amount else None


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


def _unit_columns(header: Header, habits: Habits) -> dict[int, int]:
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
    name = typed(name)
    if not labels:
        return name
    labels = tuple(map(typed, labels))  # the text of a path would escape a decomposed accent
    return f"{path}.{Path(labels)}" if path else str(Path((*labels, *filter(None, [name]))))


def _take_units(header: Header, cells: Sequence[str]) -> bool:
    """If this row has the units of the columns, add them to the header."""
    units = {at: cells[at].strip("[]()") for at in header.columns if cells[at]}
    if not units or any(re.match(r"[-+]?\d", text) for text in (header.when(cells)[0], *units.values())):
        return False
    for at, unit in units.items():
        if unit != "-":
            header.titles[at] = header.titles[at]._replace(unit=unit)
    return True


def read_jsonl(lines: Iterable[str], hints: Hints) -> Iterator[Row]:
    """Parse one object per line, with time, path, value and an optional unit."""
    timelines: dict[str, Timeline] = {}
    for number, line in enumerate(lines, 1):
        if not line.strip():
            continue
        try:
            row = _json_row(line, timelines, hints)
        except ValueError as error:
            hints.reject(error, number)
        else:
            yield row


def _json_row(line: str, timelines: dict[str, Timeline], hints: Hints) -> Row:
    try:
        fields = json.loads(line)
        given = {read_title(key).role: value for key, value in fields.items()}
        when = str(given.get("time") or given["date"])
        value = given["value"]
    except (ValueError, AttributeError, KeyError, RecursionError):
        raise ValueError("expected one JSON object per line, with time, path and value") from None
    path = str(given.get("path") or "")
    if path not in timelines:
        zones = {title.role: title.zone for title in map(read_title, fields)}
        timelines[path] = Timeline(hints.zone or zones.get("time") or zones.get("date"))
    time = None if hints.time_format else zoned_time(when)
    if time is None:
        time = timelines[path].place(read_datetime(when, hints.time_format))
    unit = given.get("unit")
    return Row(path, time, value, str(unit) if unit else None)

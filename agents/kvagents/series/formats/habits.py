"""The conventions of a table, which show only in all of its rows together.

Each is looked up when a cell first depends on it, and the search ends as soon as it can. So most files are read once.
"""

from __future__ import annotations

from collections.abc import Callable, Iterable, Iterator
from contextlib import contextmanager, suppress
from functools import cached_property
from typing import Final

from kvagents.framework import shown
from kvagents.series.formats import BadFile, Hints
from kvagents.series.formats.cells import day_orders, decimal_mark, read_datetime, split_unit
from kvagents.series.formats.header import Header

Lines = Callable[[], Iterable[str]]
"""Reads the file from its beginning."""


class Habits:
    """The conventions of one table. Each property raises BadFile."""

    def __init__(self, header: Header, lines: Lines, hints: Hints) -> None:
        self._header: Final = header
        self._lines: Final = lines
        self._hints: Final = hints

    @cached_property
    def decimal(self) -> str:
        """The decimal mark."""
        header = self._header
        columns = header.columns
        rows = (cells for _, cells in header.records(self._lines()) if not any(cells[len(header.cells) :]))
        values = (split_unit(cells[at])[0] for cells in rows for at in columns)
        with _refusing_the_file():
            return self._hints.decimal or decimal_mark(values, None if header.delimiter == ";" else ".")

    def order_of(self, when: str) -> bool:
        """Return whether the day comes first in this time, should it be written like 01/02/2026."""
        return bool(self._hints.time_format) or day_orders(when) is None or self._is_day_first

    @cached_property
    def _is_day_first(self) -> bool:
        orders: set[bool] = set()
        doubt = None
        for number, when, _ in self._timed_rows():
            if (possible := day_orders(when)) and len(possible) == 1:
                orders.update(possible)
            elif possible and not doubt and when.split()[0][:2] != when.split()[0][3:5]:
                doubt = f"line {number}: cannot read the time {shown(when)}: is the day first, or the month?"
        if len(orders) == 2 or (doubt and not orders):
            reason = doubt if not orders else "some dates begin with the day, and others with the month."
            raise BadFile(f"{reason} Give e.g. --time-format '%d/%m/%Y %H:%M'")
        return next(iter(orders), True)

    @cached_property
    def is_backwards(self) -> bool:
        """True if the last row is older than the first."""
        first = last = ""
        for _, last, _ in self._timed_rows():
            first = first or last
        orders = [(when, self.order_of(when)) for when in (first, last)]
        with suppress(ValueError, TypeError):
            start, end = (read_datetime(when, self._hints.time_format, order) for when, order in orders)
            return end < start
        return False

    @cached_property
    def labels(self) -> list[int]:
        """The columns that tell series apart: those that the user has named, and those that vary."""
        candidates = self._header.having("label")
        steady = {at for at in candidates if self._header.cells[at] not in self._hints.labels}
        rows = self._timed_rows()
        first: list[str] = []
        while steady and (row := next(rows, None)):
            first = first or row[2]
            steady = {at for at in steady if row[2][at] == first[at]}
        return [at for at in candidates if at not in steady]

    @cached_property
    def bare(self) -> set[int]:
        """The columns that have numbers without a unit."""
        columns = set(self._header.columns)
        bare: set[int] = set()
        for _, _, cells in self._timed_rows():
            bare |= {at for at in columns - bare if cells[at].rstrip("-)")[-1:].isdecimal()}
            if bare == columns:
                break
        return bare

    def _timed_rows(self) -> Iterator[tuple[int, str, list[str]]]:
        """Yield the line number, the text of the time and the cells of each row that may have a time."""
        with _refusing_the_file():
            for number, cells in self._header.records(self._lines()):
                when = self._header.when(cells)[0]
                if when[:1].isdecimal() or when[-1:].isdecimal():
                    yield number, when, cells


@contextmanager
def _refusing_the_file() -> Iterator[None]:
    try:
        yield
    except ValueError as error:
        raise BadFile(str(error)) from None

"""Writes CSV that a spreadsheet opens by a double click. Pure.

A spreadsheet takes its separators from its user's locale: where the decimal mark is a comma, cells are separated by
semicolons. It reads UTF-8 only after a byte order mark, and it reads dates in ISO order in every locale.
"""

from __future__ import annotations

import csv
import io
import math
import re
from collections.abc import Iterable, Sequence
from datetime import date, datetime
from decimal import Decimal
from typing import Final

from .csv_text import inert

Cell = str | float | date | None
"""Text, a number, a day, a time on the reader's clock, or nothing."""

DIGITS: Final = 12
"""Enough for any meter, and few enough to hide the errors of binary fractions."""
_MONTH: Final = r"(jan|feb|m[aä]r|mrz|apr|ma[iy]|jun|jul|aug|sep|o[ck]t|nov|de[cz])[a-z]*"
_VALUE: Final = re.compile(
    rf"true|false|wahr|falsch|(?=.*\d)([\d\s.,:/%()'$€£+-]|(?<=\d)[et]|[ap]m|{_MONTH})+", re.IGNORECASE
)
"""Text that a spreadsheet may turn into a number, a date or a truth value, such as 007 or 1/2."""


def spreadsheet(rows: Iterable[Sequence[Cell]], decimal_mark: str = ".") -> bytes:
    """Return rows as a file. The first row holds the titles."""
    text = io.StringIO()
    table = csv.writer(text, delimiter=";" if decimal_mark == "," else ",")
    table.writerows([_written(cell, decimal_mark) for cell in row] for row in rows)
    return text.getvalue().encode("utf-8-sig", errors="replace")


def _written(cell: Cell, decimal_mark: str) -> str:
    if isinstance(cell, str):
        return _text(cell)
    if isinstance(cell, datetime):
        return f"{cell:%Y-%m-%d %H:%M:%S}"
    if isinstance(cell, date):
        return cell.isoformat()
    if cell is None or not math.isfinite(cell):
        return ""
    digits = str(int(cell)) if cell == int(cell) else f"{Decimal(f'{cell:.{DIGITS}g}'):f}"
    return digits.replace(".", decimal_mark)


def _text(text: str) -> str:
    return f"'{text}" if _VALUE.fullmatch(text) else inert(text)

"""CSV as people and spreadsheets save it: with any usual delimiter, and with title lines and blank rows. Pure."""

from __future__ import annotations

import csv
import re
from collections.abc import Iterable, Iterator
from itertools import chain, islice
from typing import Final

DELIMITERS: Final = ",;\t|"
MAX_TITLE_LINES: Final = 50
_AMOUNT: Final = r"[.,]?\d(?:[\d.,'\u2019\s]*\d)?"
_ACCOUNTING: Final = re.compile(rf"\( ?({_AMOUNT}) ?\)|({_AMOUNT}) ?[-\u2212]")
_END: Final = "\0"
"""A line that is appended to the text. It ends up inside a cell if that cell's quote is never closed."""
_END_IN_QUOTES: Final = f"\n{_END}"


def header_candidates(lines: Iterable[str], most_lines: int = MAX_TITLE_LINES) -> Iterator[tuple[int, str, list[str]]]:
    """Yield each way to read one of the first lines as the header: its number from 1, a delimiter, and the cells.

    For each line, the delimiter that it contains most often comes first.
    """
    for number, line in enumerate(islice(lines, most_lines), 1):
        for delimiter in sorted(DELIMITERS, key=line.count, reverse=True):
            try:
                cells = next(csv.reader([line], delimiter=delimiter, skipinitialspace=True), [])
            except csv.Error as error:
                raise ValueError(f"line {number}: {error}") from None
            yield number, delimiter, [cell.strip() for cell in cells]


def rows(
    lines: Iterable[str], delimiter: str, after: int = 0, *, strip: bool = True
) -> Iterator[tuple[int, list[str]]]:
    """Yield the first line number and the cells of each row below line `after`, except blank rows. Raises ValueError.

    With `strip`, cells lose their outer spaces, unless a leading apostrophe marks them as literal text.
    """
    reader = csv.reader(chain(islice(lines, after, None), ("\n", _END)), delimiter=delimiter, skipinitialspace=strip)
    line = after + 1
    try:
        for raw in reader:
            if raw and raw[-1].endswith(_END_IN_QUOTES):
                raise ValueError(f"line {line}: a quote is never closed")
            cells = raw
            if strip and [*map(str.strip, raw)] != raw:
                cells = [cell if cell.startswith("'") else cell.strip() for cell in raw]
            if any(cells) and cells != [_END]:
                yield line, cells
            line = after + reader.line_num + 1
    except csv.Error as error:
        raise ValueError(f"line {line}: {error}") from None


def with_leading_minus(cell: str) -> str:
    """Rewrite a negative number of accountants and meters, ``(3.5)`` or ``3.5-``. Any other cell stays as it is."""
    negative = _ACCOUNTING.fullmatch(cell) if cell.endswith((")", "-", "\u2212")) else None
    return f"-{negative[1] or negative[2]}" if negative else cell


def inert(text: str) -> str:
    """Put an apostrophe before text that a spreadsheet would take for a formula, or would change."""
    return f"'{text}" if text.startswith(tuple("=+-@'\t\r ")) else text

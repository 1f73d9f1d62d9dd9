"""CSV with a path and a value in each row, as spreadsheets save it."""

from __future__ import annotations

import csv
import io
import re
from collections.abc import Callable, Iterable
from contextlib import suppress
from dataclasses import replace
from functools import lru_cache
from typing import Any, Final, NamedTuple

from kvnode.core.path import Path
from kvnode.data.importing.result import Imported
from kvnode.data.text import csv_text
from kvnode.data.text.scalars import plain_scalar
from kvnode.data.text.value_text import parse_json

_HEADLESS_DELIMITERS: Final = "\t;,|"
"""In order of preference: in ``a.b;1,5``, the comma is a decimal mark."""
_PATH_HEADINGS: Final = ("path", "key", "topic")
_OCTET: Final = r"(?:25[0-5]|2[0-4]\d|1?\d?\d)"
_IPV4: Final = re.compile(rf"(?<![^./])(?<!:\.){_OCTET}(?:\.{_OCTET}){{3}}(?![^./])")
_FORMULA_GUARD: Final = re.compile(r"^'(?='*[-=+@])")
_CELL_ERROR: Final = re.compile(r"#(N/A|NV|[A-Z/0]+[!?])")
_SPACERS: Final = "'\u2019\u00a0\u202f"
_NUMBERS: Final = {
    mark: re.compile(rf"[-+]?(0|[1-9]\d*|[1-9]\d?\d?([{group}{_SPACERS}]\d{{3}})+)([{mark}]\d+)?([eE][-+]?\d+)?")
    for mark, group in ((".", ","), (",", "."))
}
"""Number patterns by decimal mark. Digits with a leading zero are text, such as a postcode."""


class _Row(NamedTuple):
    line: int
    path: str
    value: str


class _Layout(NamedTuple):
    delimiter: str
    first_line: int = 0
    path: int = 0
    value: int = 1
    width: int = 2
    others: tuple[str, ...] = ()


def read_csv(data: bytes, into: Imported) -> None:
    """Read a table. Columns other than the path and the value are ignored."""
    text = into.decode(data)
    csv.field_size_limit(max(csv.field_size_limit(), len(text)))
    lines = io.StringIO(text).readlines()
    layout = _layout(lines)
    if layout.others:
        into.notes.append(f"values are taken as they stand; these columns are ignored: {', '.join(layout.others)}")
    with into.records() as skip:
        rows = _rows(lines, layout, skip)
        given = into.options.separator or ""
        if given in (*csv_text.DELIMITERS, r"\t") and not any(given in row.path for row in rows):
            into.notes.append(
                f"--separator {given!r} is ignored: it splits paths, and the columns are found without it"
            )
            into.options = replace(into.options, separator=None)
        separator = into.options.separator or _separator(rows)
        decimal = ""
        if not into.options.text:
            signed = _with_leading_minus(rows)
            decimal = into.options.decimal or _decimal_mark(signed, layout.delimiter)
            rows = [_choose_sign(row, other, decimal, into) for row, other in zip(rows, signed, strict=True)]
        for row in rows:
            with into.entry(f"line {row.line} ({row.path})"):
                if not row.path or not row.value:
                    raise ValueError(f"the {'value' if row.path else 'path'} is empty")
                if decimal and _CELL_ERROR.fullmatch(row.value):
                    raise ValueError(f"the cell holds the spreadsheet error {row.value}")
                into.add(_elements(row.path, separator, into), _value(row.value, decimal) if decimal else row.value)


def _layout(lines: list[str]) -> _Layout:
    """Find the header below any title. Without a header there must be exactly two columns."""
    pairs = []
    for number, delimiter, titles in csv_text.header_candidates(lines):
        cells = [title.lower() for title in titles]
        path = next((cells.index(name) for name in _PATH_HEADINGS if name in cells), None)
        if path is not None and "value" in cells:
            value = cells.index("value")
            others = tuple(title for at, title in enumerate(titles) if title and at not in (path, value))
            return _Layout(delimiter, number, path, value, len(cells), others)
        if len(cells) == 2 and all(cells):
            pairs.append((number, _HEADLESS_DELIMITERS.index(delimiter), cells[0]))
    if pairs:
        _, choice, first = min(pairs)
        if re.search("[./:]", first):  # a path, not an unknown heading
            return _Layout(_HEADLESS_DELIMITERS[choice])
    raise ValueError("found no header with the columns path and value; add the line path,value")


def _rows(lines: list[str], layout: _Layout, skip: Callable[[str, str], None]) -> list[_Row]:
    rows = []
    for line, raw in csv_text.rows(lines, layout.delimiter, layout.first_line):
        cells = [_FORMULA_GUARD.sub("", one.strip()) for one in raw] + [""] * layout.width
        path, value = cells[layout.path], cells[layout.value]
        if cells[0].startswith("# ") or (path.lower() in _PATH_HEADINGS and value.lower() == "value"):
            continue
        if any(cells[layout.width :]):
            skip(f"line {line}", f"too many columns; quote values that contain {layout.delimiter!r}")
            continue
        rows.append(_Row(line, path, value))
    return rows


def _separator(rows: list[_Row]) -> str:
    slashed = next((row for row in rows if "/" in row.path), None)
    dotted = next((row for row in rows if "." in _IPV4.sub("", row.path).partition("/")[0]), None)
    if slashed and dotted:
        where = f"dots (line {dotted.line}) and slashes (line {slashed.line})"
        raise ValueError(f"paths have both {where}; choose with --separator . or --separator /")
    return "/" if slashed else "."


def _elements(path: str, separator: str, into: Imported) -> Iterable[str | int]:
    if separator != ".":
        return into.split(path, separator)
    into.has_split |= "." in path
    return Path.parse(path if into.options.separator else _IPV4.sub(lambda ip: ip[0].replace(".", ":."), path))


@lru_cache(16_384)  # each cell is tried with both marks before it is read
def _number(cell: str, mark: str) -> Any:
    cell = cell.replace("\u2212", "-")
    if not _NUMBERS[mark].fullmatch(cell) or _IPV4.fullmatch(cell) or re.fullmatch(r"\+\d{7,}", cell):
        return None
    with suppress(ValueError):
        return plain_scalar(re.sub(rf"[^-+\deE{mark}]", "", cell).replace(",", "."))
    return None


def _with_leading_minus(rows: list[_Row]) -> list[_Row]:
    """Rewrite ``(3.5)`` and ``3.5-``, unless most of the other values are not numbers."""
    signed = [row._replace(value=csv_text.with_leading_minus(row.value)) for row in rows]
    if signed == rows:
        return rows
    others = [row.value for row, rewritten in zip(rows, signed, strict=True) if row == rewritten]
    numbers = [cell for cell in others if any(_number(cell, mark) is not None for mark in _NUMBERS)]
    return signed if numbers and 2 * len(numbers) >= len(others) else rows


def _choose_sign(row: _Row, signed: _Row, decimal: str, into: Imported) -> _Row:
    """Return the `signed` form of a row if that is a number, and note what has become of its value."""
    if csv_text.with_leading_minus(row.value) == row.value:
        return row
    if _number(signed.value, decimal) is None:
        into.notes.append(f"line {row.line}: {row.value} stays text; a negative number needs a leading minus")
        return row
    into.notes.append(f"line {row.line}: {row.value} is read as {signed.value}")
    return signed


def _decimal_mark(rows: list[_Row], delimiter: str) -> str:
    """Let numbers such as 21,5 decide what 1,234 means."""
    evidence: dict[str, _Row] = {}
    unclear = None
    for row in rows:
        point, comma = _number(row.value, "."), _number(row.value, ",")
        if (point is None) != (comma is None):
            evidence.setdefault("," if point is None else ".", row)
        elif point != comma and (delimiter != "," or "," in row.value):
            unclear = unclear or row
    if len(evidence) == 1:
        return next(iter(evidence))
    if doubt := evidence.get(",", unclear):
        raise ValueError(f"line {doubt.line}: {doubt.value} is ambiguous; choose with --decimal . or --decimal ,")
    return "."


def _value(cell: str, decimal: str) -> Any:
    if (number := _number(cell, decimal)) is not None:
        return number
    with suppress(ValueError):
        return parse_json(cell.lower() if cell.lower() in ("true", "false") else cell)
    return cell

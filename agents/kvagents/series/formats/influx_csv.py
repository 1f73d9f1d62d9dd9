"""The CSV of InfluxDB 2, with or without annotations: tables that each have a header, and perhaps other tags."""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Mapping
from typing import Final

from kvagents.series.formats import Hints, Row
from kvagents.series.formats.cells import read_time, read_value
from kvagents.series.formats.line_protocol import series_name
from kvnode.data.text import csv_text

_OWN: Final = ("", "result", "table", "_start", "_stop", "_time", "_value", "_field", "_measurement")


def is_header(line: str) -> bool:
    """Return whether this line is the header of such a table."""
    return "_time" in (cells := line.replace('"', "").replace(";", ",").split(",")) and bool(
        {"table", "_value", "_measurement"} & set(cells)
    )


def read(lines: Iterable[str], hints: Hints, delimiter: str) -> Iterator[Row]:
    """Parse the tables. Series are named as in the line protocol."""
    header: list[str] = []
    types: list[str] = []
    for line, cells in csv_text.rows(lines, delimiter, strip=False):
        if cells[0].startswith("#"):
            types = cells if cells[0] == "#datatype" else types
        elif "_time" in cells:
            header = cells
        else:
            try:
                if any(cells[len(header) :]) or len(cells) <= header.index("_time"):
                    raise ValueError("its cells do not match the header")
                row, kinds = dict(zip(header, cells, strict=False)), dict(zip(header, types, strict=False))
                yield from list(_points(row, kinds, hints))
            except ValueError as error:
                hints.reject(error, line)


def _points(row: Mapping[str, str], types: Mapping[str, str], hints: Hints) -> Iterator[Row]:
    others = {key: text for key, text in row.items() if key not in _OWN and text}
    if "_value" in row:
        fields = {"_value": row.get("_field") or "value"}
    else:  # pivoted: a column for each field
        fields = {key: key for key in others if (types[key] != "string" if key in types else _is_field(others[key]))}
    tags = {key: text for key, text in sorted(others.items()) if key not in fields}
    time = read_time(row["_time"], hints.time_format)
    for key, field in fields.items():
        value = row[key] if types.get(key) == "string" else read_value(row[key], hints.decimal or ".")
        yield Row(series_name(row.get("_measurement", ""), tags, field), time, value)


def _is_field(text: str) -> bool:
    try:
        return not isinstance(read_value(text), str)
    except ValueError:
        return False

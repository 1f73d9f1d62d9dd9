"""Reads a file of any supported format, recognized by its content."""

from __future__ import annotations

import gzip
import io
import re
import zlib
from collections.abc import Callable, Iterator
from functools import partial
from itertools import chain, islice
from pathlib import Path as FilePath
from typing import Final

from kvagents.series.formats import Hints, Row, hass, influx_csv, line_protocol, table
from kvnode.data.text.encodings import START_BYTES, NotText, decode_export, encoding_of

LONGEST_LINE: Final = 100_000
_BLOCK_LINES: Final = 100
_RAW: Final = "surrogateescape"


def read_file(file: FilePath, hints: Hints, wanted: Callable[[str], object] = lambda _: True) -> Iterator[Row]:
    """Yield the rows whose names are wanted. Text files may be gzipped. Raises ValueError."""
    try:
        with file.open("rb") as raw:
            start = raw.read(16)
        if start == b"SQLite format 3\0":
            yield from hass.read(file, wanted)
        elif start.startswith((b"PK\x03\x04", b"\xd0\xcf\x11\xe0")):
            raise ValueError("this is a spreadsheet or an archive; save it as CSV")
        else:
            for row in _read_text(file, start.startswith(b"\x1f\x8b"), hints):
                if wanted(row.name):
                    yield row
    except (OSError, EOFError, zlib.error) as error:
        raise ValueError(getattr(error, "strerror", None) or str(error)) from None


def _read_text(file: FilePath, is_compressed: bool, hints: Hints) -> Iterator[Row]:
    def binary() -> io.BufferedReader | gzip.GzipFile:
        return gzip.GzipFile(file) if is_compressed else file.open("rb")

    with binary() as raw:
        encoding = encoding_of(raw.read(START_BYTES))

    def blocks() -> Iterator[io.StringIO]:
        """Decode a few lines at a time, since a history may be larger than the memory."""
        with io.TextIOWrapper(binary(), encoding, _RAW, newline="") as text:
            undecoded = iter(partial(text.readline, LONGEST_LINE + 1), "")
            try:
                while block := list(islice(undecoded, _BLOCK_LINES)):
                    if max(map(len, block)) > LONGEST_LINE:
                        raise ValueError(f"a line is longer than {LONGEST_LINE} characters")
                    yield io.StringIO(decode_export("".join(block).encode(errors=_RAW)).text, newline="")
            except UnicodeDecodeError as error:
                raise NotText(f"not {error.encoding.upper()} text; save it as UTF-8") from None

    def lines() -> Iterator[str]:
        return chain.from_iterable(blocks())

    first = next((line for line in map(str.strip, lines()) if line and not line.startswith(("#", '"#', "CREATE "))), "")
    if re.match(r'\{|\[\s*([{"]|$)', first):
        return table.read_jsonl(lines(), hints)
    if influx_csv.is_header(first):
        return influx_csv.read(lines(), hints, max(",;", key=first.count))
    return line_protocol.read(lines(), hints) if line_protocol.LINE.fullmatch(first) else table.read_csv(lines, hints)

"""Turns people's bytes into text: :func:`decode_text` for files that they edit, :func:`decode_export` for exports.

Neither guesses from statistics, which misreads short texts such as passwords. Pure.
"""

from __future__ import annotations

import json
from typing import Final, NamedTuple

START_BYTES: Final = 4
"""The bytes that :func:`encoding_of` looks at."""
WINDOWS_1252: Final = "cp1252"


class NotText(ValueError):
    """Bytes that cannot be decoded. The message has the line and the cure, and none of the content."""

    def __init__(self, problem: str, line: int = 0) -> None:
        super().__init__(f"line {line}: {problem}" if line else problem)
        self.problem = problem
        self.line = line


class Export(NamedTuple):
    """The text of an export, and the encoding in which it was read."""

    text: str
    encoding: str


def encoding_of(start: bytes) -> str:
    """Name the form of Unicode that a file's first bytes indicate: UTF-8, UTF-16 or UTF-32, with or without a mark."""
    return json.detect_encoding(start)


def decode_text(data: bytes) -> str:
    """Decode a file that people edit: UTF-8, unless a byte-order mark says otherwise. Raises NotText."""
    encoding = encoding_of(data)
    is_unmarked = encoding.endswith(("-le", "-be"))  # inferred from zero bytes, which a typed value may contain
    try:
        return data.decode("utf-8" if is_unmarked else encoding)
    except UnicodeDecodeError as error:
        line = error.object[: error.start].decode(error.encoding, "replace").count("\n") + 1
        raise NotText(f"not {error.encoding.upper()} text; save it as UTF-8", line) from None


def decode_export(data: bytes) -> Export:
    """Decode a file from a spreadsheet or another program: Unicode, or else Windows-1252. Raises NotText."""
    from bs4 import UnicodeDammit

    unicode = encoding_of(data)
    if len(data) <= START_BYTES and not data.decode(
        unicode, "replace"
    ):  # the library logs a warning about an empty text
        return Export("", unicode)
    # Latin-1 accepts any bytes, and so keeps the library from asking whichever guesser is installed.
    decoded = UnicodeDammit(data, user_encodings=[unicode, WINDOWS_1252, "latin-1"])
    text, encoding = str(decoded.unicode_markup), str(decoded.original_encoding)
    if encoding == "latin-1" or (encoding == WINDOWS_1252 and "\0" in text):
        raise NotText("not UTF-8, UTF-16 or Windows-1252 text; save it as UTF-8")
    return Export(text, encoding)

"""Detects the encoding of a user's text file: UTF-8, unless a byte-order mark indicates otherwise. Pure."""

from __future__ import annotations

import codecs
from typing import Final

LONGEST_MARK: Final = 4
_MARKS: Final = (
    (codecs.BOM_UTF32_LE, "utf-32"),  # begins like the mark of UTF-16
    (codecs.BOM_UTF32_BE, "utf-32"),
    (codecs.BOM_UTF16_LE, "utf-16"),
    (codecs.BOM_UTF16_BE, "utf-16"),
)


def encoding_of(start: bytes) -> str:
    """Detect a text's encoding from its first :data:`LONGEST_MARK` bytes. Decoding with it strips the mark."""
    for mark, name in _MARKS:
        if start.startswith(mark) and len(start) > len(mark):
            return name
    return "utf-8-sig"


def decode_export(data: bytes) -> str:
    """Decode a file from a spreadsheet or a Windows program. Invalid UTF-8 is read as Windows-1252."""
    encoding = encoding_of(data)
    try:
        return data.decode(encoding)
    except UnicodeDecodeError:
        return data.decode("cp1252" if encoding == "utf-8-sig" else encoding, "replace")

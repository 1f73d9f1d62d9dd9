"""Formats the cells of tables, and sanitizes untrusted text so that control characters never reach a terminal."""

from __future__ import annotations

import json
import re
from typing import Final

_CONTROL: Final = re.compile("[\x00-\x08\x0b-\x1f\x7f-\x9f\u200e\u200f\u2028-\u202e\u2066-\u2069]")
ANY_CONTROL: Final = re.compile("[\x00-\x1f\x7f-\x9f\u200e\u200f\u2028-\u202e\u2066-\u2069]")


def _escape(match: re.Match[str]) -> str:
    code = ord(match[0])
    return f"\\x{code:02x}" if code < 0x100 else f"\\u{code:04x}"


def printable(text: str, *, multiline: bool = False) -> str:
    """Make `text` safe for a terminal. Line breaks and tabs are kept only with `multiline`."""
    if text.isprintable():
        return text
    return (_CONTROL if multiline else ANY_CONTROL).sub(_escape, text)


def cell_text(value: object) -> str:
    """Format a cell: a dash for None, and JSON for a boolean, a map or a list."""
    if value is None:
        return "-"
    if isinstance(value, (dict, list)):
        return json.dumps(value, ensure_ascii=False, default=str)
    return str(value).lower() if isinstance(value, bool) else str(value)

"""Sanitizes text from outside, so that control characters never reach a terminal, a log or a picture. Pure."""

from __future__ import annotations

import re
from typing import Final

_CONTROL: Final = re.compile("[\x00-\x08\x0b-\x1f\x7f-\x9f\u200e\u200f\u2028-\u202e\u2066-\u2069]")
ANY_CONTROL: Final = re.compile("[\x00-\x1f\x7f-\x9f\u200e\u200f\u2028-\u202e\u2066-\u2069]")


def _escape(match: re.Match[str]) -> str:
    code = ord(match[0])
    return f"\\x{code:02x}" if code < 0x100 else f"\\u{code:04x}"


def printable(text: str, *, multiline: bool = False, replacement: str | None = None) -> str:
    """Escape control characters. Line breaks and tabs are kept only with `multiline`.

    With `replacement`, that takes the place of each character that is not printable, also of a line break.
    """
    if text.isprintable():
        return text
    if replacement is not None:
        return "".join(char if char.isprintable() else replacement for char in text)
    return (_CONTROL if multiline else ANY_CONTROL).sub(_escape, text)

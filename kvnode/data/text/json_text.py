"""Parses JSON strictly by RFC 8259, and rejects input that would lose information.

Python's own decoder lets the last of several equal keys win, accepts NaN and Infinity, and turns numbers too large for
a float into infinity.
"""

from __future__ import annotations

import json
from collections.abc import Iterator
from typing import Any, Final, NoReturn

from .scalars import finite, integer

_BLANK: Final = " \t\r\n"


class RepeatedKey(ValueError):
    """A duplicate key in an object. The message is one line."""


def _no_constant(name: str) -> NoReturn:
    raise json.JSONDecodeError(f"{name} is not a JSON number", name, 0)


def _object(pairs: list[tuple[str, Any]]) -> dict[str, Any]:
    out = dict(pairs)
    if len(out) != len(pairs):
        seen: set[str] = set()
        for key, _ in pairs:
            if key in seen:
                raise RepeatedKey(f"the key {json.dumps(key, ensure_ascii=False)} appears twice")
            seen.add(key)
    return out


def problem_of(error: json.JSONDecodeError, at: int) -> str:
    """Describe the error in a phrase that can follow a colon. `at` is the 1-based character position."""
    if " is not a JSON number" in error.msg:
        return error.msg
    reason = error.msg.removesuffix(" at")
    return f"{reason[:1].lower()}{reason[1:]} at character {at}"


_DECODER: Final = json.JSONDecoder(
    parse_constant=_no_constant, parse_float=finite, parse_int=integer, object_pairs_hook=_object
)


def load_one(text: str) -> Any:
    """Parse exactly one value. Raises json.JSONDecodeError, RepeatedKey, ScalarError, RecursionError."""
    return _DECODER.decode(text)


def load_all(text: str) -> Iterator[Any]:
    """Parse consecutive values, with or without line breaks. Raises the same errors as :func:`load_one`."""
    at = 0
    while at < len(text):
        if text[at] in _BLANK:
            at += 1
            continue
        value, at = _DECODER.raw_decode(text, at)
        yield value

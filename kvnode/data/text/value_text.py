"""Parses values that users type, and converts values to JSON-like data or to a table's cells.

A value is JSON if it parses as JSON; otherwise it is a plain scalar of YAML 1.2, core schema (YAML 1.2.2, section
10.3.2): null, a boolean, an integer, a float, or - everything else - text. So ``on``, ``12:30`` and ``2026-01-01``,
which YAML 1.1 reads as other types, are text, and so are ``1_000`` and ``0042``.
docs/reference/values.md has the table of results.

Types that JSON lacks are tagged as in :mod:`kvnode.codec.values`: ``{"$bytes": "aGk="}``, ``{"$time": ...}`` and so on.
Collections and quoted text are JSON only: input that starts with ``{``, ``[`` or ``"`` and is not JSON is an error,
never silently text, because it is nearly always JSON mangled by the shell or a typo.
"""

from __future__ import annotations

import base64
import json
from typing import Any, Final

from kvnode.codec.values import MAX_DEPTH, ValueCodecError, ValueTypeError, from_json, pack, to_json
from kvnode.data.text.json_text import RepeatedKey, load_one, problem_of
from kvnode.data.text.scalars import ScalarError, plain_scalar

_BLANK: Final = " \t\r\n"
_USE_STRING: Final = "use --string to take it as text"


class ValueTextError(ValueError):
    """A text that cannot be read as a value. The message is one line and says what to do."""


def parse_value(text: str) -> Any:
    """Parse `text` as JSON, or else as a YAML 1.2 plain scalar. Raises :class:`ValueTextError`."""
    _check_storable(text)
    stripped = text.strip(_BLANK)
    try:
        value = load_one(stripped)
    except json.JSONDecodeError as exc:
        if stripped[:1] in ("{", "[", '"'):
            raise ValueTextError(
                f"the value looks like JSON but is not valid: {problem_of(exc, exc.pos + 1)}; {_USE_STRING}"
            ) from None
        return _plain(stripped)
    except ScalarError as exc:
        raise ValueTextError(f"{exc}; {_USE_STRING}") from None
    except RepeatedKey as exc:
        raise ValueTextError(str(exc)) from None
    except RecursionError:
        raise ValueTextError(f"the value nests deeper than {MAX_DEPTH} levels") from None
    return _untag(value)


def parse_json(text: str) -> Any:
    """Parse a JSON text, such as the body of a request. Raises :class:`ValueTextError`."""
    _check_storable(text)
    try:
        value = load_one(text.strip(_BLANK))
    except json.JSONDecodeError as exc:
        raise ValueTextError(f"this is not valid JSON: {problem_of(exc, exc.pos + 1)}") from None
    except (ScalarError, RepeatedKey) as exc:
        raise ValueTextError(str(exc)) from None
    except RecursionError:
        raise ValueTextError(f"the value nests deeper than {MAX_DEPTH} levels") from None
    return _untag(value)


def parse_text(text: str) -> str:
    """Return `text` unchanged (``--string``). Raises :class:`ValueTextError` if it is not valid Unicode."""
    _check_storable(text)
    return text


def to_data(value: Any) -> Any:
    """Convert a value to JSON-like data. Values only other software can read become ``{"$msgpack": BASE64}``."""
    try:
        return to_json(value)
    except ValueTypeError:
        data = getattr(value, "data", None)
        if not isinstance(data, bytes):
            raise
        return {"$msgpack": base64.b64encode(data).decode()}


def _plain(text: str) -> Any:
    if "\n" in text or "\r" in text:
        raise ValueTextError(f"the value has several lines and is not JSON; {_USE_STRING}")
    try:
        return plain_scalar(text)
    except ScalarError as exc:
        raise ValueTextError(f"{exc}; {_USE_STRING}") from None


def _untag(value: Any) -> Any:
    try:
        found = from_json(value)
    except ValueCodecError as exc:
        raise ValueTextError(f"{exc}; {_USE_STRING}") from None
    _check_storable(found)
    return found


def _check_storable(value: Any) -> None:
    """Check size, depth and Unicode validity (undecodable bytes in arguments, lone surrogates in JSON)."""
    try:
        pack(value)
    except ValueCodecError as exc:
        raise ValueTextError(str(exc)) from None


def cell_text(value: object) -> str:
    """Format a cell: a dash for None, and JSON for a boolean, a map or a list."""
    if value is None:
        return "-"
    if isinstance(value, (dict, list)):
        return json.dumps(value, ensure_ascii=False, default=str)
    return str(value).lower() if isinstance(value, bool) else str(value)

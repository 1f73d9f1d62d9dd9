"""Converts between payloads and values."""

from __future__ import annotations

import base64
import json
import math
from datetime import UTC, datetime
from typing import Any, Final

from kvnode.client import ABSENT
from kvnode.core.path import Path
from kvnode.data.text.convert import FORMS
from kvnode.data.text.scalars import plain_scalar, unpadded

_TRUE: Final = frozenset(("true", "on", "1", "yes", "open", "online"))
_FALSE: Final = frozenset(("false", "off", "0", "no", "closed", "offline"))


def exact_value(payload: bytes) -> str | bytes:
    """Convert a payload losslessly: to text, or to bytes if it is not valid UTF-8."""
    try:
        return payload.decode()
    except UnicodeDecodeError:
        return payload


def payload_of(value: Any) -> bytes:
    """Encode a value: text and bytes verbatim, times as RFC 3339, a deletion as empty, anything else as JSON."""
    if isinstance(value, str):
        return value.encode()
    if isinstance(value, bytes):
        return value
    if type(value) is float and math.isfinite(value):  # the most common value, as JSON has it
        return repr(value).encode()
    if value is ABSENT:
        return b""
    if isinstance(value, (datetime, Path)):
        return _plain(value).encode()
    return json.dumps(value, ensure_ascii=False, separators=(",", ":"), default=_plain).encode()


def _plain(value: Any) -> str:
    if isinstance(value, datetime):
        return value.astimezone(UTC).isoformat().replace("+00:00", "Z")
    return base64.b64encode(value).decode() if isinstance(value, bytes) else str(value)


def typed_value(payload: bytes, type_: str | None) -> Any:
    """Parse a payload as the given type, or as ``kv set`` would if it has no type. Raises ValueError."""
    try:
        text = payload.decode()
    except UnicodeDecodeError:
        return payload
    if type_ in ("text", "choice"):
        return text
    word = text.strip()
    if type_ == "boolean":
        return _truth(word)
    if type_ == "time":
        return _time(word)
    if word[:1] in ("{", "["):
        return next(FORMS["json"].read(payload))
    value = plain_scalar(word)
    if type_ != "number":
        return value
    number = unpadded(value)
    if isinstance(number, bool) or not isinstance(number, (int, float)):
        raise ValueError(f"{word[:40]!r} is not a number")
    return number


def type_of(value: Any) -> str | None:
    """Return the type that a value's successor is expected to have, or None for any type."""
    if isinstance(value, bool):
        return "boolean"
    if isinstance(value, (int, float)):
        return "number"
    if isinstance(value, datetime):
        return "time"
    return "text" if isinstance(value, str) else None


def _truth(word: str) -> bool:
    lower = word.lower()
    if lower in _TRUE or lower in _FALSE:
        return lower in _TRUE
    raise ValueError(f"{word[:40]!r} is neither true nor false")


def _time(word: str) -> datetime:
    when = datetime.fromisoformat(word)
    if when.tzinfo is None:
        raise ValueError(f"the time {word!r} lacks a time zone")
    return when

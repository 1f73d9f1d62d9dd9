"""Reads the durations in a document, such as ``2 h``, as the numbers that its JSON Schema asks for. Pure.

``"x-duration": "s"`` marks a number of seconds, and ``"ms"`` one of milliseconds.
"""

from __future__ import annotations

from typing import Any, Final

from kvnode.data.checking.conforms import Schema, conforms
from kvnode.data.text.times import DurationError, parse_duration

DURATION: Final = "x-duration"
_PER_SECOND: Final = {"s": 1, "ms": 1000}


def has_durations(schema: Schema) -> bool:
    """Return True if the schema marks a duration at any depth."""
    if "items" in schema and isinstance(schema["items"], dict):
        return has_durations(schema["items"])
    parts = (part for part in schema.get("properties", {}).values() if isinstance(part, dict))
    return DURATION in schema or any(map(has_durations, parts))


def read_durations(value: Any, schema: Schema) -> Any:
    """Return `value` with numbers for its durations. An invalid one stays as written, for the message about it."""
    if isinstance(value, str) and DURATION in schema:
        return _number(value, schema)
    if isinstance(value, list) and "items" in schema:
        return [read_durations(item, schema["items"]) for item in value]
    if isinstance(value, dict) and "properties" in schema:
        return {key: read_durations(item, schema["properties"].get(key, {})) for key, item in value.items()}
    return value


def duration_hint(value: Any, schema: Schema) -> str:
    """Return advice to append to a message if `value` is a misspelt duration, or else an empty text."""
    if isinstance(value, str) and DURATION in schema:
        try:
            parse_duration(value)
        except DurationError:
            return "; write a number, or a duration such as 500ms, 5min or 2h"
    return ""


def _number(text: str, schema: Schema) -> float | str:
    try:
        amount = parse_duration(text)
    except DurationError:
        return text
    has_unit = ":" in text or text.strip()[-1].isalpha()
    if has_unit:
        amount = round(amount * _PER_SECOND[schema[DURATION]], 9)
    number = int(amount) if amount.is_integer() else amount
    return number if conforms(number, schema) else text

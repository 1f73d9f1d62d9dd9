"""Extracts values from messages. Pure."""

from __future__ import annotations

import json
import math
from collections.abc import Mapping, Sequence
from functools import lru_cache
from typing import Any, Final

from kvagents.framework import Failed, shown
from kvagents.mqtt.tree.payloads import payload_of, typed_value
from kvnode.data.text.scalars import unpadded

NOTHING: Final = object()
"""Marks a message that does not contain the value."""
_AWAY: Final = frozenset({"offline", "false", "off", "0", "lost", "disconnected"})


def message_of(value: Any) -> Any:
    """Return the payload of an entry or event below ``mqtt``."""
    return value["payload"] if isinstance(value, Mapping) and "payload" in value else value


@lru_cache(maxsize=1)
def parsed(payload: str | bytes) -> Any:
    """Parse JSON, once for all the values in a message. Do not change the result. Raises ValueError or TypeError."""
    return json.loads(payload)


def value_in(payload: Any, field: Sequence[str | int], type_: str | None) -> Any:
    """Extract a value from a message, or :data:`NOTHING` if the field is missing. Raises :class:`Failed`."""
    if field:
        try:
            payload = parsed(payload)
        except (ValueError, TypeError, RecursionError):
            raise Failed("bad_message", f"the message is not JSON: {shown(payload)}") from None
        for name in field:
            payload = _below(payload, name)
            if payload is NOTHING or payload is None:
                return NOTHING
    if _needs_no_conversion(payload, type_):
        return payload
    try:
        value = typed_value(payload_of(payload), type_)
    except ValueError as error:
        raise Failed("bad_message", f"the message has an invalid value: {error}") from None
    return unpadded(value) if type_ is None else value  # a device that counts from 08 to 10 keeps its type


def _needs_no_conversion(value: Any, type_: str | None) -> bool:
    if type_ == "number":
        return type(value) is int or (type(value) is float and math.isfinite(value))
    if type_ == "boolean":
        return type(value) is bool
    return type_ is None and not isinstance(value, str)


def _below(value: Any, name: str | int) -> Any:
    if isinstance(value, dict):
        return value.get(str(name), NOTHING)
    if isinstance(value, list) and str(name).isdigit() and int(name) < len(value):
        return value[int(name)]
    return NOTHING


def is_available(payload: Any) -> bool:
    """Return True if an availability message (a word, or a map with a ``state``) means online."""
    text = payload_of(payload).decode(errors="replace").strip()
    if text.startswith("{"):
        try:
            text = str(json.loads(text).get("state", ""))
        except (ValueError, RecursionError):
            text = ""
    return text.lower() not in _AWAY


def command_payload(value: Any, field: str | None) -> str | bytes:
    """Encode a command as a payload."""
    if field is not None:
        return payload_of({field: value}).decode()
    return value if isinstance(value, (str, bytes)) else payload_of(value).decode()

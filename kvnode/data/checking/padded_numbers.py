"""Reads a text such as ``0042`` as a number wherever a document's JSON Schema takes one. Pure.

``"x-keeps-zeros": true`` marks a place that takes both text and numbers, and where such a text is meant as written.
"""

from __future__ import annotations

from typing import Any, Final

from kvnode.data.checking.conforms import Schema
from kvnode.data.text.scalars import is_zero_padded, unpadded

KEEPS_ZEROS: Final = "x-keeps-zeros"


def read_padded_numbers(value: Any, schema: Schema) -> Any:
    """Return `value` with numbers in place of the zero-padded texts that stand where its schema takes a number."""
    if schema.get(KEEPS_ZEROS):
        return value
    for alternative in schema.get("oneOf", ()):
        value = read_padded_numbers(value, alternative)
    if is_zero_padded(value) and _takes_number(schema):
        return unpadded(value)
    if isinstance(value, list) and isinstance(schema.get("items"), dict):
        return [read_padded_numbers(item, schema["items"]) for item in value]
    if isinstance(value, dict) and not schema.keys().isdisjoint(("properties", "additionalProperties")):
        return {key: read_padded_numbers(item, _schema_of(key, schema)) for key, item in value.items()}
    return value


def _takes_number(schema: Schema) -> bool:
    given = schema.get("type", [])
    types = [given] if isinstance(given, str) else given
    if "integer" in types or "number" in types:
        return True
    return any(type(choice) is int for choice in schema.get("enum", ()))


def _schema_of(key: Any, parent: Schema) -> Schema:
    schema = parent.get("properties", {}).get(key, parent.get("additionalProperties"))
    return schema if isinstance(schema, dict) else {}

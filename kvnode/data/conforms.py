"""A fast check of whether a value conforms to a JSON Schema.

The real validator, :mod:`jsonschema`, takes longer to import than a node takes to read its configuration, and is needed
only to explain errors. It is therefore used only when this check does not pass.
"""

from __future__ import annotations

import math
import re
from collections.abc import Callable, Mapping
from typing import Any, Final

Schema = Mapping[str, Any]

_ANNOTATIONS: Final = frozenset({"$schema", "$id", "title", "description", "default"})


def conforms(value: Any, schema: Schema) -> bool:
    """Return True if `value` definitely conforms.

    A valid value also yields False if it relies on an unsupported keyword or form, such as an integer written as 1e3.
    """
    for keyword, wanted in schema.items():
        if keyword in _CHECKS:
            if not _CHECKS[keyword](value, wanted, schema):
                return False
        elif not _is_annotation(keyword):
            return False
    return True


def without_annotations(schema: Schema) -> Schema:
    """Return an equivalent schema that is faster to check."""
    return {keyword: wanted for keyword, wanted in schema.items() if not _is_annotation(keyword)}


def _is_annotation(keyword: str) -> bool:
    return keyword in _ANNOTATIONS or keyword.startswith("x-")


def _has_no_bounds(value: Any) -> bool:
    return value is None or type(value) is bool


def _is_number(value: Any) -> bool:
    return type(value) is int or (type(value) is float and math.isfinite(value))


def _has_type(value: Any, wanted: Any, schema: Schema) -> bool:
    if isinstance(wanted, list):
        return any(_has_type(value, one, schema) for one in wanted)
    if wanted == "number":
        return _is_number(value)
    kind = _TYPES.get(wanted) if isinstance(wanted, str) else None
    return kind is not None and type(value) is kind


def _has_properties(value: Any, wanted: Mapping[str, Schema], schema: Schema) -> bool:
    return type(value) is dict and all(conforms(value[name], wanted[name]) for name in wanted if name in value)


def _has_no_others(value: Any, wanted: Any, schema: Schema) -> bool:
    return wanted is False and type(value) is dict and value.keys() <= schema.get("properties", {}).keys()


_TYPES: Final = {"object": dict, "array": list, "string": str, "integer": int, "boolean": bool, "null": type(None)}
_CHECKS: Final[Mapping[str, Callable[[Any, Any, Schema], bool]]] = {
    "type": _has_type,
    "enum": lambda value, wanted, schema: type(value) is str and value in wanted,
    "pattern": lambda value, wanted, schema: type(value) is str and re.search(wanted, value) is not None,
    "minLength": lambda value, wanted, schema: type(value) is str and len(value) >= wanted,
    "maxLength": lambda value, wanted, schema: type(value) is str and len(value) <= wanted,
    "maxItems": lambda value, wanted, schema: type(value) is list and len(value) <= wanted,
    "items": lambda value, wanted, schema: type(value) is list and all(conforms(item, wanted) for item in value),
    "minimum": lambda value, wanted, schema: value >= wanted if _is_number(value) else _has_no_bounds(value),
    "maximum": lambda value, wanted, schema: value <= wanted if _is_number(value) else _has_no_bounds(value),
    "properties": _has_properties,
    "additionalProperties": _has_no_others,
}

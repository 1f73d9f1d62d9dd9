"""Checks the configuration of nodes and agents against a JSON Schema.

The real validator, :mod:`jsonschema`, takes longer to import than a node takes to read its configuration, and is needed
only to explain errors. It is therefore used only when the fast check, :func:`conforms`, does not pass.
"""

from __future__ import annotations

import math
import re
from collections.abc import Callable, Iterator, Mapping, Sequence
from typing import Any, Final, NamedTuple, cast

Schema = Mapping[str, Any]
_Check = Callable[[Any, Any, Schema], bool]

_ANNOTATIONS: Final = frozenset({"$schema", "$id", "title", "description", "default"})


class Mistake(NamedTuple):
    """The value `found` at `key` breaks its `rule`. For an unknown key, `known` lists those that its map may have."""

    key: tuple[str | int, ...]
    found: Any
    rule: Schema
    known: Sequence[str] | None = None


def mistakes(value: Any, schema: Schema) -> Iterator[Mistake]:
    """Yield all that keeps `value` from conforming."""
    if conforms(value, schema):
        return
    from jsonschema import Draft202012Validator

    for error in Draft202012Validator(schema).iter_errors(value):
        key, found, rule = tuple(error.absolute_path), cast("Any", error.instance), cast("Schema", error.schema)
        if error.validator == "additionalProperties":
            known = list(rule.get("properties", ()))
            yield from (Mistake((*key, name), found[name], rule, known) for name in found if name not in known)
        else:
            yield Mistake(key, found, rule)


def conforms(value: Any, schema: Schema) -> bool:
    """Return True if `value` definitely conforms.

    A valid value also yields False if it relies on an unsupported keyword or form, such as an integer written as 1e3.
    """
    for keyword, wanted in schema.items():
        if keyword in _CHECKS:
            if not _is_json(value) or not _CHECKS[keyword](value, wanted, schema):
                return False
        elif not _is_annotation(keyword):
            return False
    return True


def without_annotations(schema: Schema) -> Schema:
    """Return an equivalent schema that is faster to check."""
    return {keyword: wanted for keyword, wanted in schema.items() if not _is_annotation(keyword)}


def _is_annotation(keyword: str) -> bool:
    return keyword in _ANNOTATIONS or keyword.startswith("x-")


def _is_json(value: Any) -> bool:
    return value is None or type(value) in (bool, str, list, dict) or _is_number(value)


def _is_number(value: Any) -> bool:
    return type(value) is int or (type(value) is float and math.isfinite(value))


def _has_type(value: Any, wanted: Any, schema: Schema) -> bool:
    if isinstance(wanted, list):
        return any(_has_type(value, one, schema) for one in wanted)
    if wanted == "number":
        return _is_number(value)
    kind = _TYPES.get(wanted) if isinstance(wanted, str) else None
    return kind is not None and type(value) is kind


def _has_properties(value: dict[str, Any], wanted: Mapping[str, Schema], schema: Schema) -> bool:
    return all(conforms(value[name], wanted[name]) for name in wanted if name in value)


def _has_others(value: dict[str, Any], wanted: Any, schema: Schema) -> bool:
    others = value.keys() - schema.get("properties", {}).keys()
    if isinstance(wanted, bool):
        return wanted or not others
    return all(conforms(value[name], wanted) for name in others)


def _fits_one(value: Any, wanted: Sequence[Schema], schema: Schema) -> bool:
    """Only the type rules an alternative out for certain."""
    possible = [one for one in wanted if not _is_of_another_type(value, one)]
    return len(possible) == 1 and conforms(value, possible[0])


def _is_of_another_type(value: Any, schema: Schema) -> bool:
    is_ambiguous = type(value) is float  # 1e3 is an integer
    return "type" in schema and not is_ambiguous and not _has_type(value, schema["type"], schema)


def _of(kinds: tuple[type, ...], check: _Check) -> _Check:
    """Return a check that applies only to values of these types, as most keywords do."""
    return lambda value, wanted, schema: type(value) not in kinds or check(value, wanted, schema)


_TYPES: Final = {"object": dict, "array": list, "string": str, "integer": int, "boolean": bool, "null": type(None)}
_TEXT, _LIST, _MAP, _NUMBER = (str,), (list,), (dict,), (int, float)
_CHECKS: Final[Mapping[str, _Check]] = {
    "type": _has_type,
    "oneOf": _fits_one,
    "enum": lambda value, wanted, schema: type(value) is str and value in wanted,
    "pattern": _of(_TEXT, lambda value, wanted, schema: re.search(wanted, value) is not None),
    "minLength": _of(_TEXT, lambda value, wanted, schema: len(value) >= wanted),
    "maxLength": _of(_TEXT, lambda value, wanted, schema: len(value) <= wanted),
    "minItems": _of(_LIST, lambda value, wanted, schema: len(value) >= wanted),
    "maxItems": _of(_LIST, lambda value, wanted, schema: len(value) <= wanted),
    "items": _of(_LIST, lambda value, wanted, schema: all(conforms(item, wanted) for item in value)),
    "minimum": _of(_NUMBER, lambda value, wanted, schema: value >= wanted),
    "exclusiveMinimum": _of(_NUMBER, lambda value, wanted, schema: value > wanted),
    "maximum": _of(_NUMBER, lambda value, wanted, schema: value <= wanted),
    "minProperties": _of(_MAP, lambda value, wanted, schema: len(value) >= wanted),
    "maxProperties": _of(_MAP, lambda value, wanted, schema: len(value) <= wanted),
    "required": _of(_MAP, lambda value, wanted, schema: all(name in value for name in wanted)),
    "propertyNames": _of(_MAP, lambda value, wanted, schema: all(conforms(name, wanted) for name in value)),
    "properties": _of(_MAP, _has_properties),
    "additionalProperties": _of(_MAP, _has_others),
}

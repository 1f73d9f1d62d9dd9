"""JSON Schema 2020-12 on a budget, for schemas that come from the tree.

:mod:`jsonschema` has no bound on its work, and a node checks values inside its event loop. This validator counts every
step and has no way to fetch anything. It rejects keywords that it does not know. Tests compare the two.
"""

from __future__ import annotations

import json
import operator
from collections.abc import Hashable, Iterator
from difflib import get_close_matches
from fractions import Fraction
from typing import Annotated, Any, Final, Literal

import msgspec

from .bounded_regex import Regex
from .budget import Budget, OverBudget

MAX_DEPTH: Final = 64
"""The maximum nesting of subschemas and references."""
_SHOWN_CHARS: Final = 60
_JSON_TYPES: Final = {
    type(None): "null",
    bool: "boolean",
    int: "integer",
    float: "number",
    str: "string",
    list: "array",
    dict: "object",
}
_BOUNDS: Final = {
    "minimum": (operator.ge, "at least"),
    "maximum": (operator.le, "at most"),
    "exclusiveMinimum": (operator.gt, "more than"),
    "exclusiveMaximum": (operator.lt, "less than"),
}
_SIZES: Final[dict[type, tuple[str, str, str]]] = {
    str: ("minLength", "maxLength", "characters"),
    list: ("minItems", "maxItems", "items"),
    dict: ("minProperties", "maxProperties", "keys"),
}
_ANNOTATIONS: Final = frozenset(
    {"$schema", "$id", "$comment", "title", "description", "default", "examples", "format"}
    | {"deprecated", "readOnly", "writeOnly"}
)
_ONE_SCHEMA: Final = ("items", "contains", "additionalProperties", "propertyNames", "not", "if", "then", "else")
_SCHEMA_LIST: Final = ("allOf", "anyOf", "oneOf", "prefixItems")
_SCHEMA_MAP: Final = ("properties", "patternProperties", "$defs", "definitions")
_TypeName = Literal["null", "boolean", "integer", "number", "string", "array", "object"]
_ARGUMENTS: Final[dict[str, Any]] = {
    "type": _TypeName | list[_TypeName],
    "enum": list,
    "const": Any,
    "$ref": str,
    "pattern": str,
    "required": list[str],
    "uniqueItems": bool,
    "multipleOf": Annotated[float, msgspec.Meta(gt=0)],
    **dict.fromkeys(_BOUNDS, float),
    **{keyword: Annotated[int, msgspec.Meta(ge=0)] for row in _SIZES.values() for keyword in row[:2]},
    **dict.fromkeys(_ONE_SCHEMA, dict | bool),
    **dict.fromkeys(_SCHEMA_LIST, list),
    **dict.fromkeys(_SCHEMA_MAP, dict),
}
"""The supported keywords and the types of their arguments."""

_Node = dict[str, Any]


class Schema:
    """A compiled schema. Raises ValueError if `source` is invalid or not supported, and OverBudget."""

    def __init__(self, source: Any, budget: Budget) -> None:
        self._by_pointer: Final[dict[str, _Node]] = {}
        self._root: Final = self._compile(source, "#", budget)
        for node in self._by_pointer.values():
            if node.get("$ref", "#") not in self._by_pointer:
                raise ValueError(f"$ref {shown(node['$ref'])} must point into this schema, as in #/$defs/NAME")

    def problem(self, value: Any, budget: Budget) -> str | None:
        """Return the first reason why JSON data does not conform, or None. Raises OverBudget."""
        return self._check(self._root, value, budget, 0)

    def _compile(self, source: Any, pointer: str, budget: Budget) -> _Node:
        if isinstance(source, bool):
            source = {} if source else {"not": {}}
        if not isinstance(source, dict):
            raise ValueError(f"the schema at {pointer} must be an object, not {shown(source)}")
        budget.spend(2 + 5 * len(source))
        node = self._by_pointer[pointer] = {
            keyword: self._argument(keyword, argument, f"{pointer}/{keyword}", budget)
            for keyword, argument in source.items()
            if keyword not in _ANNOTATIONS and not keyword.startswith("x-")
        }
        return node

    def _argument(self, keyword: str, argument: Any, pointer: str, budget: Budget) -> Any:
        _check_keyword(keyword, argument, pointer)
        if keyword in _ONE_SCHEMA:
            return self._compile(argument, pointer, budget)
        if keyword in _SCHEMA_LIST:
            return [self._compile(item, f"{pointer}/{at}", budget) for at, item in enumerate(argument)]
        if keyword in _SCHEMA_MAP:
            return {
                Regex(name, budget) if keyword == "patternProperties" else name: self._compile(
                    item, f"{pointer}/{name.replace('~', '~0').replace('/', '~1')}", budget
                )
                for name, item in argument.items()
            }
        if keyword in ("enum", "const"):
            allowed = argument if keyword == "enum" else [argument]
            names = " or ".join(json.dumps(item, ensure_ascii=False) for item in allowed)
            return {_identity(item, budget) for item in allowed}, _shortened(names)
        if keyword == "type":
            return dict.fromkeys([argument] if isinstance(argument, str) else argument)
        return (Regex(argument, budget), shown(argument)) if keyword == "pattern" else argument

    def _check(self, node: _Node, value: Any, budget: Budget, depth: int) -> str | None:
        budget.spend(2 + len(node) + _digit_steps(value))
        if depth > MAX_DEPTH:
            raise OverBudget
        if (expected := next(_unmet(node, value, budget), None)) is not None:
            return f"expected {expected}, got {shown(value)}"
        if (problem := next(_shape_problems(node, value, budget), None)) is not None:
            return problem
        for name, below, member in _members(node, value, budget):
            if found := self._check(below, member, budget, depth + 1):
                return f"at {shown(name)}: {found}"
        return next(filter(None, self._combined(node, value, budget, depth + 1)), None)

    def _combined(self, node: _Node, value: Any, budget: Budget, depth: int) -> Iterator[str | None]:
        """Evaluate the keywords that combine schemas."""

        def check(other: _Node, instance: Any = value) -> str | None:
            return self._check(other, instance, budget, depth)

        if "$ref" in node:
            yield check(self._by_pointer[node["$ref"]])
        yield from map(check, node.get("allOf", ()))
        if "anyOf" in node and all(map(check, node["anyOf"])):
            yield f"{shown(value)} matches no alternative of anyOf"
        if "oneOf" in node and (count := list(map(check, node["oneOf"])).count(None)) != 1:
            yield f"{shown(value)} matches {count} alternatives of oneOf"
        if "not" in node and not check(node["not"]):
            yield f"{shown(value)} is not allowed" if node["not"] else "no value is allowed here"
        if "if" in node:
            yield check(node.get("else" if check(node["if"]) else "then", {}))
        if "contains" in node and isinstance(value, list) and all(check(node["contains"], item) for item in value):
            yield "a required item is missing"


def shown(value: Any) -> str:
    """Summarize JSON data of any size in a few words."""
    if isinstance(value, (list, dict)):
        return f"an {_JSON_TYPES[type(value)]}"
    return _shortened(msgspec.json.encode(value[:_SHOWN_CHARS] if isinstance(value, str) else value).decode())


def _shortened(text: str) -> str:
    return text if len(text) <= _SHOWN_CHARS else f"{text[:_SHOWN_CHARS]}..."


def _check_keyword(keyword: str, argument: Any, pointer: str) -> None:
    if keyword not in _ARGUMENTS:
        close = get_close_matches(keyword, _ARGUMENTS, n=1, cutoff=0.8)
        hint = f"; did you mean {close[0]}?" if close else ""
        raise ValueError(f"the schema keyword {shown(keyword)} is not supported{hint}")
    try:
        msgspec.convert(argument, _ARGUMENTS[keyword])
    except msgspec.ValidationError as error:
        why = f"expected one of {', '.join(_JSON_TYPES.values())}" if keyword == "type" else str(error).lower()
        raise ValueError(f"the schema is not valid at {pointer}: {why}") from None


def _unmet(node: _Node, value: Any, budget: Budget) -> Iterator[str]:
    """Describe the constraint of `node` that the value itself violates."""
    is_number = type(value) in (int, float)
    if "type" in node:
        names = node["type"]
        as_number = is_number and ("number" in names or ("integer" in names and value % 1 == 0))
        if not as_number and _JSON_TYPES[type(value)] not in names:
            yield " or ".join(names)
    for keyword in ("enum", "const"):
        if keyword in node and _identity(value, budget) not in node[keyword][0]:
            yield node[keyword][1]
    if is_number:
        for keyword, (holds, words) in _BOUNDS.items():
            if keyword in node and not holds(value, node[keyword]):
                yield f"{words} {node[keyword]}"
        if "multipleOf" in node:
            budget.spend(10)
            if Fraction(str(value)) % Fraction(str(node["multipleOf"])):  # in decimal: 0.3 is a multiple of 0.1
                yield f"a multiple of {node['multipleOf']}"
    elif "pattern" in node and isinstance(value, str) and not node["pattern"][0].search(value, budget):
        yield f"text that matches {node['pattern'][1]}"


def _shape_problems(node: _Node, value: Any, budget: Budget) -> Iterator[str]:
    if type(value) not in _SIZES:
        return
    least, most, unit = _SIZES[type(value)]
    if len(value) < node.get(least, 0):
        yield f"too few {unit}: {len(value)}, the minimum is {node[least]}"
    if most in node and len(value) > node[most]:
        yield f"too many {unit}: {len(value)}, the maximum is {node[most]}"
    if isinstance(value, dict) and "required" in node:
        budget.spend(len(node["required"]) // 8)
        yield from (f"{shown(name)} is missing" for name in node["required"] if name not in value)
    if isinstance(value, list) and node.get("uniqueItems") and len({_identity(v, budget) for v in value}) < len(value):
        yield "the items must be unique"


def _members(node: _Node, value: Any, budget: Budget) -> Iterator[tuple[str | int, _Node, Any]]:
    """Yield each item or property with its name and a schema that applies to it."""
    if isinstance(value, list):
        prefix = node.get("prefixItems", ())
        yield from zip(range(len(value)), prefix, value, strict=False)
        if "items" in node:
            yield from ((at, node["items"], value[at]) for at in range(len(prefix), len(value)))
    elif isinstance(value, dict):
        for name, member in value.items():
            budget.spend()
            found = [below for regex, below in node.get("patternProperties", {}).items() if regex.search(name, budget)]
            if name in node.get("properties", ()):
                found.append(node["properties"][name])
            if not found and "additionalProperties" in node:
                found.append(node["additionalProperties"])
            yield from ((name, below, member) for below in found)
            if "propertyNames" in node:
                yield name, node["propertyNames"], name


def _digit_steps(value: Any) -> int:
    """Return the cost of converting a huge integer to decimal."""
    return value.bit_length() // 64 if isinstance(value, int) else 0


def _identity(value: Any, budget: Budget) -> Hashable:
    """Return a key that is equal for values that JSON Schema calls equal: 1 and 1.0, but not 1 and true."""
    budget.spend(1 + _digit_steps(value))
    if isinstance(value, list):
        return tuple(_identity(item, budget) for item in value)
    if isinstance(value, dict):
        return frozenset((name, _identity(item, budget)) for name, item in value.items())
    if isinstance(value, str):
        budget.spend(len(value) >> 12)
        return value
    # Bytes have randomised hashes; numbers could be chosen to collide.
    return repr(int(value) if isinstance(value, float) and value.is_integer() else value).encode()

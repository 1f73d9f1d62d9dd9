"""Validates attributes against a JSON Schema. Each problem is one line that names the path and key.

``x-expected`` describes a key's valid values for error messages. A schema may refer to keys that all agents share::

    "properties": {"dest": {"$ref": "agent-binding.schema.json#/properties/dest"}, ...}
"""

from __future__ import annotations

import math
from collections.abc import Iterable, Mapping
from functools import cache
from typing import Any

from kvagents.framework.errors import shown
from kvagents.framework.planning.config import Config, Problem
from kvnode.core.path import Path
from kvnode.data.conforms import conforms, without_annotations
from kvnode.data.schemas import read_schema


class Checker:
    """A configuration validator for a schema, given directly or by built-in name (``agent-onewire``)."""

    def __init__(self, schema: str | Mapping[str, Any]) -> None:
        # Importing jsonschema takes a tenth of a second, which programs that only list agents need not spend.
        from jsonschema import Draft202012Validator

        self._schema = resolved(read_schema(schema) if isinstance(schema, str) else schema)
        self._validator = Draft202012Validator(self._schema)
        self._rules = {key: without_annotations(found) for key, found in self._schema["properties"].items()}

    def problems(self, config: Config) -> list[Problem]:
        """Return the problems of all entries, in path order."""
        return [problem for path in config for problem in self.entry(path, config.value(path))]

    def entry(self, path: Path, value: Any) -> Iterable[Problem]:
        """Return the problems of one entry."""
        if not isinstance(value, dict):
            yield Problem(path, f"expected a map of attributes, not {shown(_plain(value))}")
            return
        properties: dict[str, Any] = self._schema["properties"]
        for key in value:
            if key not in properties:
                yield Problem(path, f"unknown key; known are {', '.join(sorted(properties))}", str(key))
        plain = {key: _plain(item) for key, item in value.items() if key in properties}
        if all(conforms(item, self._rules[key]) for key, item in plain.items()):
            return  # the common case, twenty times as fast as the validator
        wrong = {error.absolute_path[0] for error in self._validator.iter_errors(plain) if error.absolute_path}
        # JSON has no NaN or infinity, so JSON Schema does not reject them.
        wrong |= {key for key, item in plain.items() if isinstance(item, float) and not math.isfinite(item)}
        for key in sorted(wrong):
            expected = properties[key].get("x-expected", "something else")
            yield Problem(path, f"expected {expected}, not {shown(plain[key])}", str(key))


@cache
def checker_for(schema: str) -> Checker:
    """The checker of one of our schemas, built on first use."""
    return Checker(schema)


def resolved(schema: Mapping[str, Any]) -> dict[str, Any]:
    """Return the schema with references to the built-in ``NAME.schema.json#/properties/KEY`` resolved."""
    return {**schema, "properties": {key: _followed(found) for key, found in schema["properties"].items()}}


def _followed(found: Mapping[str, Any]) -> Mapping[str, Any]:
    if "$ref" not in found:
        return found
    name, _, pointer = found["$ref"].partition(".schema.json#/properties/")
    # Keywords next to the reference override those of its target.
    return {**read_schema(name)["properties"][pointer], **{k: v for k, v in found.items() if k != "$ref"}}


def _plain(value: Any) -> Any:
    """Convert paths to text, so that they are valid wherever their text is."""
    return str(value) if isinstance(value, Path) else value

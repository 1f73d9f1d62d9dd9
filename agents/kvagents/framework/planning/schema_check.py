"""Validates attributes against a JSON Schema. Each problem is one line that names the path and key.

``x-expected`` describes a key's valid values for error messages. A schema may refer to keys that all agents share::

    "properties": {"dest": {"$ref": "agent-binding.schema.json#/properties/dest"}, ...}
"""

from __future__ import annotations

import math
from collections.abc import Iterable, Mapping
from functools import cache
from typing import Any, Final

from kvagents.framework.errors import shown
from kvagents.framework.planning.config import Config, Problem
from kvnode.core.path import Path
from kvnode.data.checking.conforms import conforms, mistakes, without_annotations
from kvnode.data.checking.durations import DURATION, duration_hint, has_durations, read_durations
from kvnode.data.checking.padded_numbers import read_padded_numbers
from kvnode.data.schemas import read_schema
from kvnode.data.system.redact import URL
from kvnode.data.text.spelling import did_you_mean
from kvnode.model.kinds import kind as find_kind
from kvnode.model.literals import Domain, Misfit, word_of

_SCALARS: Final = frozenset({str, int, float, bool})
_LENGTH_RULES: Final = frozenset({"type", "minLength", "maxLength"})


class Checker:
    """A configuration validator for a schema, given directly or by built-in name (``agent-onewire``)."""

    def __init__(self, schema: str | Mapping[str, Any]) -> None:
        self._schema = resolved(read_schema(schema) if isinstance(schema, str) else schema)
        self._rules = {key: without_annotations(found) for key, found in self._schema["properties"].items()}
        self._free_texts = {key for key, rule in self._rules.items() if rule.keys() <= _LENGTH_RULES}
        """The attributes for which only the length of a text matters."""
        self._durations = {key: rule for key, rule in self._schema["properties"].items() if has_durations(rule)}

    def in_seconds(self, config: Config) -> Config:
        """Return the configuration with numbers in place of ``2 h`` and ``0042``. Call it before a check."""
        changed = {}
        for path in config:
            if numbers := self._numbers(config.own(path)):
                changed[path] = {**config.own(path), **numbers}
        return config.with_entries(changed) if changed else config

    def _numbers(self, entry: Mapping[str, Any]) -> dict[str, Any]:
        """Return the attributes that have a duration or a zero-padded number as text, with numbers in their place."""
        properties = self._schema["properties"]
        read = {key: read_padded_numbers(value, properties[key]) for key, value in entry.items() if key in properties}
        changed = {key: value for key, value in read.items() if value is not entry[key] and value != entry[key]}
        return changed | self.durations(read)

    def durations(self, entry: Mapping[str, Any]) -> dict[str, Any]:
        """Return the attributes that have a duration as text, with seconds in its place."""
        read = {key: read_durations(entry[key], self._durations[key]) for key in entry if key in self._durations}
        return {key: value for key, value in read.items() if value != entry[key]}

    def reworded(self, entry: Mapping[str, Any]) -> dict[str, Any]:
        """Return the attributes whose text stands for a boolean or a number, such as ``no`` or ``10s``, as those."""
        meanings = {
            key: _meaning(text, self._schema["properties"][key])
            for key, text in entry.items()
            if isinstance(text, str) and key in self._rules
        }
        return self._numbers(entry) | {key: meaning for key, meaning in meanings.items() if meaning is not None}

    def problems(self, config: Config) -> list[Problem]:
        """Return the problems of all entries, in path order."""
        problems: list[Problem] = []
        passed: set[tuple[str, type, Any]] = set()
        for path in config:
            value = config.value(path)
            if not (isinstance(value, dict) and self._is_plainly_valid(value, passed)):
                problems += self.entry(path, value)
        return problems

    def _is_plainly_valid(self, entry: Mapping[str, Any], passed: set[tuple[str, type, Any]]) -> bool:
        """Check an entry of scalars. Entries repeat themselves, so `passed` keeps the attributes that were valid."""
        for key, value in entry.items():
            kind = type(value)
            if kind not in _SCALARS:
                return False
            attribute = key, kind, len(value) if kind is str and key in self._free_texts else value
            if attribute not in passed:
                if key not in self._rules or not conforms(value, self._rules[key]):
                    return False
                passed.add(attribute)
        return True

    def entry(self, path: Path, value: Any) -> Iterable[Problem]:
        """Return the problems of one entry."""
        if not isinstance(value, dict):
            yield Problem(path, f"expected a map of attributes, not {URL.sub('an address', shown(_plain(value)))}")
            return
        properties: dict[str, Any] = self._schema["properties"]
        for key in value:
            if key not in properties:
                hint = did_you_mean(str(key), properties) or f"; known are {', '.join(sorted(properties))}"
                if own_word := self._schema.get("x-instead", {}).get(key):
                    hint = f"; did you mean {own_word}?"
                yield Problem(path, f"unknown key{hint}", str(key))
        plain = {key: _plain(item) for key, item in value.items() if key in properties}
        if all(conforms(item, self._rules[key]) for key, item in plain.items()):
            return  # the common case, twenty times as fast as the validator
        wrong = {str(mistake.key[0]) for mistake in mistakes(plain, self._schema) if mistake.key}
        # JSON has no NaN or infinity, so JSON Schema does not reject them.
        wrong |= {key for key, item in plain.items() if isinstance(item, float) and not math.isfinite(item)}
        for key in sorted(wrong):
            expected = properties[key].get("x-expected", "something else")
            if properties[key].get("x-secret"):
                yield Problem(path, f"expected {expected}", key)
                continue
            hint = did_you_mean(plain[key], properties[key].get("enum", ())) if isinstance(plain[key], str) else ""
            hint += duration_hint(plain[key], properties[key])
            yield Problem(path, f"expected {expected}, not {shown(plain[key])}{hint}", str(key))


def _meaning(text: str, rule: Mapping[str, Any]) -> bool | float | None:
    given, expected, allowed = rule.get("type", []), rule.get("x-expected", ""), rule.get("enum", ())
    types = [given] if isinstance(given, str) else given
    takes_boolean = "boolean" in types or (False in allowed and text not in allowed)
    if takes_boolean and word_of(text) is not None and not expected.startswith("an expression"):
        return word_of(text)
    if "string" in types or not {"number", "integer"} & set(types):
        return None
    try:
        number: float = Domain(find_kind("count"), "s" if DURATION in rule else None).fit(text)
    except Misfit:
        return None
    return number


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

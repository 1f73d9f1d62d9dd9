"""Finds the attributes that have no effect, because they depend on others. Pure.

A schema lists its dependencies under ``x-needs``; ``schema/README.md`` has the notation. Attributes are inherited, so
one has an effect as soon as its own entry, or any entry below it, meets the condition.
"""

from __future__ import annotations

from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass
from functools import cache
from typing import Any, Final

from kvagents.framework.planning.config import Config, Problem
from kvagents.framework.planning.schema_check import resolved
from kvnode.core.path import Path
from kvnode.data.schemas import read_schema
from kvnode.model.literals import UNUSED

SHARED_SCHEMA: Final = "agent-binding"


@dataclass(frozen=True, slots=True)
class Dependency:
    """The condition under which some `attributes` have an effect. A term is ``KEY``, or ``KEY: VALUE``."""

    attributes: Sequence[str]
    in_force: Sequence[str]
    """One of these terms is in force, or else one of `beside` is in the entry itself."""
    beside: Sequence[str]
    excluded: Sequence[str]
    """None of these terms is in the entry itself."""
    is_for_root: bool

    @property
    def has_condition(self) -> bool:
        """False for an item that only cancels the dependencies of a shared attribute."""
        return any((self.in_force, self.beside, self.excluded, self.is_for_root))

    def describe(self, quote: str = "") -> str:
        """Say where the attributes apply, as in "applies only with src". Each term is put between two `quote`."""
        if self.excluded:
            return f"does not apply to an entry that itself has {_alternatives(self.excluded, quote)}"
        places = []
        if self.is_for_root:
            places.append("in the agent's own entry")
        if self.in_force:
            places.append(f"with {_alternatives(self.in_force, quote)}")
        if self.beside:
            places.append(f"in an entry that itself has {_alternatives(self.beside, quote)}")
        return f"applies only {', or '.join(places)}"


def declared_dependencies(schema: str) -> list[Dependency]:
    """Return the dependencies that a schema lists itself."""
    return [
        Dependency(
            attributes=item["for"],
            in_force=item.get("with", ()),
            beside=item.get("beside", ()),
            excluded=item.get("not_beside", ()),
            is_for_root=item.get("root", False),
        )
        for item in read_schema(schema).get("x-needs", ())
    ]


@cache
def attributes_of(schema: str) -> Mapping[str, Mapping[str, Any]]:
    """Return the rule of each attribute of a schema."""
    return dict(resolved(read_schema(schema))["properties"])


@cache
def dependencies_of(schema: str, key: str) -> Sequence[Dependency]:
    """Return the dependencies of an attribute. Those that a kind lists replace those of a shared attribute."""
    own = [dependency for dependency in declared_dependencies(schema) if key in dependency.attributes]
    if not own and "$ref" in read_schema(schema)["properties"][key]:
        return dependencies_of(SHARED_SCHEMA, key)
    return [dependency for dependency in own if dependency.has_condition]


def idle_attributes(config: Config, path: Path, schema: str) -> Iterator[Problem]:
    """Yield a warning for each attribute of the entry at `path` that has no effect."""
    rules = attributes_of(schema)
    for key, value in config.own(path).items():
        if key not in rules or _asks_nothing(value, rules[key]):
            continue
        if dependency := _unmet(config, path, schema, key):
            yield Problem(path, dependency.describe(), key, UNUSED, is_warning=True)


def has_effect(config: Config, path: Path, schema: str, key: str) -> bool:
    """Return True if an attribute would have an effect on the entry at `path`, or on one below it."""
    return _unmet(config, path, schema, key) is None


def is_in_force(terms: Sequence[str], config: Config, path: Path, schema: str) -> bool:
    """Return True if one of the terms holds at `path`, whether it is given, inherited or the default."""
    return _has_any(terms, _defaults(schema) | config.inherited(path), schema)


def _unmet(config: Config, path: Path, schema: str, key: str) -> Dependency | None:
    for dependency in dependencies_of(schema, key):
        if not any(_is_met(dependency, config, heir, schema) for heir in (path, *config.below(path))):
            return dependency
    return None


def _asks_nothing(value: Any, rule: Mapping[str, Any]) -> bool:
    """Return True for a value that only switches its attribute off, as in ``restore: false``."""
    return value is None or (_is_off(value, rule) and not rule.get("default"))


def _is_off(value: Any, rule: Mapping[str, Any]) -> bool:
    """Return True for false, unless the attribute takes any value, as ``fail_safe`` does."""
    return value is False and ("type" in rule or "enum" in rule)


def _is_met(dependency: Dependency, config: Config, path: Path, schema: str) -> bool:
    if dependency.is_for_root and path == config.root:
        return True
    if dependency.excluded:
        return not _has_any(dependency.excluded, config.own(path), schema)
    if _has_any(dependency.beside, config.own(path), schema):
        return True
    return is_in_force(dependency.in_force, config, path, schema)


@cache
def _defaults(schema: str) -> dict[str, Any]:
    return {key: rule["default"] for key, rule in attributes_of(schema).items() if rule.get("default")}


def _has_any(terms: Sequence[str], attributes: Mapping[str, Any], schema: str) -> bool:
    for term in terms:
        key, _, wanted = term.partition(": ")
        if key not in attributes:
            continue
        if wanted and str(attributes[key]).lower() == wanted:
            return True
        if not wanted and not _is_off(attributes[key], attributes_of(schema).get(key, {})):
            return True
    return False


def _alternatives(terms: Sequence[str], quote: str) -> str:
    """Join terms as in ``src, mode: pulse or mode: pwm``."""
    *others, last = (f"{quote}{term}{quote}" for term in terms)
    return f"{', '.join(others)} or {last}" if others else last

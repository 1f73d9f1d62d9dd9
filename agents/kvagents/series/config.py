"""Parses the agent's configuration into stores and their rules. Pure."""

from __future__ import annotations

import re
from collections.abc import Mapping
from dataclasses import dataclass, replace
from functools import partial
from typing import Any, Final

from kvagents.framework import (
    IDENTITY,
    AttributeProblem,
    Config,
    Plan,
    attribute_pattern,
    checker_for,
    plan_bindings,
    read_converter,
    read_meaning,
)
from kvagents.framework.past.track import DAY, SECOND
from kvagents.framework.planning.time_attributes import duration_of
from kvagents.series.remote import Server, load
from kvagents.series.remote.names import check_template
from kvagents.series.rule import Rule
from kvnode.core.path import Path, Pattern

SCHEMA: Final = "agent-series"
EMBEDDED: Final = "file"
FOREVER: Final = 1 << 62
WRITER: Final = "(writer)"
"""Below the entry of a remote store: the binding that holds the claim on it."""
_SIZE: Final = re.compile(r"(\d{1,15}(?:\.\d+)?) ?(?:([kmgt])(i?))?b?")
_POWERS: Final = {"k": 1, "m": 2, "g": 3, "t": 4}
_SMALLEST: Final = 1_000_000


@dataclass(frozen=True, slots=True)
class Target:
    """A store, the entry that configures it, and what is recorded there. `server` is None for the embedded store."""

    entry: Path
    server: Server | None
    max_bytes: int
    """The size limit of the embedded store, or of the queue for a server."""
    keep: int
    """The retention time for series that no rule covers."""
    rules: tuple[Rule, ...] = ()
    is_writer: bool = False
    answers: bool = False
    """True if this server answers queries, because there is no embedded store."""
    is_complete: bool = True
    """False while the configuration has errors. A broken entry may be the one that keeps a series for longer."""


def read_plan(config: Config, store: str = EMBEDDED) -> Plan[Target]:
    """Plan a binding for each store, and another for the claim on each server. `store` is the default store."""
    if config.root not in config:
        config = Config(config.root, {config.root: {}, **{path: config.value(path) for path in config}})
    plan = plan_bindings(config, checker_for(SCHEMA), partial(_read, default=store))
    targets: dict[Path | None, Target] = {}
    for found in plan.bindings.values():
        key = found.entry if found.server else None  # there is only one embedded store
        targets[key] = replace(targets[key], rules=targets[key].rules + found.rules) if key in targets else found
    bindings = {}
    for target in targets.values():
        if target.server is None:
            bindings[target.entry] = replace(target, is_complete=not plan.problems)
        else:
            bindings[target.entry] = replace(target, answers=None not in targets and not bindings)
            bindings[target.entry / (WRITER,)] = replace(target, rules=(), is_writer=True)
    return Plan(bindings, plan.problems)


def _read(config: Config, path: Path, default: str) -> Target | None:
    entry = max((config.above(path, key) or config.root for key in ("store", "url", "host")), key=len)
    if path != entry and "pattern" not in config.own(path):
        return None  # it only holds attributes for the entries below it
    attributes = config.inherited(entry)
    store, keep = attributes.get("store", default), _keep(attributes)
    if store == EMBEDDED:
        if addresses := config.own(entry).keys() & {"url", "host"}:
            raise AttributeProblem(min(addresses), "also name the kind of server, for example store: influx")
        return Target(entry, None, _size(attributes, "max_bytes", "2GB"), keep, (_rule(config.inherited(path), 0),))
    server = load(store).server(store, attributes)
    return Target(entry, server, _size(attributes, "queue_bytes", "256MB"), keep, (_rule(config.inherited(path), 60),))


def _rule(attributes: dict[str, Any], heartbeat_s: float) -> Rule:
    field, converter = attributes.get("field", ()), read_converter(attributes, both_ways=False)
    kind, unit = read_meaning(attributes)
    return Rule(
        patterns=_patterns(attributes.get("pattern", [])),
        record=attributes.get("record"),
        delta=float(attributes.get("delta", 0.0)),
        interval=_duration(attributes, "interval", 0),
        wraps=attributes.get("wraps"),
        heartbeat=_duration(attributes, "heartbeat", heartbeat_s),
        keep=_keep(attributes),
        field=tuple(field.split(".") if isinstance(field, str) else field),
        converter=IDENTITY if converter == IDENTITY else converter,
        kind=kind,
        unit=unit,
        name=check_template("name", attributes["name"]) if "name" in attributes else None,
        tags=tuple((key, check_template("tags", str(text))) for key, text in attributes.get("tags", {}).items()),
    )


def _patterns(given: Any) -> tuple[Pattern, ...]:
    return tuple(attribute_pattern("pattern", str(text)) for text in (given if isinstance(given, list) else [given]))


def _keep(attributes: Mapping[str, Any]) -> int:
    keep = FOREVER if attributes.get("keep") == "forever" else _duration(attributes, "keep", "400d")
    if keep < DAY:
        raise AttributeProblem("keep", "expected at least one day, such as 30d, or forever")
    return keep


def _duration(attributes: Mapping[str, Any], key: str, default: float | str) -> int:
    return round(duration_of(key, attributes.get(key, default)) * SECOND)


def _size(attributes: Mapping[str, Any], key: str, default: str) -> int:
    found = _SIZE.fullmatch(str(attributes.get(key, default)).strip().lower())
    size = 0.0
    if found:
        number, prefix, is_binary = found.groups()
        base = 1024 if is_binary else 1000
        size = float(number) * base ** _POWERS.get(prefix, 0)
    if size < _SMALLEST:
        raise AttributeProblem(key, f"expected a size of at least 1MB, such as {default}")
    return int(size)

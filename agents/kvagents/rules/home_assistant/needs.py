"""Finds what imported rules need before they can work: initial values, and something at the other end of each path."""

from __future__ import annotations

from collections.abc import Container, Iterable, Iterator, Mapping, Sequence
from contextlib import suppress
from dataclasses import dataclass, field
from typing import Any, Self

from kvagents.rules.home_assistant.automation import Translation
from kvagents.rules.home_assistant.definitions import HELPERS
from kvagents.rules.home_assistant.entities import Entities
from kvagents.rules.home_assistant.messages import NOTIFY, is_allowed
from kvagents.rules.home_assistant.scope import CALLS, EVENTS, RELAYS, TRIGGERS
from kvagents.rules.home_assistant.syntax import listed
from kvagents.rules.rule import Rule, Send
from kvnode.core.path import Path, PathError, Pattern


@dataclass(slots=True)
class Usage:
    """The paths that the imported rules use. `fed` are those that any rule sets, or sends events to."""

    read: set[Path] = field(default_factory=set)
    written: set[Path] = field(default_factory=set)
    sent: set[Path] = field(default_factory=set)
    fed: set[Path] = field(default_factory=set)

    @classmethod
    def of(cls, rules: Iterable[Rule], imported: Container[str]) -> Self:
        """Collect the paths of an agent's rules, of which those with these names are `imported`."""
        usage = cls()
        for rule in rules:
            written = {write.path for write in rule.writes}
            sent = {act.path for step in rule.do for act in step.acts if isinstance(act, Send)}
            usage.fed |= written | sent
            if rule.name in imported:
                usage.read |= {path for path in (*rule.inputs.values(), *rule.when.values()) if isinstance(path, Path)}
                usage.written |= written
                usage.sent |= sent
        return usage


@dataclass(slots=True)
class Needs:
    """The `paths` of the entities in use, the `values` to create, and advice for each path that leads nowhere."""

    paths: dict[str, Path] = field(default_factory=dict)
    values: dict[Path, Any] = field(default_factory=dict)
    unconnected: dict[Path, str] = field(default_factory=dict)


def needs_of(
    translations: Sequence[Translation],
    usage: Usage,
    present: Container[Path],
    entities: Entities,
    agents: Mapping[Path, Any],
) -> Needs:
    """`present` are the paths that have a value, and `agents` the entries of the hass and notify agents."""
    used = usage.read | usage.written | usage.sent
    needs = Needs({entity: path for entity, path in entities.paths.items() if path in used})
    needs.values = {path: value for one in translations for path, value in one.values.items() if path not in present}
    for entity, path in needs.paths.items():
        is_helper = entity.partition(".")[0] in HELPERS and entity.count(".") == 1
        if entity.startswith("input_button.") and path in usage.read:
            continue  # people press it
        advice = f"adopt {'.'.join(entity.split('.')[:2])}, or name its path with --map"
        if path in entities.tree.sources or entity in entities.tree.adopted or path in present:
            continue
        if is_helper and (initial := entities.definitions.initial(entity)) is not None:
            needs.values[path] = initial
        elif is_helper and path in usage.read:
            needs.unconnected[path] = f"the initial value of {entity} is unknown; give it one with kv set"
        elif path in usage.read and path not in usage.fed:
            needs.unconnected[path] = f"nothing writes it; {advice}"
        elif not is_helper:
            needs.unconnected[path] = f"no device obeys it; {advice}"
    for path in sorted(usage.read - usage.fed, key=str):
        if path.is_below(RELAYS) and path[-1] == "finished":
            needs.unconnected[path] = "no rule starts this timer"
    needs.unconnected |= _lost_events(usage, entities, agents)
    return needs


def _lost_events(usage: Usage, entities: Entities, agents: Mapping[Path, Any]) -> dict[Path, str]:
    """Return advice for the events that no agent sends, delivers or carries out."""
    advice: dict[Path, str] = {}
    forwarded = {str(one) for given in _values_of("hass", "events", agents) for one in listed(given)}
    for path in sorted(usage.read, key=str):
        if path[:-1] == EVENTS and path[-1] not in forwarded:
            advice[path] = f"nothing sends it: kv hass adopt --event {path[-1]}"
        elif path.is_below(TRIGGERS) and len(path) > len(TRIGGERS) + 1:
            device = path[len(TRIGGERS)]
            advice[path] = f"nothing sends it: kv hass adopt --device {device}, and import again"
    delivered = list(_patterns(_values_of("notify", "events", agents)))
    for path in sorted(usage.sent, key=str):
        if path != NOTIFY and path.is_below(NOTIFY) and not any(pattern.matches(path) for pattern in delivered):
            advice[path] = "no channel delivers it; add it to the events of a notify channel"
        elif path[:-2] == CALLS and not is_allowed(service := f"{path[-2]}.{path[-1]}", entities):
            advice[path] = f"nothing carries it out: under hosts, add hass: {{allow: {service}}}"
    return advice


def _values_of(kind: str, key: str, agents: Mapping[Path, Any]) -> list[Any]:
    return [
        entry[key] for path, entry in agents.items() if path[1] == kind and isinstance(entry, dict) and key in entry
    ]


def _patterns(values: Iterable[Any]) -> Iterator[Pattern]:
    for text in (one for value in values for one in listed(value)):
        with suppress(PathError):
            yield Pattern(str(text))

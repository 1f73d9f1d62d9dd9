"""Finds what imported rules need before they can work: initial values, and something at the other end of each path."""

from __future__ import annotations

from collections.abc import Container, Iterable, Mapping, Sequence
from dataclasses import dataclass, field
from typing import Any, Literal, NamedTuple, Self

from kvagents.rules.home_assistant.automation import Translation
from kvagents.rules.home_assistant.definitions import HELPERS
from kvagents.rules.home_assistant.entities import Entities
from kvagents.rules.home_assistant.messages import NOTIFY, is_allowed
from kvagents.rules.home_assistant.scope import CALLS, EVENTS, RELAYS, TRIGGERS
from kvagents.rules.home_assistant.syntax import listed
from kvagents.rules.parsing.rule import Rule, Send
from kvnode.core.path import Path
from kvnode.model.channels import channels_in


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


class Need(NamedTuple):
    """The reason why a path leads nowhere. `subject` is the entity, the service or the type of event."""

    kind: Literal["entity", "event", "service", "message", "helper"]
    subject: str
    advice: str


@dataclass(slots=True)
class Needs:
    """The `paths` of the entities in use, the `values` to create, and a need for each path that leads nowhere."""

    paths: dict[str, Path] = field(default_factory=dict)
    values: dict[Path, Any] = field(default_factory=dict)
    gaps: dict[Path, Need] = field(default_factory=dict)

    @property
    def unconnected(self) -> dict[Path, str]:
        """The advice for each path that leads nowhere."""
        return {path: need.advice for path, need in self.gaps.items()}


def needs_of(
    translations: Sequence[Translation],
    usage: Usage,
    present: Container[Path],
    entities: Entities,
    agents: Mapping[Path, Any],
    *,
    adopts_helpers: bool = False,
) -> Needs:
    """`present` are the paths that have a value, and `agents` the entries of the hass and notify agents.

    With `adopts_helpers`, a helper that the files do not define stays in Home Assistant.
    """
    used = usage.read | usage.written | usage.sent
    needs = Needs({entity: path for entity, path in entities.paths.items() if path in used})
    needs.values = {path: value for one in translations for path, value in one.values.items() if path not in present}
    for entity, path in needs.paths.items():
        is_helper = entity.partition(".")[0] in HELPERS and entity.count(".") == 1
        if entity not in entities.definitions.helpers and (adopts_helpers or entity.startswith("schedule.")):
            is_helper = False
        is_helper &= entity not in entities.definitions.staying
        if is_helper and entity.startswith("input_button.") and path in usage.read:
            continue  # people press it
        whole = ".".join(entity.split(".")[:2])
        advice = f"adopt {whole} with kv hass adopt, or name its path with --map"
        if reason := entities.definitions.staying.get(whole):
            advice = f"{whole} stays in Home Assistant, because {reason}: adopt it with kv hass adopt"
        if path in entities.tree.sources or entity in entities.tree.adopted or path in present:
            continue
        if is_helper and (initial := entities.definitions.initial(entity)) is not None:
            needs.values[path] = initial
        elif is_helper and path in usage.read:
            needs.gaps[path] = Need(
                "helper", entity, f"the initial value of {entity} is unknown; give it one with kv set"
            )
        elif path in usage.read and path not in usage.fed:
            needs.gaps[path] = Need("entity", whole, f"nothing writes it; {advice}")
        elif not is_helper:
            needs.gaps[path] = Need("entity", whole, f"no device obeys it; {advice}")
    for path in sorted(usage.read - usage.fed, key=str):
        if path.is_below(RELAYS) and path[-1] == "finished":
            timer = str(path[-2]).replace("_", ".", 1)
            needs.gaps[path] = Need("helper", timer, f"no rule starts {timer}")
    needs.gaps |= _lost_events(usage, entities, agents)
    return needs


def _lost_events(usage: Usage, entities: Entities, agents: Mapping[Path, Any]) -> dict[Path, Need]:
    """Return the needs of the events that no agent sends, delivers or carries out."""
    gaps: dict[Path, Need] = {}
    forwarded = {str(one) for given in _values_of("hass", "events", agents) for one in listed(given)}
    for path in sorted(usage.read, key=str):
        name = str(path[-1])
        if path[:-1] == EVENTS and name not in forwarded:
            gaps[path] = Need("event", name, f"nothing sends it: kv hass adopt --event {name}")
        elif path[:-1] == TRIGGERS and name not in entities.tree.triggers:
            gaps[path] = Need("event", name, "nothing sends it: kv hass adopt")
    passed_on = {NOTIFY / (str(name),) for names in _values_of("hass", "notify", agents) for name in listed(names)}
    channels = channels_in(agents)
    for path in sorted(usage.sent, key=str):
        if path.is_below(NOTIFY) and path not in passed_on and not any(one.takes(path) for one in channels):
            advice = "add a notify channel" if path == NOTIFY else "add it to the events of a notify channel"
            gaps[path] = Need("message", f"notify.{path[-1]}", f"no channel delivers it; {advice}")
        elif path[:-2] == CALLS and not is_allowed(service := f"{path[-2]}.{path[-1]}", entities):
            gaps[path] = Need(
                "service", service, f"nothing carries it out: under hosts, add hass: {{allow: {service}}}"
            )
    return gaps


def _values_of(kind: str, key: str, agents: Mapping[Path, Any]) -> list[Any]:
    return [
        entry[key] for path, entry in agents.items() if path[1] == kind and isinstance(entry, dict) and key in entry
    ]

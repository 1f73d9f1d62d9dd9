"""Parses the entries at and below ``agent.hass.NAME.adopted``. Pure.

::

    agent.hass.house.adopted                        {"url": "http://ha.lan:8123"}
    agent.hass.house.adopted.light.hall             {"entity": "light.hall", "id": "5f0c..."}
    agent.hass.house.adopted.light.hall.state       {"part": "state", "dest": "home.hall.lamp", "src": true}
"""

from __future__ import annotations

from collections.abc import Iterable, Mapping
from contextlib import suppress
from dataclasses import dataclass, field, replace
from fnmatch import fnmatchcase
from typing import Any, Final

from kvagents.framework import (
    AttributeProblem,
    Config,
    Connection,
    Details,
    Input,
    Output,
    Plan,
    attribute_path,
    checker_for,
    read_bindings,
    read_input,
    read_output,
)
from kvagents.framework.toolbox.moved_in import entity_at
from kvagents.hass.adopted.parts import PARTS, STATE, AdoptedPart, attribute_part
from kvnode.core.path import Path
from kvnode.data.subtrees import SOURCES
from kvnode.model.sources import PartOf, Source

SCHEMA: Final = "agent-hass-adopted"
ADOPTED: Final = "adopted"
EXAMPLE_URLS: Final = "such as http://homeassistant.local or http://homeassistant.local:8123"
"""New installations of Home Assistant OS answer on port 80, and all others on 8123."""
SERVICES: Final = "services"
"""The binding for services and events has this name below ``adopted``, so that its errors concern no entity."""
CALLS: Final = Path(("home", "hass", "call"))
"""An event at ``DOMAIN.SERVICE`` below this path calls that service."""
EVENTS: Final = Path(("home", "hass", "event"))
TRIGGERS: Final = EVENTS / ("device",)
"""A device trigger sends an event at its name below this path."""
NOTIFY: Final = Path(("home", "notify"))
"""A message at ``NAME`` below this path can go to the service ``notify.NAME``."""
MIRRORED: Final = (
    "counter",
    "input_boolean",
    "input_button",
    "input_datetime",
    "input_number",
    "input_select",
    "input_text",
)
"""The helpers whose copies follow Home Assistant during a trial."""
_CLASSES: Final = {"scene": "scene", "lock": "lock", "valve": "valve", "person": "person", "device_tracker": "person"}
"""The domains that say more than any device class of theirs."""


@dataclass(frozen=True, slots=True)
class Adopted:
    """One part of an entity. `id` is that of the entity registry."""

    server: Connection
    entity: str
    id: str | None
    part_name: str
    input: Input | None
    output: Output | None
    attribute: str | None = None
    """The attribute that it shows, unless it is one of the usual parts."""

    @property
    def domain(self) -> str:
        """The domain of the entity, which a rename cannot change."""
        return self.entity.partition(".")[0]

    @property
    def part(self) -> AdoptedPart:
        """The way in which it is read and set."""
        return PARTS[self.domain][self.part_name] if self.attribute is None else attribute_part(self.attribute)


@dataclass(frozen=True, slots=True)
class ServiceCalls:
    """Service calls to Home Assistant, and the types of `events` that are forwarded from it."""

    server: Connection
    events: tuple[str, ...]
    triggers: Mapping[str, Mapping[str, Any]] = field(default_factory=dict)
    """The device triggers to forward, by name."""
    notify: tuple[str, ...] = ()
    """The notify services that deliver the messages at their names."""
    helpers: Mapping[str, Path] = field(default_factory=dict)
    """The copies of imported helpers, by entity."""


def is_allowed(service: str, allowed: Iterable[str]) -> bool:
    """Return True if a service matches one of these patterns, such as ``notify.*``."""
    return any(fnmatchcase(service, pattern) for pattern in allowed)


def read_plan(config: Config) -> Plan[Adopted | ServiceCalls]:
    """Plan a binding for each part, and one for services. The root of `config` is the entry ``adopted``."""
    config = checker_for(SCHEMA).in_seconds(config)
    plan = read_bindings(config, _read, checker_for(SCHEMA).problems(config))
    bindings = {(path / SERVICES if path == config.root else path): spec for path, spec in plan.bindings.items()}
    return Plan({path: spec for path, spec in bindings.items() if not _is_taken_over(spec, config)}, plan.problems)


def _is_taken_over(spec: Adopted | ServiceCalls, config: Config) -> bool:
    """Return True if a device that was adopted directly now provides the path that stands for this entity."""
    if isinstance(spec, ServiceCalls):
        return False
    path = spec.input.dest if spec.input is not None else spec.output and spec.output.state
    if not path or not (entity_at(path) or "").startswith(f"{spec.domain}."):
        return False
    source = Source.from_value(config.tree.get(SOURCES / path))
    return source is not None and not source.agent.startswith("hass/")


def _read(config: Config, path: Path) -> Adopted | ServiceCalls | None:
    attributes = config.inherited(path)
    if path != config.root and "part" not in config.own(path):
        return None
    if "url" not in config.own(config.root):
        raise AttributeProblem("url", f"give {config.root} the address of Home Assistant, {EXAMPLE_URLS}")
    server = Connection(config.root, config.own(config.root)["url"].rstrip("/"))
    if path == config.root:
        events, notify = (tuple(attributes.get(key, ())) for key in ("events", "notify"))
        helpers = {entity: attribute_path("helpers", text) for entity, text in attributes.get("helpers", {}).items()}
        for entity in helpers:
            if entity.partition(".")[0] not in MIRRORED:
                raise AttributeProblem("helpers", f"{entity} is not of one of these domains: {', '.join(MIRRORED)}")
        return ServiceCalls(server, events, attributes.get("triggers", {}), notify, helpers)
    entity, name = attributes.get("entity", ""), attributes["part"]
    parts = PARTS.get(entity.partition(".")[0])
    if parts is None:
        raise AttributeProblem("entity", f"expected an entity of one of these domains: {', '.join(sorted(PARTS))}")
    attribute = config.own(path).get("attribute")
    if name not in parts and attribute is None:
        raise AttributeProblem("part", f"{entity} has the parts {', '.join(parts)}")
    part = parts[name] if attribute is None else attribute_part(attribute)
    details = _details(config, attributes)
    input, output = read_input(config, path, speaks=True), read_output(config, path, is_action=part.is_action)
    if output is not None and part.call is None:
        raise AttributeProblem("src", f"the {name} of {entity} cannot be set")
    if input is not None and part.read is None:
        raise AttributeProblem("dest", f"the {name} of {entity} cannot be read; use state")
    if input is None and output is None:
        raise AttributeProblem("dest", "give the path of the value, such as home.hall.lamp")
    return Adopted(
        server,
        entity,
        attributes.get("id"),
        name,
        input and replace(input, details=details, is_event=part.is_event),
        output and replace(output, details=details),
        attribute,
    )


def _details(config: Config, attributes: dict[str, Any]) -> Details:
    given = attributes.get("device")
    device = None if given is None else PartOf.from_value({**given, "path": attribute_path("device", given["path"])})
    if device is not None and "members" in attributes:
        points = config.read_once(_points_by_entity, config.root)
        device = replace(device, members=tuple(points[name] for name in attributes["members"] if name in points))
    device_class = _CLASSES.get(attributes["entity"].partition(".")[0], attributes.get("device_class"))
    return Details(attributes.get("min"), attributes.get("max"), device, attributes.get("category"), device_class)


def _points_by_entity(config: Config, root: Path) -> dict[str, Path]:
    """Return the main value of each adopted entity."""
    points = {}
    for path in config.below(root):
        own = config.own(path)
        if own.get("part") == STATE and "dest" in own:
            with suppress(AttributeProblem):  # that entry reports it
                points[config.inherited(path).get("entity", "")] = attribute_path("dest", own["dest"])
    return points

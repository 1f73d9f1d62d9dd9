"""The points and devices that result when the MQTT agent adopts some announcements. Nothing runs."""

from __future__ import annotations

import json
from collections.abc import Mapping
from typing import Any

from kvagents.framework import Config
from kvagents.framework.planning.declare import sources_of
from kvagents.framework.toolbox.adoption import element_of
from kvagents.mqtt.adoption.devices import devices_in
from kvagents.mqtt.adoption.entries import Adoption, area_of
from kvagents.mqtt.agent import Mqtt
from kvnode.core.path import Path
from kvnode.data.subtrees import SOURCES
from kvnode.model.points import Points

ROOT = Path(("agent", "mqtt", "house"))


def adopted_entries(messages: Mapping[str, str]) -> tuple[dict[Path, Any], dict[Path, Any]]:
    """Adopt devices into ``home``. Return the agent's entries, and those below ``@.about``."""
    adoption, entries, declared = Adoption(ROOT, {}), {}, {}
    for device in devices_in(messages, "homeassistant")[0]:
        dest = adoption.dest(device, Path(("home",)))
        entries |= {row.path: row.entry for row in adoption.rows(device, device.entities, dest) if row.entry}
        declared |= area_of(device, dest)
    return entries, declared


def declarations(messages: Mapping[str, str]) -> dict[Path, Any]:
    """Return the entries below ``@.sources`` and ``@.about`` for devices that are adopted into ``home``."""
    entries, declared = adopted_entries(messages)
    agent = Mqtt()
    for spec in agent.plan(Config(ROOT, entries)).bindings.values():
        sources = sources_of("mqtt/house", agent.flows(spec))
        declared |= {SOURCES / path: source.value() for path, source in sources.items()}
    return declared


def points_of(entries: Mapping[Path, Any]) -> Points:
    """Return an index of these entries."""
    points = Points()
    for path, value in entries.items():
        points.take(path, value)
    return points


def announce(name: str, entities: Mapping[str, tuple[str, Mapping[str, Any]]], **device: str) -> dict[str, str]:
    """Return the announcements of a device. Each entity is a platform and settings, whose topics get a prefix."""
    id, messages = element_of(name), {}
    for key, (platform, settings) in entities.items():
        config = {"unique_id": f"{id}_{key}", "state_topic": key, **settings}
        config |= {field: f"things/{id}/{topic}" for field, topic in config.items() if field.endswith("topic")}
        config["device"] = {"identifiers": [id], "name": name, **device}
        messages[f"homeassistant/{platform}/{id}/{key}/config"] = json.dumps(config)
    return messages

"""Groups the entities of all discovery messages into devices. Pure."""

from __future__ import annotations

import math
from collections import Counter
from collections.abc import Callable, Iterator, Mapping
from contextlib import suppress
from dataclasses import dataclass, field
from typing import Any, Final

from kvagents.mqtt.discovery import Entity, entities, entity_of, map_in
from kvagents.mqtt.platforms import NotUnderstood
from kvagents.mqtt.tree.paths import path_of
from kvnode.core.path import Path

from . import shelly, tasmota

_DETAILS: Final = {"name": "name", "maker": "manufacturer", "model": "model", "area": "suggested_area"}


@dataclass(slots=True)
class AnnouncedDevice:
    """An announced device. Its `details` may have ``name``, ``maker``, ``model`` and ``area``."""

    id: str
    details: dict[str, str] = field(default_factory=dict)
    entities: list[Entity] = field(default_factory=list)

    @property
    def name(self) -> str:
        """The announced name, or else one from the discovery topic."""
        return self.details.get("name") or self.entities[0].device

    def row(self) -> dict[str, Any]:
        """Return the device for a list."""
        names = [entity.name for entity in self.entities]
        return {"id": self.id, **{key: self.details.get(key) for key in _DETAILS}, "name": self.name, "entities": names}


def places(prefix: str) -> list[Path]:
    """Return the subtrees that hold discovery messages. Raises TopicError."""
    return [path_of(topic) for topic in (prefix, tasmota.PREFIX, shelly.PREFIX)]


def devices_in(
    messages: Mapping[str, str],
    prefix: str,
    times: Mapping[str, float] | None = None,
    check: Callable[[Entity], None] = lambda entity: None,
) -> tuple[list[AnnouncedDevice], dict[str, str]]:
    """Return the devices that these messages announce, and the reason for each topic that was not understood.

    If two topics announce one entity, as after a rename in Z-Wave JS UI, the later of their `times` counts.
    `check` raises NotUnderstood for an entity whose message is to be ignored.
    """
    found: dict[str, Entity] = {}
    problems = {}
    for topic in sorted(messages, key=lambda topic: ((times or {}).get(topic, math.inf), topic)):
        try:
            announced = list(_entities(topic, messages, prefix))
            for entity in announced:
                check(entity)
            found |= {entity.id: entity for entity in announced}
        except NotUnderstood as error:
            problems[topic] = str(error)
    devices: list[AnnouncedDevice] = []
    by_identifier: dict[str, AnnouncedDevice] = {}
    for entity in sorted(found.values(), key=lambda entity: entity.topic):
        described = map_in(entity.settings, "device")
        identifiers = _identifiers(described) or [entity.device]
        device = next((by_identifier[one] for one in identifiers if one in by_identifier), None)
        if device is None:
            devices.append(device := AnnouncedDevice(identifiers[0]))
        by_identifier |= dict.fromkeys(identifiers, device)
        device.details |= {key: str(described[name])[:200] for key, name in _DETAILS.items() if described.get(name)}
        device.entities.append(entity)
    for device in devices:
        device.entities = list(_named(device))
        with suppress(NotUnderstood):
            if (action := _action_of(device)) is not None:
                check(action)
                device.entities.append(action)
    return devices, problems


def refused_devices(messages: Mapping[str, str], prefix: str, problems: Mapping[str, str]) -> list[dict[str, Any]]:
    """Return a row for each device in the readable messages that have `problems`, with the reason as ``refused``."""
    devices, _ = devices_in({topic: messages[topic] for topic in problems}, prefix)
    return [{**device.row(), "refused": problems[device.entities[0].topic]} for device in devices]


def _named(device: AnnouncedDevice) -> Iterator[Entity]:
    """Name the entities again. Often only the first has the name of its device, and ids tell equal names apart.

    A rename arrives one message at a time, so an entity's id is read with the device's name in the same message.
    """
    counts = Counter(entity.name for entity in device.entities)
    for entity in device.entities:
        is_ambiguous = counts[entity.name] > 1 and "default_entity_id" in entity.settings
        settings = {**entity.settings, "name": None} if is_ambiguous else entity.settings
        device_name = str(map_in(settings, "device").get("name") or device.name)
        yield entity_of(entity.topic, entity.component, device_name, entity.key, settings)


def _action_of(device: AnnouncedDevice) -> Entity | None:
    """Join the triggers of a remote into one event that names the key and the gesture, unless it announces one."""
    triggers = [entity for entity in device.entities if _is_action_trigger(entity)]
    if not triggers or any(entity.name.lower() == "action" for entity in device.entities):
        return None
    topic = triggers[0].settings["topic"]
    payloads = sorted({str(one.settings["payload"]) for one in triggers if one.settings["topic"] == topic})
    settings = {"type": "action", "topic": topic, "event_types": payloads, "unique_id": f"{device.id} action"}
    return entity_of(triggers[0].topic, "device_automation", device.name, "action", settings)


def _is_action_trigger(entity: Entity) -> bool:
    settings = entity.settings
    is_plain = {"topic", "payload"} <= settings.keys() and "value_template" not in settings
    return entity.component == "device_automation" and settings.get("type") == "action" and is_plain


def _entities(topic: str, messages: Mapping[str, str], prefix: str) -> Iterator[Entity]:
    if topic.startswith(f"{tasmota.PREFIX}/"):
        if topic.endswith("/config"):
            yield from tasmota.tasmota_entities(
                topic, messages[topic], messages.get(topic.removesuffix("config") + "sensors")
            )
    elif topic.startswith(f"{shelly.PREFIX}/"):
        yield from shelly.shelly_entities(topic, messages[topic])
    elif topic.startswith(f"{prefix}/"):
        yield from entities(topic, messages[topic], len(prefix.split("/")))


def _identifiers(device: Mapping[str, Any]) -> list[str]:
    given, connections = device.get("identifiers") or [], device.get("connections")
    pairs = [pair for pair in connections if isinstance(pair, list) and pair] if isinstance(connections, list) else []
    return [str(one)[:200] for one in [*(given if isinstance(given, list) else [given]), *(pair[-1] for pair in pairs)]]

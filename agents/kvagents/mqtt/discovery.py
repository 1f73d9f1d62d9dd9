"""Derives bindings from the retained discovery messages that devices publish for Home Assistant. Pure.

A discovery message has all that a binding needs: where a value is published, what it means, and where commands go.
Templates are supported only to select a field: ``{{ value_json.a['b'] | float | round(1) }}``.
"""

from __future__ import annotations

import json
import re
from collections.abc import Iterator, Mapping
from dataclasses import dataclass
from typing import Any, Final

from kvagents.mqtt.session.topics import fits
from kvnode.core.path import Path
from kvnode.data.kinds import Kind, kinds

ABBREVIATIONS: Final = {
    "avty": "availability",
    "avty_t": "availability_topic",
    "bri_cmd_t": "brightness_command_topic",
    "bri_scl": "brightness_scale",
    "cmd_t": "command_topic",
    "cmd_tpl": "command_template",
    "cmps": "components",
    "dev": "device",
    "dev_cla": "device_class",
    "ids": "identifiers",
    "o": "origin",
    "obj_id": "object_id",
    "p": "platform",
    "pl_lock": "payload_lock",
    "pl_off": "payload_off",
    "pl_on": "payload_on",
    "pl_unlk": "payload_unlock",
    "pos_clsd": "position_closed",
    "pos_open": "position_open",
    "pos_t": "position_topic",
    "pos_tpl": "position_template",
    "set_pos_t": "set_position_topic",
    "set_pos_tpl": "set_position_template",
    "stat_locked": "state_locked",
    "stat_off": "state_off",
    "stat_on": "state_on",
    "stat_t": "state_topic",
    "stat_unlocked": "state_unlocked",
    "stat_val_tpl": "state_value_template",
    "t": "topic",
    "uniq_id": "unique_id",
    "unit_of_meas": "unit_of_measurement",
    "val_tpl": "value_template",
}
_CLASSES: Final = {
    "door": "open", "garage_door": "open", "window": "open", "opening": "open", "moving": "motion",
    "presence": "presence", "occupancy": "presence", "moisture": "leak", "gas": "smoke", "heat": "problem",
}  # fmt: skip
"""Kinds for binary sensor device classes whose names differ."""
_SCALES: Final = {
    ("kW", "W"): 1000, ("Wh", "kWh"): 0.001, ("MWh", "kWh"): 1000, ("mV", "V"): 0.001, ("mA", "A"): 0.001,
    ("L", "m³"): 0.001, ("mbar", "hPa"): 1, ("min", "s"): 60, ("h", "s"): 3600, ("cm", "m"): 0.01, ("mm", "m"): 0.001,
}  # fmt: skip
"""Factors from an announced unit to the unit of a kind."""
_TEMPLATE: Final = re.compile(r"\{\{\s*value(?P<json>_json(?P<path>[^|}]*))?\s*(?P<filters>(?:\|[^|}]*)*)\}\}")
_STEP: Final = re.compile(r"\.(\w+)|\[\s*'([^']*)'\s*\]|\[\s*\"([^\"]*)\"\s*\]|\[\s*(\d+)\s*\]")
_FILTER: Final = re.compile(r"\|\s*(?:float|int|round)\s*(?:\([^()]*\)\s*)?")
_VALUE: Final = r"\{\{\s*(?:value|position)\s*\}\}"
_IN_FIELD: Final = re.compile(rf'\{{\s*"([^"]+)"\s*:\s*("?){_VALUE}\2\s*\}}')
_BINARY: Final = frozenset({"binary_sensor", "switch", "light", "fan", "lock"})
_WRITTEN: Final = frozenset({"switch", "light", "fan", "lock", "number", "select", "cover"})
_READ: Final = frozenset({"sensor", "binary_sensor"})


class NotUnderstood(ValueError):
    """A discovery message that cannot be expressed as a binding. The error text is one line."""


@dataclass(frozen=True, slots=True)
class Entity:
    """An announced value: its component, such as ``sensor``, and its settings with abbreviations expanded."""

    topic: str
    component: str
    device: str
    name: str
    settings: Mapping[str, Any]


def entities(topic: str, payload: str, prefix_levels: int = 1) -> Iterator[Entity]:
    """Return the announced entities; none for other messages or kvnode's own. Raises NotUnderstood."""
    parts = topic.split("/")[prefix_levels:]
    if len(parts) < 3 or parts[-1] != "config":
        return
    try:
        settings = _expanded(json.loads(payload))
    except (ValueError, RecursionError):
        raise NotUnderstood("not JSON") from None
    if not isinstance(settings, dict) or _map(settings, "origin").get("name") == "kvnode":
        return
    device = str(_map(settings, "device").get("name") or parts[-2])
    if parts[0] != "device":
        yield _entity(topic, parts[0], device, parts[-2], settings)
        return
    shared = {key: value for key, value in settings.items() if key != "components"}
    for key, component in _map(settings, "components").items():
        if isinstance(component, dict) and len(component) > 1:
            yield _entity(topic, str(component.get("platform")), device, str(key), {**shared, **component})


def _entity(topic: str, component: str, device: str, key: str, settings: dict[str, Any]) -> Entity:
    base = settings.get("~")
    if isinstance(base, str):
        settings = _based(settings, base)
    name = settings.get("name") or settings.get("device_class") or str(settings.get("object_id") or key)
    return Entity(topic, component, device, _without(str(name), device), settings)


def _without(name: str, device: str) -> str:
    """Strip the device's name from the start of an entity's name."""
    short = name[len(device) :].strip(" _-") if name.lower().startswith(device.lower()) else name
    return short or name


def _expanded(value: Any) -> Any:
    if isinstance(value, dict):
        return {ABBREVIATIONS.get(key, key): _expanded(item) for key, item in value.items()}
    return [_expanded(item) for item in value] if isinstance(value, list) else value


def _based(value: Any, base: str) -> Any:
    """Expand ``~`` to the base topic, including in the nested list of availability topics."""
    if isinstance(value, dict):
        return {key: _based(item, base) for key, item in value.items()}
    if isinstance(value, list):
        return [_based(item, base) for item in value]
    if not isinstance(value, str):
        return value
    return base + value[1:] if value.startswith("~") else value[:-1] + base if value.endswith("~") else value


def _map(settings: Mapping[str, Any], key: str) -> Mapping[str, Any]:
    found = settings.get(key)
    return found if isinstance(found, dict) else {}


# -- bindings ------------------------------------------------------------------------------------------------------


def place_of(entity: Entity) -> tuple[str, str]:
    """Return the names of the device and the entity as path elements."""
    return _element(entity.device), _element(entity.name)


def _element(text: str) -> str:
    return re.sub(r"[^\w]+", "_", text.strip().lower()).strip("_") or "value"


def binding_of(entity: Entity, dest: Path, src: Path) -> dict[str, Any]:
    """Return the entry that reads this value into `dest` and sets it from `src`. Raises NotUnderstood."""
    settings = entity.settings
    if entity.component not in _WRITTEN | _READ:
        raise NotUnderstood(f"{entity.component}s are not adopted")
    is_cover = entity.component == "cover"
    state = settings.get("position_topic" if is_cover else "state_topic")
    if not isinstance(state, str):
        raise NotUnderstood("it has no state topic")
    binding: dict[str, Any] = {"topic": state, "dest": str(dest)}
    is_json = settings.get("schema") == "json"
    template = settings.get("position_template" if is_cover else "state_value_template")
    field = ["state"] if is_json else _field(template or settings.get("value_template"))
    if field:
        binding["field"] = field[0] if len(field) == 1 and "." not in str(field[0]) else field
    binding |= _meaning(entity)
    if command := _command(entity):
        binding |= {**command, "src": str(src)}
    if available := _available(settings):
        binding["available"] = available
    return binding


def is_control(entity: Entity) -> bool:
    """Return True if the entity takes commands."""
    return entity.component in _WRITTEN and bool(entity.settings.keys() & {"command_topic", "set_position_topic"})


def _command(entity: Entity) -> dict[str, str]:
    """Return the attributes for commands; none if a binding cannot produce the payload that the device expects."""
    settings, name = entity.settings, "set_position" if entity.component == "cover" else "command"
    topic, template = settings.get(f"{name}_topic"), str(settings.get(f"{name}_template") or "").strip()
    states, commands = _words(entity)
    if not is_control(entity) or not isinstance(topic, str) or states != commands:
        return {}
    if settings.get("schema") == "json":
        return {"command_topic": topic, "command_field": "state"}
    if found := _IN_FIELD.fullmatch(template):
        return {"command_topic": topic, "command_field": found[1]}
    return {"command_topic": topic} if not template or re.fullmatch(_VALUE, template) else {}


def _words(entity: Entity) -> tuple[list[str], list[str]]:
    """Return the words for true and false in states, and those in commands."""
    settings, is_lock = entity.settings, entity.component == "lock"
    verbs = ("lock", "unlock") if is_lock else ("on", "off")
    commands = [_word(settings.get(f"payload_{verb}", verb.upper())) for verb in verbs]
    defaults = {"locked": "LOCKED", "unlocked": "UNLOCKED"} if is_lock else dict(zip(verbs, commands, strict=True))
    return [_word(settings.get(f"state_{name}", word)) for name, word in defaults.items()], commands


def _meaning(entity: Entity) -> dict[str, Any]:
    """Return the attributes for an entity's kind, conversion and table."""
    settings, found = entity.settings, _kind(entity)
    meaning: dict[str, Any] = {} if found is None else {"kind": found.name}
    if entity.component in _BINARY:
        (on, off), _ = _words(entity)
        return {**meaning, "table": {on: True, off: False}}
    closed, opened = settings.get("position_closed", 0), settings.get("position_open", 100)
    if isinstance(closed, int) and isinstance(opened, int) and (closed, opened) != (0, 100):
        meaning["expr"] = f"round((value - {closed}) * 100 / {opened - closed})"
        meaning["inverse"] = f"round({closed} + value * {opened - closed} / 100)"
    unit = settings.get("unit_of_measurement")
    if not isinstance(unit, str) or (found is not None and found.unit == unit):
        return meaning
    if found is None or found.unit is None:
        return {**meaning, "unit": unit}
    if unit == "°F" and found.unit == "°C":
        return {**meaning, "expr": "(value - 32) / 1.8", "inverse": "value * 1.8 + 32"}
    if (unit, found.unit) not in _SCALES:
        return {"unit": unit}
    scale = _SCALES[unit, found.unit]
    return meaning if scale == 1 else {**meaning, "scale": scale}


def _word(value: Any) -> str:
    return str(value).lower() if isinstance(value, bool) else str(value)


def _kind(entity: Entity) -> Kind | None:
    """Return the kind that matches an entity's component and device class."""
    wanted = str(entity.settings.get("device_class") or "")
    if entity.component == "binary_sensor":
        return kinds().get(_CLASSES.get(wanted, wanted))
    if entity.component in ("switch", "light", "fan", "lock", "cover"):
        return kinds().get(entity.component)
    if entity.component == "select":
        return kinds().get("choice")
    for kind in kinds().values():
        if (
            wanted
            and kind.hass is not None
            and kind.hass.device_class == wanted
            and kind.hass.component == entity.component
        ):
            return kind
    return None


def _field(template: Any) -> list[str | int]:
    """Return the field that a template selects; empty for the whole payload. Raises NotUnderstood."""
    if not template:
        return []
    found = _TEMPLATE.fullmatch(str(template).strip())
    if found is None or _FILTER.sub("", found["filters"]).strip():
        raise NotUnderstood(f"its template does more than select a field: {str(template)[:80]}")
    path = (found["path"] or "").strip()
    steps = list(_STEP.finditer(path))
    if "".join(step[0] for step in steps) != path or (found["json"] and not steps):
        raise NotUnderstood(f"its template does more than select a field: {str(template)[:80]}")
    return [int(step[4]) if step[4] else step[1] or step[2] or step[3] for step in steps]


def _available(settings: Mapping[str, Any]) -> str | None:
    """Return the last availability topic. Earlier ones describe gateways, not the device itself."""
    if isinstance(topic := settings.get("availability_topic"), str):
        return topic
    listed = settings.get("availability")
    listed = listed if isinstance(listed, list) else [listed]
    topics = [item["topic"] for item in listed if isinstance(item, dict) and isinstance(item.get("topic"), str)]
    return topics[-1] if topics else None


def is_meant(entity: Entity, levels: tuple[str, ...]) -> bool:
    """Return True if the entity's value topics match a filter."""
    topics = (entity.settings.get(key) for key in ("state_topic", "position_topic"))
    return any(isinstance(topic, str) and fits(levels, topic) for topic in topics)

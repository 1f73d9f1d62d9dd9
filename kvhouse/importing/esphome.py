"""Converts the ESPHome boards that Home Assistant has stored. Each is adopted whole, and its key becomes a secret."""

from __future__ import annotations

from collections.abc import Collection
from typing import Any, Final

from kvagents.framework.toolbox.adoption import element_of, without_device
from kvagents.framework.toolbox.moved_in import HOME, MAIN_BELOW, attributes_for_unit, entity_at
from kvhouse.importing.draft import Draft
from kvnode.core.path import Path
from kvnode.model.device_classes import meaning_of

_PORT: Final = 6053
_PARTS: Final = {
    **dict.fromkeys(("sensor", "binary_sensor", "switch", "number", "select", "lock", "button", "event"), ()),
    "light": ("brightness", "colour_temp", "colour", "effect"),
    "cover": ("position", "move", "stop", "tilt", "status"),
    "climate": ("mode", "setpoint", "temperature", "humidity", "preset", "fan_mode", "action"),
    "fan": ("speed", "preset"),
}
"""The domains that the esphome agent serves, with their parts."""


def add_esphome(draft: Draft) -> None:
    """Add an agent key for each board, and note which entities are its own."""
    for stored in draft.source.integrations:
        data = stored.get("data")
        if stored.get("domain") != "esphome" or stored.get("disabled_by") or not isinstance(data, dict):
            continue
        host, name = data.get("host"), data.get("device_name")
        if not isinstance(host, str):
            draft.left.append(f"esphome: {stored.get('title')}: it has no address")
            continue
        element = element_of(str(name or host))
        while (key := f"esphome.house.{element}") in draft.agents:
            element += "_2"
        board = {"adopt_device": name, "host": host, "port": None if data.get("port") == _PORT else data.get("port")}
        draft.agents[key] = {word: value for word, value in board.items() if value} | {
            "dest": f"home.esphome.{element}"
        }
        keys = {"key": data.get("noise_psk"), "password": data.get("password")}
        if secret := {word: value for word, value in keys.items() if value}:
            draft.secrets.setdefault("esphome", {})[name or host] = secret
        records = [one for one in draft.source.registry if one.get("config_entry_id") == stored.get("entry_id")]
        draft.board_entities |= {str(one["entity_id"]): (key, str(stored.get("title")), one) for one in records}
        areas = (draft.source.folder.definitions.areas.get(str(one["entity_id"])) for one in records)
        labels = {"name": stored.get("title"), "area": next(filter(None, areas), None)}
        draft.board_labels[HOME / ("esphome", element)] = {word: str(text) for word, text in labels.items() if text}


def board_value(draft: Draft, path: Path, written: Collection[Path]) -> dict[str, Any] | None:
    """Return the value that binds a path of the rules to its board, or None if no board can provide it."""
    entity = entity_at(path) or ""
    domain, part = entity.partition(".")[0], str(path[3]) if len(path) > 3 else ""
    if entity not in draft.board_entities or domain not in _PARTS or (part and part not in _PARTS[domain]):
        return None
    key, title, record = draft.board_entities[entity]
    definitions = draft.source.folder.definitions
    name = element_of(without_device(str(record.get("original_name") or ""), title) or domain)
    is_main = not part or (domain == "cover" and part == MAIN_BELOW[domain])
    conversion = _conversion(domain, part, definitions.classes.get(entity, ""), definitions.units.get(entity), draft)
    if conversion and domain != "sensor":
        return None  # its limits would be in the wrong unit
    labels = {"name": definitions.titles.get(entity), "area": definitions.areas.get(entity)} if not part else {}
    own: dict[str, Any] = {word: text for word, text in labels.items() if text}
    own |= {"unit": conversion.pop("unit")} if conversion else {}
    is_set = path in written or (domain in ("switch", "light", "fan") and not part)
    return (
        own
        | ({"set": True} if is_set else {})
        | {key: {"entity": name if is_main else f"{name}.{part}", "domain": domain, **conversion}}
    )


def _conversion(domain: str, part: str, device_class: str, unit: str | None, draft: Draft) -> dict[str, Any]:
    """Return the attributes that give a point the unit which Home Assistant showed, and which the rules assume."""
    if domain == "climate" and part in ("setpoint", "temperature"):
        return attributes_for_unit("temperature", None, draft.source.folder.definitions.degrees)
    meaning = meaning_of(device_class, unit or "", is_setting=domain == "number")
    return attributes_for_unit(meaning.kind, meaning.unit, unit)

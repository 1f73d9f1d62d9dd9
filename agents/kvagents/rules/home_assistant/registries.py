"""Joins the registries of entities, devices and areas. Pure."""

from __future__ import annotations

import re
from collections.abc import Mapping, Sequence
from typing import Any, Final

from kvagents.rules.home_assistant.definitions import Definitions

Records = Sequence[Mapping[str, Any]]
_COLOURS: Final = {"hs", "xy", "rgb", "rgbw", "rgbww"}
_EFFECT: Final = 4
"""A bit of a light's ``supported_features``."""


def add_registries(
    definitions: Definitions, entities: Records, devices: Records, areas: Records, version: tuple[int, int] = (1, 1)
) -> None:
    """Add the name, the area and the abilities of each entity, and the entities of each area, device and label."""
    devices_by_id = {device["id"]: device for device in devices}
    areas_by_id = {area["id"]: area for area in areas}
    for record in entities:
        entity = str(record["entity_id"])
        definitions.registry[record["id"]] = entity
        device = devices_by_id.get(record.get("device_id"), {})
        parent = devices_by_id.get(device.get("parent_device_id"), {})
        area = areas_by_id.get(record.get("area_id") or device.get("area_id") or parent.get("area_id"), {})
        _describe(definitions, entity, record)
        if title := _title(record, device, version):
            definitions.titles[entity] = title
        if area:
            definitions.areas[entity] = str(area["name"])
        if record.get("disabled_by"):
            continue
        places = [("all", "")]
        if not record.get("hidden_by"):
            places += [("label_id", label) for label in record.get("labels") or ()]
        if not record.get("hidden_by") and not record.get("entity_category"):
            places += [("device_id", record.get("device_id") or ""), ("device_id", parent.get("id", ""))]
            places += [("area_id", area.get("id", "")), ("floor_id", area.get("floor_id") or "")]
            places += [("label_id", label) for owner in (device, area) for label in owner.get("labels") or ()]
            if (device or area) and entity not in definitions.everyday:
                definitions.everyday[entity] = (record.get("capabilities") or {}).get("options")
        for key, name in places:
            if name or key == "all":
                definitions.places.setdefault((key, name), []).append(entity)


def _title(record: Mapping[str, Any], device: Mapping[str, Any], version: tuple[int, int]) -> str:
    """Return the friendly name. Since version 1.24 of the registry, each name is stored without that of its device."""
    whole = str(device.get("name_by_user") or device.get("name") or "")
    name = record.get("name")
    original = str(record.get("original_name") or "")
    if version < (1, 24):
        return str(name or (f"{whole} {original}" if record.get("has_entity_name") else original)).strip()
    if record.get("compat_name") is not None:
        return str(record["compat_name"])
    if whole and not record.get("has_entity_name"):
        original = re.sub(rf"^{re.escape(whole)}([ :-]+|$)", "", original, flags=re.IGNORECASE)
    return f"{whole} {original if name is None else name}".strip()


def _describe(definitions: Definitions, entity: str, record: Mapping[str, Any]) -> None:
    domain = entity.partition(".")[0]
    chosen = (record.get("options") or {}).get(domain, {})
    if unit := chosen.get("unit_of_measurement") or record.get("unit_of_measurement"):
        definitions.units[entity] = unit.replace("\u03bc", "\u00b5")
    if device_class := record.get("device_class") or record.get("original_device_class"):
        definitions.classes[entity] = str(device_class)
    modes = set((record.get("capabilities") or {}).get("supported_color_modes") or ())
    if domain == "light" and modes:
        abilities = {
            "brightness": modes - {"onoff"},
            "colour_temp": modes & {"color_temp", *_COLOURS},
            "colour": modes & {"color_temp", *_COLOURS},  # Home Assistant converts each into the other
            "effect": record.get("supported_features", 0) & _EFFECT,
        }
        definitions.lacking[entity] = {part for part, has in abilities.items() if not has}

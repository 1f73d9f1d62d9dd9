"""Reads from an announcement what an entity is for. Pure."""

from __future__ import annotations

import re
from collections.abc import Mapping
from typing import Any, Final

from .parts import EntitySettings

_OWN_CLASS: Final = ("scene", "lock", "valve")
"""The platforms that say more than any device class of theirs."""
_WITH_CLASS: Final = ("cover", "switch", "button", "binary_sensor")
_PROPERTY: Final = re.compile(r"/set/(\w+)$")
_CONTROLS: Final = re.compile(
    r"(state|(main_|relay_)?switch|relay|plug|usb|valve(_state)?|pump|alarm|trigger|feed|system_mode|pilot_wire_mode|"
    r"target_temperature|current_heating_setpoint|fan_speed|position|valve_position)(_?l?\d+)*"
)
"""The properties of Zigbee2MQTT with which a device does its job."""


def device_class_of(entity: Mapping[str, Any]) -> str | None:
    """Return the device class for an entity's points, where it says more than their kind."""
    settings = EntitySettings(entity)
    platform, given = settings.text("platform"), settings.text("device_class")
    if platform in _OWN_CLASS:
        return platform
    return given or None if platform in _WITH_CLASS or given == "moisture" else None


def is_main_feature(platform: str, name: str, settings: Mapping[str, Any]) -> bool:
    """Return True for a switch that is announced with the name null, but gets a `name` from its topic or its id."""
    return platform in ("switch", "valve", "siren") and name != platform and settings.get("name", "") is None


def is_option(entity: Mapping[str, Any], device_id: str) -> bool:
    """Return True for an option of a Zigbee2MQTT device, such as "Auto close". Most are announced without a category.

    A device's own state is set at ``.../set``, and any other property at ``.../set/PROPERTY``.
    """
    settings = EntitySettings(entity)
    is_simple = settings.text("platform") in ("switch", "select", "number", "text", "button")
    if not (is_simple and device_id.startswith("zigbee2mqtt_")):
        return False
    found = _PROPERTY.search(settings.text("command_topic"))
    return found is not None and _CONTROLS.fullmatch(found[1]) is None

"""The platforms of Home Assistant's MQTT integration: how an entity's settings become points. Pure.

An entity has one or more *parts*, such as a light's switch and its brightness, and each part is a point. A part reads
the same messages, and publishes the same payloads, as the entity does in Home Assistant.
"""

from __future__ import annotations

from collections.abc import Callable, Iterator, Mapping
from typing import Any, Final

from . import climate, covers, lights, simple
from .parts import STATE, AnnouncedPart, Context, EntitySettings, NotUnderstood

__all__ = ["STATE", "AnnouncedPart", "Context", "NotUnderstood", "left_out", "parts_of"]

_PLATFORMS: Final[dict[str, Callable[[EntitySettings], Iterator[AnnouncedPart]]]] = {
    "binary_sensor": simple.binary_sensor,
    "button": simple.button,
    "climate": climate.climate,
    "cover": covers.cover,
    "device_automation": simple.trigger,
    "event": simple.event,
    "fan": climate.fan,
    "humidifier": climate.humidifier,
    "light": lights.light,
    "lock": simple.lock,
    "notify": simple.text,
    "number": simple.number,
    "scene": simple.button,
    "select": simple.select,
    "sensor": simple.sensor,
    "siren": simple.siren,
    "switch": simple.switch,
    "text": simple.text,
    "update": simple.update,
    "valve": covers.valve,
    "water_heater": climate.climate,
}
_LEFT_OUT: Final = {
    "json_attributes_topic": "its extra attributes",
    "available_tones": "its tones",
    "white_command_topic": "its white mode",
    "code_format": "its code",
    "support_duration": "its duration",
    "support_volume_set": "its volume",
}
_CHOICES: Final = (
    ("effect", "effect_list", "its effect, which has no list"),
    ("effect_command_topic", "effect_list", "its effect, which has no list"),
    ("preset_mode_command_topic", "preset_modes", "its preset, which has no list"),
)


def parts_of(settings: Mapping[str, Any]) -> dict[str, AnnouncedPart]:
    """Return an entity's parts by name. Its platform is one of the settings. Raises :class:`NotUnderstood`."""
    platform = str(settings.get("platform"))
    if platform not in _PLATFORMS:
        raise NotUnderstood(f"the platform {platform} is not supported")
    parts = {part.name: part for part in _PLATFORMS[platform](EntitySettings(settings)) if part.readers or part.write}
    if not parts:
        raise NotUnderstood("it has neither a state topic nor a command topic")
    return parts


def left_out(settings: Mapping[str, Any]) -> list[str]:
    """Name the features of an entity that no part provides."""
    found = [what for key, what in _LEFT_OUT.items() if settings.get(key)]
    found += [what for key, options, what in _CHOICES if settings.get(key) and not settings.get(options)]
    modes = settings.get("supported_color_modes")
    has_white = isinstance(modes, list) and ("white" in modes or "rgbww" in modes)
    return [*found, "its white channels"] if has_white or settings.get("rgbww_command_topic") else found

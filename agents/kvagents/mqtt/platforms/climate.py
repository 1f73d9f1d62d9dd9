"""Thermostats, water heaters, humidifiers and fans."""

from __future__ import annotations

import math
from collections.abc import Iterator
from typing import Any, Final

from kvagents.framework.toolbox.checks import one_of, within
from kvnode.model.device_classes import meaning_of

from .covers import span_of
from .parts import STATE, UNKNOWN, AnnouncedPart, EntitySettings, Keys, choice, control, either, numbers, words, writer

_MODES: Final = ("auto", "off", "cool", "heat", "dry", "fan_only")
_HEATER_MODES: Final = ("eco", "electric", "gas", "heat_pump", "high_demand", "performance", "off")
_ACTIONS: Final = ("off", "preheating", "heating", "cooling", "drying", "idle", "fan", "defrosting", "humidifying")
_CHOICES: Final = {
    "fan_mode": ("auto", "low", "medium", "high"),
    "swing_mode": ("on", "off"),
    "swing_horizontal_mode": ("on", "off"),
}
_SETPOINTS: Final = {"temperature": "setpoint", "temperature_low": "setpoint_low", "temperature_high": "setpoint_high"}


def _keys(settings: EntitySettings, name: str, template: str = "state") -> Keys:
    """Name the settings of a feature."""
    state_template = _template(settings, f"{name}_{template}_template")
    return f"{name}_state_topic", state_template, f"{name}_command_topic", f"{name}_command_template"


def _template(settings: EntitySettings, key: str) -> str:
    is_thermostat = settings.text("platform") in ("climate", "water_heater")
    return settings.first(key, "value_template") if is_thermostat else key


def climate(settings: EntitySettings) -> Iterator[AnnouncedPart]:
    """A thermostat or a water heater."""
    is_heater = settings.text("platform") == "water_heater"
    modes = settings.texts("modes", _HEATER_MODES if is_heater else _MODES)
    yield choice("mode", settings, _keys(settings, "mode"), modes, "climate")
    yield from _temperatures(settings, (43.3, 60) if is_heater else (7, 35))
    yield from _humidities(settings, 30, 99)
    for name, default in _CHOICES.items():
        yield choice(name, settings, _keys(settings, name), settings.texts(f"{name}s", default))
    if presets := settings.texts("preset_modes"):
        yield _preset(settings, ("none", *(name for name in presets if name != "none")))
    power = writer(settings.sender("power_command_topic", "power_command_template"), either(*settings.on_off()))
    yield AnnouncedPart("power", (), power, "switch")


def _preset(settings: EntitySettings, presets: tuple[str, ...]) -> AnnouncedPart:
    keys = _keys(settings, "preset_mode", "value")
    parse = words({UNKNOWN: "none", **{name: name for name in presets}})
    return control("preset", settings, keys, parse, one_of(presets), kind="choice", options=presets)


def _temperatures(settings: EntitySettings, usual: tuple[float, float]) -> Iterator[AnnouncedPart]:
    is_fahrenheit = settings.text("temperature_unit").endswith("F")
    meaning = meaning_of("temperature", "°F" if is_fahrenheit else "°C")
    step = settings.number("temp_step", 1.0) if is_fahrenheit else 0
    parse = numbers(meaning.to_tree)
    low = meaning.to_tree(settings.number("min_temp", meaning.to_device(usual[0])))
    high = meaning.to_tree(settings.number("max_temp", meaning.to_device(usual[1])))

    def target(value: Any) -> float:
        degrees = float(meaning.to_device(within(value, low, high)))
        return round(round(degrees / step) * float(step), 2) if step > 0 else degrees  # 21.5 °C would be 70.7 °F

    for feature, name in _SETPOINTS.items():
        yield control(name, settings, _keys(settings, feature), parse, target, kind="setpoint", min=low, max=high)
    readers = settings.readers("current_temperature_topic", _template(settings, "current_temperature_template"), parse)
    yield AnnouncedPart("temperature", readers, kind="temperature")


def _humidities(settings: EntitySettings, least: float, most: float) -> Iterator[AnnouncedPart]:
    """The humidity, its target, and the action that the device reports."""
    low, high = settings.number("min_humidity", least), settings.number("max_humidity", most)

    def target(value: Any) -> int:
        return int(within(value, low, high))

    keys = _keys(settings, "target_humidity")
    yield control("target_humidity", settings, keys, numbers(), target, kind="percent", min=low, max=high)
    template = _template(settings, "current_humidity_template")
    yield AnnouncedPart("humidity", settings.readers("current_humidity_topic", template, numbers()), kind="humidity")
    actions = words({name: name for name in _ACTIONS})
    template = _template(settings, "action_template")
    yield AnnouncedPart("action", settings.readers("action_topic", template, actions), kind="text")


def _switch(settings: EntitySettings, kind: str) -> AnnouncedPart:
    on, off = settings.on_off()
    keys = ("state_topic", "state_value_template", "command_topic", "command_template")
    return control(STATE, settings, keys, words({off: False, on: True}), either(on, off), kind=kind)


def humidifier(settings: EntitySettings) -> Iterator[AnnouncedPart]:
    """A humidifier or a dehumidifier."""
    yield _switch(settings, "switch")
    yield from _humidities(settings, 0, 100)
    yield choice("mode", settings, _keys(settings, "mode"), settings.texts("modes"))


def fan(settings: EntitySettings) -> Iterator[AnnouncedPart]:
    """A fan with its speed in percent, its preset, its oscillation and its direction."""
    yield _switch(settings, "fan")
    span = span_of(settings.number("speed_range_min", 1) - 1, settings.number("speed_range_max", 100))
    keys, parse = _keys(settings, "percentage", "value"), numbers(span.percent)
    reset = settings.text("payload_reset_percentage", UNKNOWN)

    def speed(value: Any) -> int:
        return math.ceil(span.value(int(within(value, 0, 100))))

    yield control("speed", settings, keys, lambda text: None if text == reset else parse(text), speed, kind="percent")
    yield choice("preset", settings, _keys(settings, "preset_mode", "value"), settings.texts("preset_modes"))
    yield choice("direction", settings, _keys(settings, "direction", "value"), ("forward", "reverse"))
    on, off = (settings.text(f"payload_oscillation_{word}", f"oscillate_{word}") for word in ("on", "off"))
    keys = _keys(settings, "oscillation", "value")
    yield control("oscillation", settings, keys, words({off: False, on: True}), either(on, off), kind="switch")

"""The parts of each platform's entities: how they are read from a state, and how they are set. Pure.

Names and units are those of adopted MQTT devices.
"""

from __future__ import annotations

import math
from collections.abc import Callable, Iterable, Iterator
from enum import Enum
from operator import attrgetter
from typing import Any, Final, NamedTuple

import aioesphomeapi as api
from aioesphomeapi import ClimateFeature, LightColorCapability

from kvagents.framework.planning.profiles import MAIN
from kvagents.framework.toolbox.checks import CHANNELS, one_of, rgb_of, truth, within
from kvnode.model.device_classes import BINARY_KINDS, HALF_OPEN, MEASUREMENT, Meaning, meaning_of

UNCHANGED: Final = object()
"""The reading of a part that has nothing to report, such as a lock that is still turning."""
Command = dict[str, Any]
"""The arguments for the platform's command in aioesphomeapi."""
_ON: Final = attrgetter("state")
_LOCKED: Final = {"locked": True, "unlocked": False, "open": False, "jammed": None, "none": None}
_MOVING: Final = {api.CoverOperation.IS_OPENING: "opening", api.CoverOperation.IS_CLOSING: "closing"}
_DEGREES: Final = {api.TemperatureUnit.FAHRENHEIT: "°F", api.TemperatureUnit.KELVIN: "K"}
_MIREDS: Final = 1_000_000
_TUNABLE: Final = LightColorCapability.COLOR_TEMPERATURE | LightColorCapability.COLD_WARM_WHITE


class EntityPart(NamedTuple):
    """One point of an entity. `read` returns None if the board has no value, and `write` raises Failed."""

    name: str
    kind: str | None
    read: Callable[[Any], Any] | None
    write: Callable[[Any], Command] | None = None
    unit: str | None = None
    min: float | None = None
    max: float | None = None
    options: tuple[str, ...] = ()
    may_be_target: bool = False


def _number(value: float) -> float | None:
    """Drop the noise of a 32-bit float. ESPHome uses NaN for a failed reading."""
    if not math.isfinite(value):
        return None
    return int(value) if value == int(value) and abs(value) < 2**53 else float(f"{value:.7g}")


def _measured(name: str, field: str, meaning: Meaning) -> EntityPart:
    def read(state: Any) -> Any:
        return meaning.to_tree(_number(getattr(state, field)))

    return EntityPart(name, meaning.kind, read, unit=meaning.unit, may_be_target=meaning.may_be_target)


def _setting(name: str, field: str, meaning: Meaning, low: float, high: float) -> EntityPart:
    least, most = meaning.to_tree(_number(low)), meaning.to_tree(_number(high))
    limits = (-math.inf if least is None else least, math.inf if most is None else most)
    part = _measured(name, field, meaning)
    return part._replace(write=lambda value: {field: meaning.to_device(within(value, *limits))}, min=least, max=most)


def _switch(name: str, kind: str, field: str = "state") -> EntityPart:
    return EntityPart(name, kind, attrgetter(field), lambda value: {field: truth(value)})


def _word(option: Enum | str | None) -> str:
    return option.name.lower() if isinstance(option, Enum) else option or ""


def _choice(
    name: str, field: str, offered: Iterable[Any], custom: Iterable[str] = (), kind: str = "choice"
) -> EntityPart:
    """A choice among texts or members of an enum. Thermostats have a second field for the `custom` ones."""
    commands = {_word(option): {field: option} for option in offered}
    commands |= {option: {f"custom_{field}": option} for option in custom}
    check = one_of(tuple(commands))

    def read(state: Any) -> Any:
        word = getattr(state, f"custom_{field}", "") or _word(getattr(state, field))
        return word if word in commands else UNCHANGED

    return EntityPart(name, kind, read, lambda value: commands[check(value)], options=tuple(commands))


def _sensor(info: api.SensorInfo) -> Iterator[EntityPart]:
    meaning = meaning_of(info.device_class, info.unit_of_measurement, state_class=_word(info.state_class))
    yield _measured(MAIN, "state", meaning)


def _numeric(info: api.NumberInfo) -> Iterator[EntityPart]:
    meaning = meaning_of(info.device_class, info.unit_of_measurement, is_setting=True)
    yield _setting(MAIN, "state", meaning, info.min_value, info.max_value)


def _lock(info: api.LockInfo) -> Iterator[EntityPart]:
    def write(value: Any) -> Command:
        return {"command": api.LockCommand.LOCK if truth(value) else api.LockCommand.UNLOCK}

    yield EntityPart(MAIN, "lock", lambda state: _LOCKED.get(_word(state.state), UNCHANGED), write)
    if info.supports_open:
        yield EntityPart("open", "button", None, lambda value: {"command": api.LockCommand.OPEN})


def _cover(info: api.CoverInfo) -> Iterator[EntityPart]:
    def percent(field: str) -> Callable[[Any], Any]:
        return lambda state: None if _number(getattr(state, field)) is None else round(getattr(state, field) * 100)

    def move(value: Any) -> Command:
        position = within(value, 0, 100) if info.supports_position else int(one_of(("0", "100"))(value))
        return {"position": position / 100}

    def status(state: Any) -> str:
        return _MOVING.get(state.current_operation, "open" if state.position else "closed")

    def position(state: Any) -> Any:
        is_between = not info.supports_position and state.current_operation in _MOVING
        return HALF_OPEN if is_between else percent("position")(state)

    yield EntityPart(MAIN, "cover", position, move)
    yield EntityPart("move", "move", None, lambda value: {"position": 0.0 if truth(value) else 1.0})
    yield EntityPart("status", "text", status)
    if info.supports_stop:
        yield EntityPart("stop", "button", None, lambda value: {"stop": True})
    if info.supports_tilt:
        yield EntityPart("tilt", "percent", percent("tilt"), lambda value: {"tilt": within(value, 0, 100) / 100})


def _fan(info: api.FanInfo) -> Iterator[EntityPart]:
    steps = info.supported_speed_count

    def set_speed(value: Any) -> Command:
        level = math.ceil(within(value, 0, 100) * steps / 100)
        return {"state": True, "speed_level": level} if level else {"state": False}

    yield _switch(MAIN, "fan")
    if info.supports_speed and steps:
        yield EntityPart(
            "speed", "percent", lambda state: state.speed_level * 100 // steps if state.state else 0, set_speed
        )
    if info.supports_oscillation:
        yield _switch("oscillation", "switch", "oscillating")
    if info.supports_direction:
        yield _choice("direction", "direction", api.FanDirection)
    if info.supported_preset_modes:
        yield _choice("preset", "preset_mode", info.supported_preset_modes)


def _climate(info: api.ClimateInfo) -> Iterator[EntityPart]:
    # Firmware with an API before 1.13 has separate flags.
    features = info.feature_flags or info.supported_feature_flags_compat(api.APIVersion(1, 12))
    unit = _DEGREES.get(info.temperature_unit or api.TemperatureUnit.CELSIUS, "°C")
    setting = meaning_of("temperature", unit, is_setting=True), info.visual_min_temperature, info.visual_max_temperature
    needs_range = features & ClimateFeature.REQUIRES_TWO_POINT_TARGET_TEMPERATURE
    yield _choice("mode", "mode", info.supported_modes, kind="climate")
    if not needs_range:
        yield _setting("setpoint", "target_temperature", *setting)
    if needs_range or features & ClimateFeature.SUPPORTS_TWO_POINT_TARGET_TEMPERATURE:
        yield _setting("setpoint_low", "target_temperature_low", *setting)
        yield _setting("setpoint_high", "target_temperature_high", *setting)
    if features & ClimateFeature.SUPPORTS_CURRENT_TEMPERATURE:
        yield _measured("temperature", "current_temperature", meaning_of("temperature", unit, state_class=MEASUREMENT))
    if features & ClimateFeature.SUPPORTS_CURRENT_HUMIDITY:
        yield _measured("humidity", "current_humidity", Meaning("humidity"))
    if features & ClimateFeature.SUPPORTS_TARGET_HUMIDITY:
        yield _setting("target_humidity", "target_humidity", Meaning("percent"), 0, 100)
    if features & ClimateFeature.SUPPORTS_ACTION:
        yield EntityPart("action", "text", lambda state: _word(state.action))
    choices = (
        _choice("preset", "preset", info.supported_presets, info.supported_custom_presets),
        _choice("fan_mode", "fan_mode", info.supported_fan_modes, info.supported_custom_fan_modes),
        _choice("swing_mode", "swing_mode", info.supported_swing_modes),
    )
    yield from (choice for choice in choices if choice.options)


def _light(info: api.LightInfo) -> Iterator[EntityPart]:
    def mode_with(capability: int) -> int:
        """Return the simplest colour mode that has it, or 0."""
        return min((mode for mode in info.supported_color_modes if mode & capability), key=int.bit_count, default=0)

    def dim(value: Any) -> Command:
        return {"state": True, "brightness": value / 100} if within(value, 0, 100) else {"state": False}

    yield _switch(MAIN, "light")
    if mode_with(LightColorCapability.BRIGHTNESS):
        yield EntityPart(
            "brightness", "brightness", lambda state: round(state.brightness * 100) if state.state else 0, dim
        )
    if (mode := mode_with(_TUNABLE)) and 0 < info.min_mireds < info.max_mireds:
        yield _colour_temp(mode, info.min_mireds, info.max_mireds)
    if mode := mode_with(LightColorCapability.RGB):
        yield _colour(mode)
    if info.effects:
        yield _choice("effect", "effect", info.effects)


def _whites(mode: int, cold: float, warm: float) -> Command:
    """Set the white channels that a colour mode has."""
    if mode & LightColorCapability.COLD_WARM_WHITE:
        return {"cold_white": cold, "warm_white": warm}
    return {"white": max(cold, warm)} if mode & LightColorCapability.WHITE else {}


def _colour_temp(mode: int, coldest: float, warmest: float) -> EntityPart:
    def read(state: api.LightState) -> Any:
        return round(_MIREDS / state.color_temperature) if state.color_temperature > 0 else UNCHANGED

    def write(value: Any) -> Command:
        mireds = min(max(_MIREDS / within(value, 1, _MIREDS), coldest), warmest)
        cold, warm = warmest - mireds, mireds - coldest
        command = {"state": True, "color_mode": mode, "color_temperature": mireds}
        if mode & LightColorCapability.RGB:  # or the colour would be mixed in
            command["color_brightness"] = 0.0
        return command | _whites(mode, cold / max(cold, warm), warm / max(cold, warm))

    return EntityPart(
        "colour_temp", "colour_temp", read, write, min=round(_MIREDS / warmest), max=round(_MIREDS / coldest)
    )


def _colour(mode: int) -> EntityPart:
    """The board scales its strongest channel to 1, and keeps the factor apart."""

    def read(state: api.LightState) -> dict[str, int]:
        return {name: round(getattr(state, name) * state.color_brightness * 255) for name in CHANNELS}

    def write(value: Any) -> Command:
        rgb = rgb_of(value)
        scaled = tuple(channel / max(*rgb, 1) for channel in rgb)
        command = {"state": True, "color_mode": mode, "rgb": scaled, "color_brightness": max(rgb) / 255}
        return command | _whites(mode, 0.0, 0.0)

    return EntityPart("colour", None, read, write)


PLATFORMS: Final[dict[str, tuple[type | None, Callable[[Any], Iterable[EntityPart]]]]] = {
    "binary_sensor": (api.BinarySensorState, lambda info: [EntityPart(MAIN, BINARY_KINDS.get(info.device_class), _ON)]),
    "button": (None, lambda info: [EntityPart(MAIN, "button", None, lambda value: {})]),
    "climate": (api.ClimateState, _climate),
    "cover": (api.CoverState, _cover),
    "event": (
        api.Event,
        lambda info: [EntityPart(MAIN, "text", attrgetter("event_type"), options=tuple(info.event_types))],
    ),
    "fan": (api.FanState, _fan),
    "light": (api.LightState, _light),
    "lock": (api.LockEntityState, _lock),
    "number": (api.NumberState, _numeric),
    "select": (api.SelectState, lambda info: [_choice(MAIN, "state", info.options)]),
    "sensor": (api.SensorState, _sensor),
    "switch": (api.SwitchState, lambda info: [_switch(MAIN, "switch")]),
    "text_sensor": (api.TextSensorState, lambda info: [EntityPart(MAIN, "text", _ON)]),
}
"""For each platform, the class of its states and the function that returns an entity's parts."""

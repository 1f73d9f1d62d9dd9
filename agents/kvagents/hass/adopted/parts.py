"""The points of an entity: how each is read from the state, and which service sets it. Pure.

An entity's own state is its part ``state``. The names of the other parts are those of kvnode's device types.
"""

from __future__ import annotations

import math
from collections.abc import Callable, Mapping
from dataclasses import dataclass, field
from typing import Any, Final

from kvagents.framework import Failed, shown
from kvagents.framework.planning.fade import FADE, Fade
from kvagents.framework.toolbox.checks import CHANNELS, rgb_of, truth, within
from kvnode.data.text.times import aware_time
from kvnode.model.device_classes import HALF_OPEN, spelled
from kvnode.model.units import conversion

STATE: Final = "state"
UNAVAILABLE: Final = "unavailable"
UNKNOWN: Final = "unknown"
UNCHANGED: Final = object()
"""The reading of a part that has nothing to report, such as a lock that is still turning."""
SET_POSITION: Final = 4
"""A bit of ``supported_features``, for covers and valves."""


@dataclass(frozen=True, slots=True)
class EntityState:
    """The state of an entity."""

    text: str
    attributes: Mapping[str, Any] = field(default_factory=dict)

    def supports(self, feature: int) -> bool:
        """Return True if any of these bits of ``supported_features`` is set."""
        features = self.attributes.get("supported_features")
        return isinstance(features, int) and bool(features & feature)

    @property
    def unit(self) -> str | None:
        """The unit of the state, as kvnode spells it."""
        unit = self.attributes.get("unit_of_measurement")
        return spelled(unit) if isinstance(unit, str) else None


Call = tuple[str, dict[str, Any]]
"""A service of the entity's domain, and its data."""


@dataclass(frozen=True, slots=True)
class AdoptedPart:
    """One point of an entity. `read` returns None if the value is not known; both functions raise Failed.

    `kind` is None where it follows from the device class. `needs` are bits of ``supported_features``, and `attribute`
    is the name of the same value in Home Assistant.
    """

    kind: str | None
    read: Callable[[EntityState], Any] | None = None
    call: Callable[[Any, EntityState], Call] | None = None
    needs: int = 0
    attribute: str | None = None
    answer_s: float = 5.0
    is_action: bool = False
    is_event: bool = False


def to_unit(value: Any, old: str | None, new: str | None) -> Any:
    """Convert a number. Raises Failed if the units measure different things."""
    if old == new or old is None or new is None or type(value) not in (int, float):
        return value
    convert = conversion(old, new)
    if convert is None:
        raise Failed("conversion", f"{old} cannot be converted to {new}; adopt the entity again")
    return convert(value)


def has_occurred(before: EntityState | None, after: EntityState) -> bool:
    """Return True if a button was pressed, an event has happened, or a script was started.

    The state is the time of the last occurrence, so one that is merely restored does not count.
    """
    if before is None or before.text in (UNAVAILABLE, after.text):
        return False
    return after.text not in (UNAVAILABLE, UNKNOWN, "off")


# -- readings ------------------------------------------------------------------------------------------------------


def _words(**values: Any) -> Callable[[EntityState], Any]:
    def read(state: EntityState) -> Any:
        if state.text not in values:
            raise Failed("bad_reading", f"Home Assistant reports {shown(state.text)}")
        return values[state.text]

    return read


def _as_number(given: Any) -> float:
    try:
        number = float(given)
    except (TypeError, ValueError, OverflowError):
        number = math.nan
    if not math.isfinite(number):
        raise Failed("bad_reading", f"Home Assistant reports {shown(given)}, which is not a number")
    return int(number) if number.is_integer() and abs(number) < 2**53 else number


def is_numeric(state: EntityState) -> bool:
    """Return True if a sensor's state is a number."""
    return state.unit is not None or "state_class" in state.attributes


def _sensor(state: EntityState) -> Any:
    if state.attributes.get("device_class") == "timestamp":
        return aware_time(state.text)
    return _as_number(state.text) if is_numeric(state) else state.text


def _text(state: EntityState) -> str:
    return state.text


def _time(state: EntityState) -> str:
    """Read an ``input_datetime``. A time of day is written as in the tree."""
    return state.text if state.attributes.get("has_date") else state.text.removesuffix(":00")


def _attribute(name: str, otherwise: Any = None) -> Callable[[EntityState], Any]:
    return lambda state: otherwise if state.attributes.get(name) is None else _as_number(state.attributes[name])


def _label(name: str) -> Callable[[EntityState], Any]:
    """Read a text that is often absent, such as the title of a song."""
    return lambda state: str(state.attributes.get(name) or "")


def _volume(state: EntityState) -> Any:
    level = state.attributes.get("volume_level")
    return UNCHANGED if level is None else round(_as_number(level) * 100)


def _brightness(state: EntityState) -> Any:
    level = state.attributes.get("brightness")
    if state.text == "off" or level == 0:
        return 0
    return None if level is None else max(round(_as_number(level) / 2.55), 1)


def _colour(state: EntityState) -> Any:
    colour = state.attributes.get("rgb_color")
    return dict(zip(CHANNELS, colour, strict=False)) if isinstance(colour, list) else UNCHANGED


def _position(state: EntityState) -> Any:
    if state.attributes.get("current_position") is not None:
        return _as_number(state.attributes["current_position"])
    return _words(open=100, closed=0, opening=HALF_OPEN, closing=HALF_OPEN, stopped=HALF_OPEN)(state)


# -- commands ------------------------------------------------------------------------------------------------------


def _either(if_true: str, if_false: str) -> Callable[[Any, EntityState], Call]:
    return lambda value, state: (if_true if truth(value) else if_false, {})


def _with(service: str, key: str, check: Callable[[Any], Any] = within) -> Callable[[Any, EntityState], Call]:
    return lambda value, state: (service, {key: check(value)})


def _plain(service: str) -> Callable[[Any, EntityState], Call]:
    return lambda value, state: (service, {})


def _whole(value: Any) -> int:
    return round(within(value))


def _fade(value: Any, state: EntityState) -> Call:
    fade = Fade.from_value(value)
    _, features = switch_light(fade.features, state)
    return "turn_on" if fade.is_on else "turn_off", {"transition": fade.seconds, **features}


def switch_light(features: Mapping[str, Any], state: EntityState) -> Call:
    """Return the call that switches a light on, with these values for its parts."""
    data: dict[str, Any] = {}
    for name, given in features.items():
        call = PARTS["light"][name].call
        assert call is not None
        data |= call(given, state)[1]
    return "turn_on", data


def _set_time(value: Any, state: EntityState) -> Call:
    key = "".join(part for part in ("date", "time") if state.attributes.get(f"has_{part}"))
    return "set_datetime", {key: str(value)}


def _move_cover(value: Any, state: EntityState) -> Call:
    position = _whole(value)
    if state.supports(SET_POSITION):
        return "set_cover_position", {"position": position}
    if position not in (0, 100):
        raise Failed("bad_value", "this cover only opens and closes: set it to 100 or 0")
    return ("open_cover" if position else "close_cover"), {}


# -- the table -----------------------------------------------------------------------------------------------------

_TRAVEL_S: Final = 120.0
_ON: Final = _words(on=True, off=False)
_TURN: Final = _either("turn_on", "turn_off")
_SWITCH: Final = {STATE: AdoptedPart("switch", _ON, _TURN)}
_NUMBER: Final = {STATE: AdoptedPart(None, lambda state: _as_number(state.text), _with("set_value", "value"))}
_SELECT: Final = {STATE: AdoptedPart("choice", _text, _with("select_option", "option", str))}
_TEXT: Final = {STATE: AdoptedPart("text", _text, _with("set_value", "value", str))}
_STATUS: Final = {STATE: AdoptedPart("text", _text)}
_PERSON: Final = {
    STATE: AdoptedPart("presence", lambda state: state.text == "home"),
    "zone": AdoptedPart("text", _text),
}


def _button(service: str) -> dict[str, AdoptedPart]:
    return {STATE: AdoptedPart("button", lambda state: True, _plain(service), is_action=True, is_event=True)}


def _action(service: str, needs: int) -> AdoptedPart:
    return AdoptedPart("button", None, _plain(service), needs, is_action=True)


def _option(service: str, attribute: str, needs: int) -> AdoptedPart:
    return AdoptedPart("text", _label(attribute), _with(service, attribute, str), needs, attribute)


PARTS: Final[Mapping[str, Mapping[str, AdoptedPart]]] = {
    "sensor": {STATE: AdoptedPart(None, _sensor)},
    **{domain: {STATE: AdoptedPart(None, _ON)} for domain in ("binary_sensor", "calendar", "schedule", "update")},
    **dict.fromkeys(("switch", "input_boolean", "siren", "humidifier", "remote"), _SWITCH),
    **dict.fromkeys(("number", "input_number", "counter"), _NUMBER),
    "input_datetime": {STATE: AdoptedPart("text", _time, _set_time)},
    **dict.fromkeys(("select", "input_select"), _SELECT),
    **dict.fromkeys(("text", "input_text"), _TEXT),
    **dict.fromkeys(("person", "device_tracker"), _PERSON),
    **dict.fromkeys(("button", "input_button"), _button("press")),
    **dict.fromkeys(("scene", "script"), _button("turn_on")),
    **dict.fromkeys(("alarm_control_panel", "lawn_mower", "timer", "water_heater", "weather"), _STATUS),
    "zone": {STATE: AdoptedPart(None, lambda state: _as_number(state.text))},
    "media_player": {
        **_STATUS,
        "power": AdoptedPart("switch", lambda state: state.text not in ("off", "standby"), _TURN, 128 | 256),
        "volume": AdoptedPart(
            "percent", _volume, _with("volume_set", "volume_level", lambda value: within(value) / 100), 4
        ),
        "source": _option("select_source", "source", 2048),
        "play": _action("media_play", 16384),
        "pause": _action("media_pause", 1),
        "stop": _action("media_stop", 4096),
        "title": AdoptedPart("text", _label("media_title")),
        "artist": AdoptedPart("text", _label("media_artist")),
        "content_type": AdoptedPart("text", _label("media_content_type")),
        "app_id": AdoptedPart("text", _label("app_id")),
        "app_name": AdoptedPart("text", _label("app_name")),
        "album": AdoptedPart("text", _label("media_album_name")),
    },
    "vacuum": {
        **_STATUS,
        "start": _action("start", 8192),
        "pause": _action("pause", 4),
        "stop": _action("stop", 8),
        "dock": _action("return_to_base", 16),
    },
    "event": {STATE: AdoptedPart("button", lambda state: state.attributes.get("event_type"), is_event=True)},
    "light": {
        STATE: AdoptedPart("light", _ON, _TURN),
        "brightness": AdoptedPart(
            "brightness", _brightness, _with("turn_on", "brightness_pct"), attribute="brightness"
        ),
        "colour_temp": AdoptedPart(
            "colour_temp",
            _attribute("color_temp_kelvin", UNCHANGED),
            _with("turn_on", "color_temp_kelvin", _whole),
            attribute="color_temp_kelvin",
        ),
        "colour": AdoptedPart(None, _colour, _with("turn_on", "rgb_color", rgb_of), attribute="rgb_color"),
        "effect": _option("turn_on", "effect", 4),
        FADE: AdoptedPart(None, None, _fade, 32, is_action=True),
    },
    "fan": {
        STATE: AdoptedPart("fan", _ON, _TURN),
        "speed": AdoptedPart(
            "percent", _attribute("percentage", 0), _with("set_percentage", "percentage", _whole), 1, "percentage"
        ),
        "preset": _option("set_preset_mode", "preset_mode", 8),
    },
    "lock": {
        STATE: AdoptedPart(
            "lock",
            _words(locked=True, unlocked=False, open=False, locking=UNCHANGED, unlocking=UNCHANGED, opening=UNCHANGED),
            _either("lock", "unlock"),
            answer_s=30.0,
        )
    },
    "cover": {
        STATE: AdoptedPart("cover", _position, _move_cover, attribute="current_position", answer_s=_TRAVEL_S),
        "status": AdoptedPart("text", _text),
        "move": AdoptedPart("move", None, _either("close_cover", "open_cover"), 3, is_action=True),
        "stop": _action("stop_cover", 8),
        "tilt": AdoptedPart(
            "percent",
            _attribute("current_tilt_position"),
            _with("set_cover_tilt_position", "tilt_position", _whole),
            128,
            "current_tilt_position",
            _TRAVEL_S,
        ),
    },
    "valve": {
        STATE: AdoptedPart(
            "switch",
            _words(open=True, closed=False, opening=UNCHANGED, closing=UNCHANGED),
            _either("open_valve", "close_valve"),
            answer_s=_TRAVEL_S,
        ),
        "position": AdoptedPart(
            "percent",
            _position,
            _with("set_valve_position", "position", _whole),
            SET_POSITION,
            "current_position",
            _TRAVEL_S,
        ),
    },
    "climate": {
        STATE: AdoptedPart("climate", _text, _with("set_hvac_mode", "hvac_mode", str)),
        "setpoint": AdoptedPart(
            "setpoint", _attribute("temperature"), _with("set_temperature", "temperature"), 1, "temperature"
        ),
        "temperature": AdoptedPart("temperature", _attribute("current_temperature"), attribute="current_temperature"),
        "humidity": AdoptedPart("humidity", _attribute("current_humidity"), attribute="current_humidity"),
        "action": AdoptedPart("text", _label("hvac_action"), attribute="hvac_action"),
        "preset": _option("set_preset_mode", "preset_mode", 16),
        "fan_mode": _option("set_fan_mode", "fan_mode", 8),
    },
}
"""The parts of each domain, by name."""


def attribute_part(name: str) -> AdoptedPart:
    """Return the part that shows an attribute as it is, or as text if it is a list or a map."""

    def read(state: EntityState) -> Any:
        value = state.attributes.get(name)
        return str(value) if isinstance(value, (list, dict)) else value

    return AdoptedPart(None, read, attribute=name)


def as_number_if_possible(value: Any) -> Any:
    """Read a text as a number, if it is one."""
    try:
        return _as_number(value) if isinstance(value, str) else value
    except Failed:
        return value


def unit_of(domain: str, part: str, state: EntityState, degrees: str) -> str | None:
    """Return the unit in which Home Assistant gives a part. `degrees` is its unit of temperature."""
    if domain == "climate" and part in ("setpoint", "temperature"):
        return degrees
    return state.unit if part == STATE else None

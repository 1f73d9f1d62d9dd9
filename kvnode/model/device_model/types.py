"""Decides the type of a group of points, its main part, and whether it is an entrance."""

from __future__ import annotations

import re
from collections.abc import Iterable, Mapping, Sequence
from typing import Final, NamedTuple

from kvnode.core.path import Path, typed
from kvnode.model.kinds import DeviceType, device_types
from kvnode.model.point import Point

from .functions import completed_by_kind, named_parts, part_of_kind
from .grouping import Group
from .model import Device
from .roles import PartRole
from .thermostats import HEATING

_DOOR: Final = re.compile(
    r"\b(gates?|doors?|opener|(garagen|hof|schiebe|roll|garten|einfahrts?|eingangs|scheunen|hallen|sektional)?tor)\b"
    r"|tür|tuer|öffner"
)
_AT_A_DOOR: Final = re.compile(
    r"(\b(light|lamp|chime|led|camera)s?|bell|licht|lampe|leuchte|beleuchtung|klingel|gong|kamera)\b"
)
"""A switch with such a word in its name opens nothing, although it is named after a door."""
_OPENER: Final = re.compile(r"\b(opener|buzzer|strike|relay|release|unlock|open)\b|öffn|oeffn|summer|antrieb|relais")
"""These outweigh such a word before them, as in "Doorbell gate relay"."""
_WINDOW: Final = re.compile(r"\b(window|skylight)s?\b|fenster|oberlicht")
_FURNITURE: Final = re.compile(
    r"\b(fridge|refrigerator|freezer|cupboard|cabinet|drawer|mailbox|letterbox)\b|schrank\b|schranktür|briefkasten"
)
_NOT_A_DOOR: Final = re.compile(r"\b(door (window )?sensor|window opener)\b")
_BLIND: Final = re.compile(r"\b(blind|shutter|curtain|shade|awning)s?\b|roll?laden|rollo|jalousie|vorhang|markise")
_WAY_THROUGH: Final = re.compile(r"(?<!shutter )\bdoors?\b|\w*t(ü|ue)r\w*")
"""A blind is named after the door that it shades. A shutter door is a gate."""
_VALVE: Final = re.compile(
    r"\b(valve|irrigation|watering|water timer|sprinkler|(water|gas) main|stopcock)\b|ventil\b|bewässerung|haupthahn"
)
_PLUG: Final = re.compile(r"\b(plug|socket|outlet|power (strip|point)|receptacle)s?\b|steckdose|stecker")
_PLAIN_PRESS: Final = re.compile(r"(single|toggle|click|press|_on)(_[a-z0-9]+)?$")
_NEXT_IN_LINE: Final = ("setpoint", "cover", "brightness", "move", "percent")
"""The kinds of the controls that stand for a function without its usual main part."""
_STATES: Final = ("smoke", "carbon_monoxide", "gas_leak", "leak", "open", "motion", "presence", "vibration")
_MEASUREMENTS: Final = (
    "moisture",
    "co2",
    "dust",
    "pressure",
    "temperature",
    "power",
    "energy",
    "humidity",
    "water",
    "gas",
)
_MODES: Final = ("pilot_wire_mode", "system_mode")
"""The choices with which a heater that has no thermostat is operated."""
_AFTERTHOUGHTS: Final = ("illuminance", "battery", "voltage", "problem", "text", "time", None)
_SENSED_CLASSES: Final = {"carbon_monoxide": "carbon_monoxide", "vibration": "vibration", "sound": "vibration"}


class Typed(NamedTuple):
    """A group's type and main part. With `is_guess`, the type was concluded from a name."""

    type: DeviceType
    main: Point | None
    is_guess: bool = False


class Names(NamedTuple):
    """The texts that may say what a device is, in lower case: its `own` names, its `place`, and its `model`."""

    own: tuple[str, ...]
    place: str
    model: str


def words_of(*texts: object) -> str:
    """Join texts and path elements to words in lower case."""
    text = typed(" ".join(map(str, texts)))
    return " ".join(re.findall(r"[^\W_]+", text.lower()))


def main_of(group: Group, roles: Mapping[Path, PartRole]) -> Point | None:
    """Return the point that stands for a group."""
    everyday = [point for point in group.points if roles[point.path].is_everyday]
    function = group.function
    if function is not None:
        own = [point for point in function.points if roles[point.path].is_everyday]
        if function.type is None:
            return function.points[0]
        if own and own[0].is_group and own[0].path == function.path:
            return own[0]
        parts = named_parts(function.type, function.path, own)
        setpoints = [point for point in own if point.kind_name == "setpoint"]
        is_single = len(setpoints) == 1 or any(point.path[-1] == "setpoint" for point in setpoints)
        if "setpoint" in parts and is_single and all(point.path != group.path for point in own):
            return parts["setpoint"]
        if function.type.main in parts:
            return parts[function.type.main]
        return parts.get(HEATING) or _next_in_line(own, roles)
    own_value = next((point for point in everyday if point.path == group.path), None)
    setpoints = [point for point in everyday if point.kind_name == "setpoint" and roles[point.path] is PartRole.CONTROL]
    if own_value is not None or len(setpoints) == 1:
        return own_value or setpoints[0]
    is_sensor = any(point.kind_name == "humidity" for point in everyday)  # some thermometers have a button
    candidates = [point for point in everyday if not (is_sensor and point.is_event)]
    if group.has_channels:  # their status reports are no reason for a further device
        candidates = [point for point in candidates if point.kind_name not in (None, "text") or point.is_event]
    return min(candidates, key=lambda point: importance(point, roles), default=None)


def _next_in_line(points: Sequence[Point], roles: Mapping[Path, PartRole]) -> Point | None:
    """Return the point that stands for a function without its usual main part."""
    for kind in _NEXT_IN_LINE:
        alike = [point for point in points if point.kind_name == kind]
        rivals = [point for point in alike if point.path[-1] == kind] or alike
        if len(rivals) == 1:
            return rivals[0]
    return min(points, key=lambda point: importance(point, roles), default=None)


def importance(point: Point, roles: Mapping[Path, PartRole]) -> tuple[int, int, bool, int]:
    """Rank the points of hardware without a function: detectors, then events, then measurements, then the rest."""
    sensed, name = _sensed(point), str(point.path[-1])
    if "disarmed" in point.options:
        rank = (0, 0)
    elif sensed in _STATES:
        rank = (1, _STATES.index(sensed))
    elif point.is_event and roles[point.path] is PartRole.READING:
        rank = (2, 0 if point.options else 1 if _PLAIN_PRESS.search(name) else 2)
    elif name in _MODES and roles[point.path] is PartRole.CONTROL:
        rank = (2, 3)
    elif sensed in _MEASUREMENTS:
        rank = (3, _MEASUREMENTS.index(sensed))
    elif sensed in _AFTERTHOUGHTS and not (sensed is None and point.unit):
        rank = (5, _AFTERTHOUGHTS.index(sensed))
    else:
        rank = (4, 0 if roles[point.path] is PartRole.READING else 1)
    return (*rank, name != point.kind_name, 0 if point.is_event else len(name))


def _sensed(point: Point) -> str | None:
    """Return the kind of a point, or its device class where that says more."""
    device_class = _class_of(point)
    if device_class == "gas" and point.kind_name == "problem":
        return "gas_leak"
    if device_class == "moisture" and point.kind_name == "percent":
        return "moisture"
    return _SENSED_CLASSES.get(device_class, point.kind_name)


def _class_of(point: Point) -> str:
    return (point.source.device_class if point.source else None) or ""


def type_of(group: Group, main: Point | None, stated: str | None, names: Names) -> Typed:
    """Return the type that a person has `stated`, or else the one that follows from the group's points or names."""
    types = device_types()
    if stated is not None and stated in types:
        return Typed(types[stated], main)
    if main is None:
        return Typed(types["other"], None)
    plain = _plain_type(group, main)
    if plain not in ("switch", "cover") and not (main.kind_name == "button" and main.command is not None):
        return Typed(types[plain], main)
    announced = next((type for type in types.values() if _class_of(main) in type.classes), None)
    if announced is not None and announced.name != "plug":  # a plug's class is often only a default
        return Typed(announced, main)
    if main.source is None:
        return Typed(types[plain], main)
    if modelled := _type_in(names.model, plain):
        return Typed(types[modelled], main)
    if announced is not None:
        return Typed(announced, main)
    if plain == "cover":
        names = _without_shaded_door(names)
    named = next(filter(None, (_type_in(name, plain) for name in names.own)), None)
    return Typed(types[named or plain], main, is_guess=named is not None)


def _plain_type(group: Group, main: Point) -> str:
    if group.function is not None and group.function.type is not None:
        return group.function.type.name
    kind = main.kind_name
    if kind == "lock" or (kind in ("switch", "light") and main.command is not None):
        return kind
    if kind == "presence" and (_class_of(main) == "person" or "people" in main.path[:-1]):
        return "person"
    if kind == "setpoint" and any(point.kind_name == "temperature" for point in group.points):
        return "climate"
    if main.is_event:
        return "remote" if main.command is None else "other"
    if main.command is not None and (main.source is not None or _sensed(main) not in (*_STATES, *_MEASUREMENTS)):
        return "other"
    return "meter" if kind in ("power", "energy") else "sensor"


def _type_in(words: str, plain: str) -> str | None:
    """Return the type that some words name, for a switch, a cover or a button."""
    if _names_a_door(words, plain) and not _BLIND.search(words):
        return "door"
    if plain == "switch" and _VALVE.search(words):
        return "valve"
    return "plug" if plain == "switch" and _PLUG.search(words) else None


def _without_shaded_door(names: Names) -> Names:
    """Drop the words for a door from the names of a cover, if one of them calls it a blind."""
    if not any(_BLIND.search(name) for name in names.own):
        return names
    own = tuple(_WAY_THROUGH.sub("", name) for name in names.own)
    return names._replace(own=own, place=_WAY_THROUGH.sub("", names.place))


def _names_a_door(words: str, plain: str) -> bool:
    words = _NOT_A_DOOR.sub("", words)
    if plain == "cover":
        return bool(_DOOR.search(words)) or "garage" in words
    *before, rest = _AT_A_DOOR.split(words)
    is_accessory = bool(before) and not _OPENER.search(rest)
    return bool(_DOOR.search(words)) and not is_accessory


def types_called(word: str) -> set[str]:
    """Return the names of the types that a word of a rule stands for, such as ``blinds``."""
    return {type.name for type in device_types().values() if word == type.name or word in type.words}


def opening_of(device: Device) -> str | None:
    """Return what a contact is fixed to: a ``window``, a ``door`` or ``furniture``. Only its names can tell."""
    if device.is_entrance or device.type.name == "door":
        return "door"
    words = words_of(device.name, device.path[-1])
    patterns = {"furniture": _FURNITURE, "window": _WINDOW, "door": _DOOR}
    return next((opening for opening, pattern in patterns.items() if pattern.search(words)), None)


def surely_lets_in(controls: Iterable[Point]) -> bool:
    """Return True if one of these controls is declared to be a lock, a door or an alarm panel."""
    classes = {"lock", *device_types()["door"].classes}
    return any(one.kind_name == "lock" or _class_of(one) in classes or "disarmed" in one.options for one in controls)


def may_let_in(controls: Sequence[Point], names: Names) -> bool:
    """Return True if the names suggest that a control opens a door. Buses such as KNX do not say what they move."""
    is_cover = any(point.kind_name in ("cover", "move") for point in controls)
    for point in controls:
        if point.kind_name not in ("switch", "button", "cover", "move"):
            continue
        if _class_of(point) in ("scene", *device_types()["cover"].classes):
            return False
        plain = "cover" if point.kind_name in ("cover", "move") else "switch"
        own = words_of(*point.path) if point is not controls[0] else ""
        called = names._replace(own=(*names.own, own))
        if is_cover:
            called = _without_shaded_door(called)
        place = called.place if plain == "cover" else ""
        if any(_names_a_door(f"{place} {words}", plain) for words in (*called.own, names.model)):
            return True
    return False


def part_names(type: DeviceType, group: Group, main: Point | None, everyday: Sequence[Point]) -> dict[Path, str]:
    """Return the names that a type has for the points of a group."""
    function = group.function
    parts: dict[str, Point] = {}
    if function is not None and function.type is not None:
        parts = named_parts(function.type, function.path, function.points)
    elif main is not None and type.main and (type.name, main.kind_name) != ("climate", "setpoint"):
        is_trigger = "trigger" in type.parts and main.kind_name in ("switch", "button")
        parts["trigger" if is_trigger else part_of_kind(type, main) or type.main] = main
    taken = {point.path for point in parts.values()}
    for point in everyday:
        name = type.aliases.get(str(point.path[-1]), str(point.path[-1]))
        if point.path not in taken and name in type.parts and type.parts[name] in (None, point.kind_name):
            parts.setdefault(name, point)
    distinctive = [point for point in everyday if point.kind_name not in ("button", "percent", "switch")]
    return {point.path: name for name, point in completed_by_kind(type, parts, distinctive).items()}

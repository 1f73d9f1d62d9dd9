"""Chooses the accessories of a bridge among the points of a house, and names and numbers them. Pure."""

from __future__ import annotations

import re
import zlib
from collections.abc import Collection, Iterator
from dataclasses import dataclass, field, replace
from ipaddress import IPv4Address
from typing import Final, NamedTuple
from unicodedata import category

from kvagents.homekit import services
from kvagents.homekit.services import PRESS, SENSORS, Parts, Service, Trait
from kvnode.core.path import Path, Pattern
from kvnode.data.about import About
from kvnode.data.devices import devices_of
from kvnode.data.points import Point, Points

MOST: Final = 149  # HomeKit takes 150 accessories from a bridge, which is one of them
_FIRST_AID: Final = 8  # the bridge has the number 1, and phones are known to fail with 7
_LONE_PARTS: Final = {"light": "switch", "brightness": "brightness", "fan": "switch", "cover": "position"}
_GESTURES: Final = {"single": 0, "press": 0, "click": 0, "short": 0, "double": 1, "hold": 2, "long": 2}
_DOOR: Final = re.compile(r"\b(gate|door|opener|(garagen|hof|schiebe|roll|garten|einfahrts?)?tor)\b|tür|tuer|öffner")


class Spec(NamedTuple):
    """The configuration of a bridge."""

    host: IPv4Address
    port: int
    patterns: tuple[Pattern, ...]
    excluded: tuple[Pattern, ...]
    doors: tuple[Path, ...]


@dataclass(frozen=True, slots=True)
class Thing:
    """An accessory. Phones attach rooms, scenes and automations to its number, `aid`."""

    path: Path
    name: str
    aid: int
    points: tuple[Point, ...]
    service: Service = field(compare=False)


def select(points: Points, spec: Spec, shown: Collection[int]) -> tuple[list[Thing], list[Path]]:
    """Return the accessories, those `shown` already first, and the ways into the house that are not named."""
    things: list[Thing] = []
    unnamed: list[Path] = []
    exact = {pattern.prefix for pattern in spec.patterns if pattern == Pattern.exact(pattern.prefix)}
    for path, type, parts in _groups(points):
        own = {path, *(part.path for part in parts.values())}
        is_door = not own.isdisjoint(spec.doors)
        is_named = is_door or not own.isdisjoint(exact)
        is_diagnostic = all(part.source and part.source.category for part in parts.values())
        is_hidden = is_diagnostic or path[:2] == ("home", "automation") or _matches(spec.excluded, own)
        if not is_named and (is_hidden or not _matches(spec.patterns, own)):
            continue
        for variant, service in _services(type, parts, is_door):
            name = clean(f"{_name(points, path, service.main)} {variant}")
            first = service.main.about.id or service.main.path
            origin = first if service.main.path == path else first.parent
            aid = _FIRST_AID + zlib.crc32(f"{service.name} {origin} {variant}".encode()) // 2
            if is_named or not _lets_in(path, name, service):
                things.append(Thing(path, name, aid, tuple(parts.values()), service))
            else:
                unnamed.append(path)
    numbered: dict[int, Thing] = {}
    for thing in sorted(things, key=lambda one: one.service.main.about.id is None):  # a renamed one was there first
        while thing.aid in numbered:
            thing = replace(thing, aid=thing.aid + 1)
        numbered[thing.aid] = thing
    return sorted(numbered.values(), key=lambda thing: thing.aid not in shown), unnamed


def _matches(patterns: Collection[Pattern], paths: Collection[Path]) -> bool:
    return any(pattern.matches(path) for pattern in patterns for path in paths)


def _groups(points: Points) -> Iterator[tuple[Path, str, Parts]]:
    """Yield the path, type and parts of each device, and then each other point with its kind."""
    paths = {*points.sources, *(path for path, about in points.abouts.items() if about.kind and path)}
    alone = {path: points.point(path) for path in sorted(paths, key=lambda path: path.key)}
    for path, device in devices_of(alone).items():
        parts, main = dict(device.parts), device.type.main
        if path in alone and alone[path].source is None and any(part.source for part in parts.values()):
            del parts[main], alone[path]  # its kind only groups the parts
            parts |= {main: alone[path / (main,)]} if path / (main,) in alone else {}
        if device.type.name != "climate" or "setpoint" in parts:
            for part in parts.values():
                alone.pop(part.path, None)
            yield path, device.type.name, parts
    for path, point in alone.items():
        yield path, point.kind_name or "", {_LONE_PARTS.get(point.kind_name or "", ""): point}


def _services(type: str, parts: Parts, is_door: bool) -> Iterator[tuple[str, Service]]:
    """Yield the services of a device or point. Where it has several, a word tells them apart."""
    if (point := parts.get("")) is not None:
        yield from _services_of_point(type, point, is_door)
    elif type in ("light", "brightness") and parts.keys() & {"switch", "brightness"}:
        yield "", services.light(parts)
    elif type == "cover" and parts.keys() & {"position", "move"}:
        yield "", services.cover(parts, is_gate=is_door)
    elif type == "fan" and parts.keys() & {"switch", "speed"}:
        yield "", services.fan(parts)
    elif type == "climate":
        yield "", services.climate(parts)


def _services_of_point(kind: str, point: Point, is_door: bool) -> Iterator[tuple[str, Service]]:
    if point.is_event and point.command is None:
        yield from _keys(point)
    elif kind == "lock" or (is_door and kind in ("switch", "button", "open") and point.command):
        yield "", services.lock(point)
    elif kind in SENSORS:
        name, reads = SENSORS[kind]
        yield "", Service(name, point, [Trait(trait, point, read) for trait, read in reads.items()])
    elif kind in ("switch", "button") and point.command:
        yield "", services.switch(point, True if point.is_event else None)
    elif "disarmed" in point.options:
        yield "", services.alarm(point)
    elif "scene" in str(point.path[-1]):
        yield from ((option, services.switch(point, option)) for option in point.options)


def _keys(point: Point) -> Iterator[tuple[str, Service]]:
    """Sort events such as ``left_single`` and ``left_hold`` by their key."""
    keys: dict[str, dict[object, int]] = {"": {True: 0}} if point.kind_name == "button" else {}
    for option in point.options:
        words = re.split(r"[\W_]+", option.lower())
        if {"release", "stop"}.isdisjoint(words):
            key = " ".join(word for word in words if word not in _GESTURES)
            keys.setdefault(key, {})[option] = max(_GESTURES.get(word, 0) for word in words)
    for key, gestures in keys.items():
        press = Trait(PRESS, point, gestures.get, properties={"ValidValues": {one: one for one in gestures.values()}})
        yield key, Service("StatelessProgrammableSwitch", point, [press])


def _lets_in(path: Path, name: str, service: Service) -> bool:
    """Return True for a way into the house. Buses such as KNX do not say what they move, so there names decide."""
    if service.name not in ("Switch", "WindowCovering"):
        return service.name in ("LockMechanism", "SecuritySystem")
    if service.main.source is not None and service.main.source.device_class:
        return service.main.source.device_class in ("garage", "gate", "door", "lock")
    words = f"{path} {name}".lower().replace("_", " ")
    return bool(_DOOR.search(words)) or (service.name == "WindowCovering" and "garage" in words)


def _name(points: Points, path: Path, main: Point) -> str:
    """Put the room first. The Home app hides it once the accessory is in a room of that name."""
    above = [points.abouts.get(Path(path[:size]), About()) for size in range(len(path), 0, -1)]
    label = main.about.name or above[0].name
    parent = (above[1].name or str(path[-2]).capitalize()) if len(path) > 2 else ""
    room = next((about.area for about in (main.about, *above) if about.area), parent)
    words = f"{room} {label or f'{parent} {str(path[-1]).capitalize()}'}".replace("_", " ").split()
    return " ".join({word.lower(): word for word in words}.values())


def clean(name: str) -> str:
    """Reduce a name to what the Home app accepts: 64 bytes of words, from a letter or digit to another."""
    words = "".join(one if category(one)[0] in "LMN" or one == "'" else " " for one in name).split()
    return " ".join(words).encode()[:64].decode(errors="ignore").strip(" '") or "Unnamed"

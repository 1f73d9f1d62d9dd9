"""Chooses the accessories of a bridge among the devices of a house, and numbers them. Pure.

A device is one accessory, with a service for each of its functions. Each function has a number, made of its type of
service and its path, and the accessory takes that of its first function. Up to release 0.4, each function was an
accessory. Phones attach rooms and automations to numbers, so a function whose number they know stays an accessory.
"""

from __future__ import annotations

import re
import zlib
from collections import Counter
from collections.abc import Collection, Iterator
from dataclasses import dataclass, field, replace
from ipaddress import IPv4Address
from typing import Any, Final, NamedTuple
from unicodedata import category

from kvagents.homekit import services
from kvagents.homekit.services import PRESS, SENSORS, Service, Trait
from kvnode.core.path import Path, Pattern
from kvnode.model.device_model import Device, Devices, Part, PartRole
from kvnode.model.device_model.roles import role_of
from kvnode.model.device_model.thermostats import has_range
from kvnode.model.household import Consequence, Household, Opening
from kvnode.model.points import Point, Points
from kvnode.model.with_groups import WithGroups

MOST: Final = 149  # HomeKit takes 150 accessories from a bridge, which is one of them
MOST_FUNCTIONS: Final = 98  # and 100 services in an accessory, two of which describe it
_FIRST_AID: Final = 8  # the bridge has the number 1, and phones are known to fail with 7
_SLOTS: Final = 2047
_KEY: Final = "StatelessProgrammableSwitch"
_LONE_PARTS: Final = {"light": "switch", "brightness": "brightness", "fan": "switch", "cover": "position"}
_COMPOUND: Final = ("Lightbulb", "Fanv2", "WindowCovering", "GarageDoorOpener", "Thermostat")
_COMPOUND_KINDS: Final = ("light", "fan", "cover", "climate")
_OPENERS: Final = ("Switch", "WindowCovering", "GarageDoorOpener", "LockMechanism", "SecuritySystem")
_ASKED_FOR: Final = ("GarageDoorOpener", "SecuritySystem")
"""Beside locks, Apple asks for an unlocked phone before it opens these."""
_GESTURES: Final = {"single": 0, "press": 0, "click": 0, "short": 0, "double": 1, "hold": 2, "long": 2}


class Spec(NamedTuple):
    """The configuration of a bridge."""

    host: IPv4Address
    port: int
    patterns: tuple[Pattern, ...]
    excluded: tuple[Pattern, ...]
    doors: tuple[Path, ...]


@dataclass(frozen=True, slots=True)
class Function:
    """A service of a device. `paths` are those by which the configuration may name it."""

    service: Service = field(compare=False)
    points: tuple[Point, ...]
    paths: frozenset[Path]
    number: int
    label: str
    """Tells it from the device's other functions. In a :class:`Thing`, it is empty unless two are of one type."""
    slot: int = 0
    """Keeps the numbers of its characteristics apart from those of the accessory's other functions."""
    key_number: int = 0
    """Its place among the keys of a remote that has several."""


@dataclass(frozen=True, slots=True)
class Thing:
    """An accessory. Phones attach rooms, scenes and automations to its number, `aid`."""

    path: Path
    name: str
    aid: int
    functions: tuple[Function, ...]

    @property
    def points(self) -> list[Point]:
        """The points that it reads or commands."""
        return [point for function in self.functions for point in function.points]

    @property
    def paths(self) -> set[Path]:
        """The paths by which the configuration may name its functions."""
        return {path for function in self.functions for path in function.paths}


class LeftOut(NamedTuple):
    """A function that ``doors`` would have to name by its `path`. Without an `opening`, it is itself an entrance."""

    path: Path
    number: int
    label: str
    opening: Opening | None = None

    def __str__(self) -> str:
        return f"{self.label} {self.opening or 'is an entrance'}"


def select(points: Points, spec: Spec, shown: Collection[int]) -> tuple[list[Thing], list[LeftOut]]:
    """Return the accessories, those `shown` already first, and all that may let someone in and is not named."""
    named = {pattern.prefix for pattern in spec.patterns if pattern.is_exact} | set(spec.doors)
    chosen: list[tuple[Device, list[Function]]] = []
    withheld: list[LeftOut] = []
    household = Household(points)
    devices = WithGroups(points).devices()
    for device in devices.values():
        if device.path not in named and points.group(device.path) is not None:
            if _has_hidden_member(points, devices, device.path, spec):
                continue
            parts = (part for part in device.parts if not _has_hidden_member(points, devices, part.path, spec))
            device = replace(device, parts=tuple(parts))
        functions = []
        for part, function in _functions(points, device, spec.doors):
            is_named = not named.isdisjoint(function.paths)
            if not is_named and not _is_wanted(device, part, function, spec, shown):
                continue
            path = device.path if device.path in function.paths else part.path
            is_entrance = device.is_entrance and function.service.name in _OPENERS
            if is_entrance and not is_named:
                withheld.append(LeftOut(path, function.number, str(path)))
            elif is_entrance or not (opening_values := _opening_values(household, device, function.service)):
                functions.append(function)
            elif function.paths.isdisjoint(spec.doors):
                label = f"{function.label} of {path}" if part.point.options else str(path)
                withheld.append(LeftOut(path, function.number, label, next(iter(opening_values.values()))))
            elif opener := _as_opener(points, function, opening_values):
                functions.append(opener)
        if functions:
            chosen.append((device, functions))
    namesakes = Counter(device.name.casefold() for device, _ in chosen)
    things: list[Thing] = []
    for device, functions in chosen:
        is_ambiguous = namesakes[device.name.casefold()] > 1
        name = f"{device.room} {device.name}" if is_ambiguous and device.room else device.name
        things += _things(device.path, name, functions, shown)
    numbered: dict[int, Thing] = {}
    for thing in sorted(things, key=lambda one: not _was_renamed(one)):  # a renamed one was there first
        while thing.aid in numbered:
            thing = replace(thing, aid=thing.aid + 1)
        numbered[thing.aid] = thing
    return sorted(numbered.values(), key=lambda thing: thing.aid not in shown), withheld


def _is_wanted(device: Device, part: Part, function: Function, spec: Spec, shown: Collection[int]) -> bool:
    """Return True for a function that the patterns select, and that belongs into a room."""
    if _repeats_the_main_event(device, part) and function.number not in shown:
        return False
    return _is_everyday(device, part) and _is_selected(spec, {device.path, *function.paths})


def _opening_values(household: Household, device: Device, service: Service) -> dict[Any, Opening]:
    """Return the values with which a phone may open another device that is an entrance. None stands for any."""
    values = {}
    for trait in service.traits:
        point = trait.target
        if point is None or point.command is None:
            continue
        for value in _values_of(service, trait, point):
            openings = household.openings([Consequence(point.command, value)])
            if others := [opening for opening in openings if opening.entrance.path != device.path]:
                values[value] = others[0]
    return values


def _values_of(service: Service, trait: Trait, point: Point) -> tuple[Any, ...]:
    """Return the values that a characteristic can command."""
    if point.is_event:
        return (True,)
    if service.name == "Switch" and trait.point is None:  # one option of a choice of scenes
        return (trait.write(True),)
    return (True, False) if point.kind is not None and point.kind.type == "boolean" else (None,)


def _as_opener(points: Points, function: Function, opening_values: Collection[Any]) -> Function | None:
    """Turn a scene, a switch or a lamp into a lock, on which only unlocking opens. Returns None if it cannot be one.

    If both on and off may open, locking sends nothing, since Apple does not ask before it locks.
    """
    service = function.service
    point = service.main
    if service.name in _ASKED_FOR or point.kind_name == "lock":
        return function
    values = [value for value in opening_values if value is not None]  # None stands for a level
    if not values or service.thermostat is not None:
        return None
    opens_on = values[0]
    is_option = isinstance(opens_on, str)
    lock = services.opener(point, opens_on, springs_back=is_option or point.is_event or len(values) > 1)
    return _function(points, lock, set(function.paths), opens_on if is_option else "", function.label)


def _has_hidden_member(points: Points, devices: Devices, path: Path, spec: Spec) -> bool:
    """Return True for a group that would let phones set a setting, or a device that the bridge leaves out."""
    group = points.group(path)
    if group is None:
        return False
    for point in group.points:
        owner = devices.owner(point.path)
        paths = {point.path} if owner is None else {point.path, owner.path}
        if not _is_selected(spec, paths) or not role_of(point, points.abouts).is_everyday:
            return True
    return False


def _was_renamed(thing: Thing) -> bool:
    return thing.functions[0].service.main.about.id is not None


def _is_everyday(device: Device, part: Part) -> bool:
    return device.is_everyday and part.role in (PartRole.CONTROL, PartRole.READING)


def _repeats_the_main_event(device: Device, part: Part) -> bool:
    """Return True for a press such as ``action_hold``, if the remote's event ``action`` has that gesture too."""
    main = device.main
    if main is None or not main.point.is_event or not part.point.is_event:
        return False
    return any(part.name == f"{main.name}_{option}".lower().replace("-", "_") for option in main.point.options)


def _is_selected(spec: Spec, paths: Collection[Path]) -> bool:
    return _matches(spec.patterns, paths) and not _matches(spec.excluded, paths)


def _matches(patterns: Collection[Pattern], paths: Collection[Path]) -> bool:
    return any(pattern.matches(path) for pattern in patterns for path in paths)


def _things(path: Path, name: str, functions: list[Function], shown: Collection[int]) -> Iterator[Thing]:
    """Yield the accessory of a device, and then one for each further function that phones know as an accessory."""
    first, *apart = [function for function in functions if function.number in shown] or functions[:1]
    together = [function for function in functions if function not in apart][:MOST_FUNCTIONS]
    yield Thing(path, clean(name), first.number, tuple(_arranged(together, first)))
    for function in apart:
        yield Thing(path, clean(f"{name} {function.label}"), function.number, (replace(function, label=""),))


def _arranged(functions: list[Function], first: Function) -> Iterator[Function]:
    """Give the functions of one accessory their slots, and labels where the app would not tell them apart."""
    types = Counter(function.service.name for function in functions)
    slots, keys = {0}, 0
    for function in functions:
        slot = 0
        if function is not first:
            slot = 1 + function.number % _SLOTS
            while slot in slots:
                slot = 1 + slot % _SLOTS
            slots.add(slot)
        has_twin = types[function.service.name] > 1
        is_numbered = has_twin and function.service.name == _KEY
        keys += is_numbered
        label = clean(function.label) if has_twin else ""
        yield replace(function, slot=slot, label=label, key_number=keys if is_numbered else 0)


def _functions(points: Points, device: Device, doors: Collection[Path]) -> Iterator[tuple[Part, Function]]:
    """Yield the functions of a device, the main one first, each with the part that stands for it."""
    by_path = {part.path: part for part in device.parts}
    typed = {name: part for name in device.type.parts if (part := device.part(name)) is not None}
    used: set[Path] = set()
    parts = {name: part.point for name, part in typed.items()}
    paths = {device.path, *(point.path for point in parts.values())}
    paths |= {point.path.parent for point in parts.values() if point.path != device.path}
    if device.wiring is not None:
        used.add(device.wiring.relay)  # as a lock or a switch, it would also close an open door
        paths -= set(device.wiring.contacts)
    is_door = device.wiring is not None or not paths.isdisjoint(doors)
    if (service := _compound(device.type.name, parts, is_door=is_door)) is not None:
        used |= {point.path for point in service.points} | {
            typed[name].path for name in ("move", "stop") if name in typed
        }
        part = device.main if device.main is not None and device.main.path in used else by_path[service.main.path]
        yield part, _function(points, service, paths, "", part.label)
    controls = (part for part in device.parts if device.is_entrance and part.role is PartRole.CONTROL)
    whole = next(controls, device.main)  # the path of a door names what opens it, rather than its contact
    for part in device.parts:
        if part.path in used:
            continue
        paths = {part.path, device.path} if part is whole else {part.path}
        for variant, service in _services_of_point(part.point, parts.get("contact"), not paths.isdisjoint(doors)):
            yield part, _function(points, service, paths, variant, variant or part.label)


def _function(points: Points, service: Service, paths: set[Path], variant: str, label: str) -> Function:
    """Number a function. Phones store the numbers, so this formula must never change."""
    main = service.main
    origin = main.about.id or main.path
    if service.name in _COMPOUND and _is_below_its_device(points, service):
        origin = origin.parent
    number = _FIRST_AID + zlib.crc32(f"{service.name} {origin} {variant}".encode()) // 2
    return Function(service, service.points, frozenset(paths), number, label)


def _is_below_its_device(points: Points, service: Service) -> bool:
    """Return True if an agent or a kind says that the path above the main point stands for the whole service."""
    path, source = service.main.path, service.main.source
    if source is not None and source.device is not None and source.device.type in (*_COMPOUND_KINDS, "door"):
        return source.device.path != path
    return service.name == "Thermostat" or points.point(path.parent).kind_name in _COMPOUND_KINDS


def _compound(type: str, parts: services.Parts, *, is_door: bool) -> Service | None:
    """Return the service that combines the parts of a lamp, a fan, a cover or a thermostat."""
    if type in ("light", "brightness") and parts.keys() & {"switch", "brightness"}:
        return services.light(parts)
    if type in ("cover", "door") and parts.keys() & {"position", "move"}:
        return services.gate(parts) if is_door else services.cover(parts)
    if type == "fan" and parts.keys() & {"switch", "speed"}:
        return services.fan(parts)
    if type == "climate" and ("setpoint" in parts or has_range(parts)):
        is_group = any(point.is_group for point in parts.values())  # it has no room temperature to show
        return None if is_group else services.climate(parts)
    return None


def _services_of_point(point: Point, contact: Point | None, is_door: bool) -> Iterator[tuple[str, Service]]:
    """Yield the services of a single point. Where it has several, a word tells them apart."""
    kind = point.kind_name or ""
    if point.is_event and point.command is None:
        yield from _keys(point)
    elif kind in _LONE_PARTS and (service := _compound(kind, {_LONE_PARTS[kind]: point}, is_door=is_door)):
        yield "", service
    elif kind == "lock" or (is_door and kind in ("switch", "button", "open") and point.command):
        yield "", services.lock(point, None if contact == point else contact)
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
        yield key, Service(_KEY, point, [press])


def clean(name: str) -> str:
    """Reduce a name to what the Home app accepts: 64 bytes of words, from a letter or digit to another."""
    words = "".join(one if category(one)[0] in "LMN" or one == "'" else " " for one in name).split()
    return " ".join(words).encode()[:64].decode(errors="ignore").strip(" '") or "Unnamed"

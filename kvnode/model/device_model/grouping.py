"""Sorts points into the groups that become devices.

*Hardware* is what an agent or a person calls one thing. It has any number of *functions*, each of which can be used on
its own: a light, a cover, a lock, a relay. With one function, the hardware is one device. With several, each is a
*channel*, a device of its own, and the hardware keeps what they share.
"""

from __future__ import annotations

import re
from collections import defaultdict
from collections.abc import Iterator, Mapping
from dataclasses import dataclass, field
from typing import Final

from kvnode.core.path import Path
from kvnode.model.about import About
from kvnode.model.kinds import DeviceType, device_types
from kvnode.model.point import Point

from .functions import coupled_type, named_parts, typed_paths
from .model import room_key
from .roles import PartRole

_UNNAMED: Final = re.compile(
    r"(main_)?switch|state|main|power|on_?off|relay|output|outlet|plug|socket|valve(_state)?|siren|alarm|trigger|"
    r"light|cover|climate|fan|lock|humidifier|water_heater|garage|gate|door"
)
"""The path elements of entities that have no name of their own. They are called after their platform or class."""
_NUMBERED: Final = re.compile(
    r"((switch|relay|state|outlet|socket|plug|output|channel|valve|power|light)_?)?"
    r"([a-z]?\d+|((top|bottom|center)_)?(left|right)|center|middle|top|bottom|usb(_[a-z0-9])?)"
)
_DETECTORS: Final = frozenset({"smoke", "leak", "open", "motion", "presence"})
_METERING: Final = frozenset(
    {"power", "energy", "voltage", "current", "frequency", "power_factor", "flow", "water", "battery"}
)
_NOTHING: Final = About()


@dataclass(slots=True)
class Function:
    """The points at and below `path` that do one job. A lock or a relay has no `type`."""

    path: Path
    type: DeviceType | None
    points: list[Point] = field(default_factory=list)
    is_announced_main: bool = False

    @property
    def is_unnamed(self) -> bool:
        """True if it is announced without a name, or its path says no more than what it is."""
        return self.is_announced_main or _UNNAMED.fullmatch(str(self.path[-1])) is not None

    @property
    def is_light(self) -> bool:
        """True for a lamp."""
        return self.type is not None and self.type.name == "light"

    @property
    def is_numbered(self) -> bool:
        """True if its path names one of several, as ``l2`` or ``left`` do."""
        return _NUMBERED.fullmatch(str(self.path[-1])) is not None


@dataclass(slots=True)
class Group:
    """All the points of one device, those of its `function` included. A channel has the path of its `whole`."""

    path: Path
    points: list[Point]
    function: Function | None = None
    whole: Path | None = None
    has_channels: bool = False


class Grouping:
    """Groups `points`, which are in path order."""

    def __init__(
        self, points: Mapping[Path, Point], roles: Mapping[Path, PartRole], abouts: Mapping[Path, About]
    ) -> None:
        self._points: Final = points
        self._roles: Final = roles
        self._abouts: Final = abouts
        self._children: Final[dict[Path, list[Point]]] = defaultdict(list)
        self._declared: Final[set[Path]] = set()
        """The paths of the hardware that agents declare."""
        for point in points.values():
            self._children[point.path.parent].append(point)
            device = point.source.device if point.source else None
            if device is not None and (device.whole is not None or device.type is None):
                self._declared.add(device.whole or device.path)
        self._loose: Final = {path for path in self._children if self._looks_like_hardware(path)}

    def groups(self) -> list[Group]:
        """Return the groups. Each point is in one of them, unless its only purpose is to group others."""
        by_path: dict[Path, Group] = {}
        for group in self._all_groups():
            first = by_path.setdefault(group.path, group)
            if first is not group:  # a channel that another agent calls hardware
                first.points += group.points
        return list(by_path.values())

    def _all_groups(self) -> Iterator[Group]:
        typed = self._typed_functions()
        taken = {point.path for function in typed.values() for point in function.points}
        taken |= {path for path in typed if path in self._points and self._points[path].source is None}
        functions: dict[Path, list[Function]] = defaultdict(list)
        others: dict[Path, list[Point]] = defaultdict(list)
        for function in typed.values():
            functions[self._hardware_of_function(function)].append(function)
        for point in self._points.values():
            if point.path in taken:
                continue
            if point.source is not None and point.source.device is None and point.path.parent in typed:
                typed[point.path.parent].points.append(point)
            else:
                others[self._hardware_of(point)].append(point)
        for path in sorted(functions.keys() | others.keys(), key=lambda path: path.key):
            yield from self._split(path, functions[path], others[path])

    # -- functions ---------------------------------------------------------------------------------------------

    def _typed_functions(self) -> dict[Path, Function]:
        coupled: dict[Path, DeviceType] = {}
        declared: dict[Path, list[Point]] = defaultdict(list)
        for point in self._points.values():
            device = point.source.device if point.source else None
            if len(point.path) > 1 and (type := coupled_type(point.path, point.kind_name, device)) is not None:
                coupled[point.path.parent] = type
            if device is not None and device.type in device_types():
                declared[device.path].append(point)
        typed = typed_paths(self._points.values(), coupled)
        claimed = {point.path for points in declared.values() for point in points}
        elsewhere = claimed | typed.keys()
        functions = {}
        for path, type in typed.items():
            below = [point for point in self._children.get(path, ()) if point.path not in elsewhere]
            found = [*declared[path], *named_parts(type, path, below).values()]
            own = self._points.get(path)
            if own is not None and path not in claimed and not _only_groups(own, found):
                found.insert(0, own)
            if found:
                functions[path] = Function(path, type, found)
        return functions

    def _relays(self, path: Path, points: list[Point]) -> list[Function]:
        """Return the locks and switches among the points of some hardware, each with the points below it."""
        relays = {
            point.path: Function(point.path, None, [point])
            for point in points
            if point.kind_name in ("switch", "lock", "light") and self._roles[point.path] is PartRole.CONTROL
        }
        for point in points:
            if point.path not in relays and point.path.parent in relays and point.path.parent != path:
                relays[point.path.parent].points.append(point)
        mains = [relays[point.path] for point in points if point.path in relays and point.source and point.source.main]
        if len(mains) == 1:
            mains[0].is_announced_main = True
        return list(relays.values())

    # -- hardware ----------------------------------------------------------------------------------------------

    def _looks_like_hardware(self, path: Path) -> bool:
        """Return True for a path that no agent declares, but that has diagnostics, or stands in a room."""
        about = self._abouts.get(path, _NOTHING)
        if len(path) < 2 or path in self._declared:
            return False
        if about.area is not None:
            names = (room_key(name) for name in (str(path[-1]), about.name) if name)
            return not any(f" {name} " in f" {room_key(about.area)} " for name in names)
        sources = (point.source for point in self._children[path])
        return any(source is not None and source.category and source.device is None for source in sources)

    def _is_stated(self, path: Path) -> bool:
        return self._abouts.get(path, _NOTHING).type in device_types()

    def _hardware_of_function(self, function: Function) -> Path:
        path = function.path
        for point in function.points:
            if point.source is not None and point.source.device is not None and point.source.device.whole:
                return point.source.device.whole
        if path in self._declared or self._is_stated(path):
            return path
        is_part = path.parent in self._declared or self._is_stated(path.parent)
        return path.parent if is_part or (path.parent in self._loose and function.is_unnamed) else path

    def _hardware_of(self, point: Point) -> Path:
        above = point.path.parent
        if point.source is not None and point.source.device is not None:
            return point.source.device.path
        if self._is_stated(point.path):
            return point.path
        if self._is_stated(above) or (above in self._declared and point.source is not None):
            return above
        owner = self._points.get(above)
        if owner is not None and owner.source and point.source and owner.source.agent == point.source.agent:
            return self._hardware_of(owner)
        is_named_control = self._roles[point.path] is PartRole.CONTROL and not _UNNAMED.fullmatch(str(point.path[-1]))
        return above if above in self._loose and not is_named_control else point.path

    # -- channels ----------------------------------------------------------------------------------------------

    def _split(self, path: Path, typed: list[Function], others: list[Point]) -> Iterator[Group]:
        """Yield the hardware at `path` as one group, or as its channels and what is left of it."""
        rest = {point.path: point for function in typed for point in function.points}
        rest |= {point.path: point for point in others}
        used = self._in_use(path, typed, others)
        own = next((function for function in used if function.path == path), None)
        if own is None and len(used) == 1 and (self._is_stated(path) or self._is_main(used[0], others)):
            own = used[0]
        if own is None and self._abouts.get(path, _NOTHING).type == "door":
            drives = [function for function in used if not function.is_light]
            own = drives[0] if len(drives) == 1 else None
        for function in used:
            if function is not own:
                points = [rest.pop(point.path) for point in function.points]
                points += [rest.pop(point.path) for point in others if point.path in rest and _meters(point, function)]
                yield Group(function.path, points, function, whole=path)
        if rest:
            yield Group(path, list(rest.values()), own, has_channels=any(one is not own for one in used))

    def _in_use(self, path: Path, typed: list[Function], others: list[Point]) -> list[Function]:
        """Return the functions that are used on their own. A named switch beside an unnamed function is an option."""
        everyday = [one for one in typed if any(self._roles[point.path].is_everyday for point in one.points)]
        if any(function.path == path and function.type and not function.type.coupled for function in typed):
            return [function for function in typed if function.path == path]  # a meter or a charger is one thing
        relays = self._relays(path, others)
        if any(point.kind_name in _DETECTORS for point in others):
            relays = [relay for relay in relays if relay.path[-1] not in ("siren", "alarm")]
        if any(one.type is not None and one.type.name in ("climate", "fan") for one in everyday):
            relays = [relay for relay in relays if not relay.is_unnamed]  # it switches that appliance on
        if any(one.path == path or one.is_unnamed or one.is_numbered for one in (*everyday, *relays)):
            relays = [relay for relay in relays if not _is_option(relay, path)]
        unnamed = [relay for relay in relays if relay.path == path or relay.is_unnamed]
        if len(unnamed) > 1:
            first = max(
                unnamed, key=lambda one: (one.path == path, one.is_announced_main, one.path[-1] in ("lock", "switch"))
            )
            relays = [relay for relay in relays if relay is first or relay not in unnamed]
        return [*everyday, *relays]

    def _is_main(self, function: Function, others: list[Point]) -> bool:
        """Return False for a pump on a board that also measures temperatures: neither stands for the other."""
        if function.is_unnamed or function.is_numbered:
            return True
        own = {point.path for point in function.points}
        besides = (point for point in others if point.path not in own and self._roles[point.path].is_everyday)
        return all(point.kind_name in _METERING or point.kind_name is None for point in besides)


def _only_groups(point: Point, below: list[Point]) -> bool:
    """Return True for a kind that was given to a path only to make the values below it one device."""
    if point.source is not None or point.is_group or not below:
        return False
    return any(one.source is not None for one in below) or (point.kind_name == "climate" and not point.options)


def _is_option(relay: Function, hardware: Path) -> bool:
    is_switch = relay.points[0].kind_name == "switch"
    return is_switch and not (relay.path == hardware or relay.is_unnamed or relay.is_numbered)


def _meters(point: Point, channel: Function) -> bool:
    """Return True for a point that is named after a channel, as ``power_l1`` is after ``l1``."""
    name, own = str(point.path[-1]), str(channel.path[-1])
    is_named = name.endswith(f"_{own}") or name.startswith(f"{own}_")
    return is_named and channel.is_numbered and point.kind_name not in ("switch", "lock", "light")

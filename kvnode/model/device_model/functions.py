"""Finds functions: the points directly below one path that together are a light, a cover, a thermostat or the like."""

from __future__ import annotations

from collections.abc import Iterable, Mapping
from typing import Final

from kvnode.core.path import Path
from kvnode.model.kinds import DeviceType, device_types
from kvnode.model.point import Point
from kvnode.model.sources import PartOf

from .thermostats import RANGE, SETPOINT, has_range

FUNCTIONS: Final = frozenset({"light", "cover", "climate", "fan"})
"""The types that are also kinds of values, and platforms of Home Assistant. Such a value can have parts below it."""
_UNMISTAKABLE: Final = {
    ("switch", "light"): "light",
    ("brightness", "brightness"): "light",
    ("colour_temp", "colour_temp"): "light",
    ("position", "cover"): "cover",
    ("move", "move"): "cover",
}
"""The names and kinds of points that make the path above them a light or a cover, even if no agent says so."""
_OF_GROUPS: Final = {"brightness": "light", "move": "cover", "setpoint": "climate"}
"""The type of a group whose own value is this part, rather than the main one."""


def coupled_type(point: Path, kind: str | None, device: PartOf | None) -> DeviceType | None:
    """Return the type of the path above a point, if the point is its main part or acts on the same thing.

    Such parts share their holds. The outputs of a charger, say, are independent.
    """
    name = str(point[-1])
    declared = device_types().get(device.type or "") if device is not None and device.path == point.parent else None
    if declared is not None and declared.coupled and name in (declared.main, *declared.coupled):
        return declared
    return device_types().get(_UNMISTAKABLE.get((name, kind or ""), ""))


def whole_of(point: Point) -> Path:
    """Return the path above a main part such as ``blind.position``, and the own path of any other point."""
    if len(point.path) < 2:
        return point.path
    type = coupled_type(point.path, point.kind_name, point.source.device if point.source else None)
    return point.path.parent if type is not None and point.path[-1] == type.main else point.path


def typed_paths(points: Iterable[Point], known: Mapping[Path, DeviceType]) -> dict[Path, DeviceType]:
    """Add to the `known` functions those that agents declare, and those that follow from the kind of a value."""
    typed, by_kind = dict(known), {}
    for point in points:
        declared = point.source.device if point.source else None
        if declared is not None and declared.type is not None and declared.type in device_types():
            typed[declared.path] = device_types()[declared.type]
        elif point.kind_name in FUNCTIONS:
            by_kind[point.path] = device_types()[point.kind_name]
        elif point.is_group and point.about.members and point.kind_name in _OF_GROUPS:
            typed[point.path] = device_types()[_OF_GROUPS[point.kind_name]]
    for path, type in by_kind.items():
        if path[:-1] not in typed:
            typed.setdefault(path, type)
    return typed


def named_parts(type: DeviceType, path: Path, points: Iterable[Point]) -> dict[str, Point]:
    """Recognise the parts of a type among the points at and directly below `path`: by name first, then by kind."""
    parts, below = {}, []
    for point in points:
        if point.path == path:
            own_name = part_of_kind(type, point) if point.is_group else None
            parts[own_name or type.main] = point
        elif point.path[:-1] == path:
            below.append(point)
    for point in below:
        name = type.aliases.get(str(point.path[-1]), str(point.path[-1]))
        if name in type.parts and (type.parts[name] or not part_of_kind(type, point)):
            parts.setdefault(name, point)
    return completed_by_kind(type, parts, below)


def completed_by_kind(type: DeviceType, named: Mapping[str, Point], points: Iterable[Point]) -> dict[str, Point]:
    """Add to the `named` parts those that only one of the other points can be. A control outranks a reading."""
    parts = dict(named)
    if not has_range(parts):  # half of a range is a plain setpoint
        parts = {name: point for name, point in parts.items() if name not in RANGE}
    taken = {point.path for point in parts.values()}
    candidates: dict[str, list[Point]] = {}
    for point in points:
        name = part_of_kind(type, point)
        if name is not None and point.path not in taken:
            candidates.setdefault(name, []).append(point)
    if has_range(parts):
        candidates.pop(SETPOINT, None)
    for name, alike in candidates.items():
        rivals = [point for point in alike if point.command is not None] or alike
        if len(rivals) == 1:
            parts.setdefault(name, rivals[0])
    return parts


def part_of_kind(type: DeviceType, point: Point) -> str | None:
    """Return the name of the type's first part that has the kind of this point."""
    if point.kind is None:
        return None
    return next((name for name, kind in type.parts.items() if kind == point.kind.name), None)

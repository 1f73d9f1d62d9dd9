"""Devices: the points that belong together. Pure.

A device is a path with a type, and a type is a list of named parts directly below that path::

    home.hall.lamp               on or off: the main part, which may also lie at home.hall.lamp.switch
    home.hall.lamp.brightness    a part

A point's source can name its device. Otherwise, a point whose kind is also a type of device forms one with the points
directly below it, which are recognised by their names or kinds.
"""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import dataclass, field

from kvnode.core.path import Path

from .kinds import DeviceType, device_types
from .points import Point


@dataclass(frozen=True, slots=True)
class Device:
    """A device, with the points that it has by the name of their part."""

    path: Path
    type: DeviceType
    parts: dict[str, Point] = field(default_factory=dict)

    @property
    def main(self) -> Point | None:
        """The part that stands for the whole, such as a light's switch."""
        return self.parts.get(self.type.main)


def devices_of(points: Mapping[Path, Point]) -> dict[Path, Device]:
    """Find the devices among these points, by path."""
    types = device_types()
    devices: dict[Path, Device] = {}
    others = []
    for point in points.values():
        declared = point.source.device if point.source else None
        if declared is not None and declared.type is not None and declared.type in types:
            devices.setdefault(declared.path, Device(declared.path, types[declared.type]))
        elif point.kind is not None and point.kind.name in types:
            others.append(point)
    for point in others:
        if point.path[:-1] not in devices and point.kind is not None:
            devices.setdefault(point.path, Device(point.path, types[point.kind.name]))
    for path, device in devices.items():
        if path in points:
            device.parts[device.type.main] = points[path]
    below = [(devices[path.parent], point) for path, point in points.items() if path and path[:-1] in devices]
    for device, point in below:
        name = str(point.path[-1])
        if name in device.type.parts and (device.type.parts[name] or not _part_of_kind(device.type, point)):
            device.parts.setdefault(name, point)
    for device, point in below:
        if (found := _part_of_kind(device.type, point)) is not None and point not in device.parts.values():
            device.parts.setdefault(found, point)
    return devices


def _part_of_kind(type: DeviceType, point: Point) -> str | None:
    if point.kind is None:
        return None
    return next((name for name, kind in type.parts.items() if kind == point.kind.name), None)

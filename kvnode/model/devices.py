"""Devices by their type alone, for programs that already use :func:`devices_of`. Pure.

New programs call ``find_devices``, as kvnode does. It also heeds people's annotations, and gives names and rooms.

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

from .device_model.functions import named_parts, typed_paths
from .kinds import DeviceType
from .points import Point


@dataclass(frozen=True, slots=True)
class TypedDevice:
    """A device, with the points that it has by the name of their part."""

    path: Path
    type: DeviceType
    parts: dict[str, Point] = field(default_factory=dict)

    @property
    def main(self) -> Point | None:
        """The part that stands for the whole, such as a light's switch."""
        return self.parts.get(self.type.main)


def devices_of(points: Mapping[Path, Point]) -> dict[Path, TypedDevice]:
    """Find the lights, covers, thermostats, fans, meters and chargers among these points, by path."""
    below: dict[Path, list[Point]] = {}
    for path, point in points.items():
        below.setdefault(path, []).append(point)
        if path:
            below.setdefault(path.parent, []).append(point)
    typed = typed_paths(points.values(), {})
    return {path: TypedDevice(path, type, named_parts(type, path, below.get(path, ()))) for path, type in typed.items()}

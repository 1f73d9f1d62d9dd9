"""The points of a house together with its groups, for the programs that can read and command those. Pure."""

from __future__ import annotations

from collections.abc import Collection, Iterable
from dataclasses import replace
from typing import Final

from kvnode.core.path import Path

from .device_model import Devices, find_devices
from .groups import Group
from .point import describe
from .points import Point, Points

_OF_LAMPS: Final = ("brightness", "colour_temp", "colour")
_OF_THERMOSTATS: Final = ("mode", "setpoint", "setpoint_low", "setpoint_high")
_SHOWN_PARTS: Final = {
    "light": _OF_LAMPS,
    "switch": _OF_LAMPS,
    "brightness": _OF_LAMPS,
    "fan": ("speed",),
    "cover": ("stop", "tilt"),
    "move": ("stop", "tilt"),
    "setpoint": _OF_THERMOSTATS,
    "climate": _OF_THERMOSTATS,
}
"""The parts that a group may have beside its own value, by the kind of that value."""


class WithGroups:
    """Describes a group that no bus has as a point of its members' kind, and likewise each of its parts.

    `parts` names further parts to list, beside the usual ones of each kind.
    """

    def __init__(self, points: Points, parts: Collection[str] = ()) -> None:
        self._parts: Final = parts
        self._points: Final = points
        self.sources: Final = points.sources
        self.abouts: Final = points.abouts

    def point(self, path: Path) -> Point:
        """Describe the value at `path`. A group takes the values that all of its members take."""
        point = self._points.point(path)
        group = self._points.group(path)
        if group is None or not group.points:
            return point
        first = group.points[0]
        options = tuple(option for option in first.options if all(option in other.options for other in group.points))
        about = replace(point.about, kind=group.kind, unit=first.unit, options=point.about.options or options)
        limits = [(member.min, member.max) for member in group.points]
        return replace(describe(path, None, about, limits), is_group=True)

    def groups(self) -> dict[Path, Group]:
        """Return the groups, each followed by those of its parts that do not repeat its own value."""
        groups = {}
        for top, whole in self._points.groups(()).items():
            groups[top] = whole
            for name in _SHOWN_PARTS.get(whole.kind or "", ()):
                part = self._points.group(top / (name,))
                if part is not None and part.points and part.points != whole.points:
                    groups[top / (name,)] = part
        if self._parts:
            groups |= self._points.groups(self._parts)
        return groups

    def is_point(self, path: Path) -> bool:
        """Return True for a point, and for a group."""
        return self._points.is_point(path) or self.point(path).is_group

    def devices(self, others: Iterable[Path] = ()) -> Devices:
        """Return the devices, with one for each group. See :func:`find_devices`."""
        return find_devices(self, [*self.groups(), *others])

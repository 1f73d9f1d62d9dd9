"""The points of a house together with its groups, for the programs that can read and command those. Pure."""

from __future__ import annotations

from collections.abc import Collection, Iterable
from dataclasses import replace
from typing import Final

from kvnode.core.path import Path

from .device_model import Devices, find_devices
from .points import Point, Points, describe

DIMMER: Final = ("brightness",)
"""The parts of a group that Apple Home and Home Assistant show."""


class WithGroups:
    """Describes a group that no bus has as a point of its members' kind, and likewise its `parts`."""

    def __init__(self, points: Points, parts: Collection[str] = ()) -> None:
        self._parts: Final = parts
        self._points: Final = points
        self.sources: Final = points.sources
        self.abouts: Final = points.abouts

    def point(self, path: Path) -> Point:
        """Describe the value at `path`."""
        point = self._points.point(path)
        is_part = bool(path) and path[-1] in self._parts
        group = self._points.group(path) if point.about.members or is_part else None
        if group is None or not group.points:
            return point
        about = replace(point.about, kind=group.kind, unit=group.points[0].unit)
        return replace(describe(path, None, about), is_group=True)

    def is_point(self, path: Path) -> bool:
        """Return True for a point, and for a group."""
        return self._points.is_point(path) or self.point(path).is_group

    def devices(self, others: Iterable[Path] = ()) -> Devices:
        """Return the devices, with one for each group. See :func:`find_devices`."""
        return find_devices(self, [*self._points.groups(self._parts), *others])

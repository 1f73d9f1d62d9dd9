"""The declared points of a house, as rules select and check them. Pure."""

from __future__ import annotations

import re
from collections import defaultdict
from dataclasses import dataclass
from functools import cached_property
from typing import Any, Final

from kvagents.framework import Config, FullKv, values_below
from kvagents.framework.planning.fade import FADE
from kvnode.core.path import Path, Pattern
from kvnode.data._devices.functions import FUNCTIONS
from kvnode.data.about import ABOUT
from kvnode.data.kinds import device_types, kind
from kvnode.data.points import Point, Points
from kvnode.data.sources import ACTION, SOURCES
from kvnode.data.text.spelling import did_you_mean

_KIND_IN_PLACE: Final = re.compile(r"(?P<kind>\w+) in (?P<place>.+)")
_PARTS: Final = frozenset(
    {FADE, *(part for name in (*FUNCTIONS, "meter", "charger") for part in device_types()[name].parts)}
)


@dataclass(frozen=True, slots=True)
class Selection:
    """The declared `points` that a text selects. With `is_open`, other values that match `pattern` belong to it too."""

    pattern: Pattern
    points: tuple[Point, ...]
    is_open: bool


def is_selection(text: str) -> bool:
    """Return True for a pattern with wildcards, and for ``KIND in PLACE``."""
    return _KIND_IN_PLACE.fullmatch(text) is not None or not {"+", "#"}.isdisjoint(text.split("."))


def takes_states(point: Point) -> bool:
    """Return True for a point in everyday use that can be set, and is not an action such as a press."""
    source = point.source
    if source is None:
        return not point.is_event
    return source.set is not None and source.accepts != ACTION and source.category is None


async def declarations(kv: FullKv) -> dict[Path, Any]:
    """Read the entries that a catalogue is made of."""
    return await values_below(kv, SOURCES) | await values_below(kv, ABOUT)


class Catalogue:
    """The points that the entries in ``config.tree`` declare. Get it by ``config.read_once``."""

    def __init__(self, config: Config, root: Path) -> None:
        self._index: Final = Points()
        for path, value in config.tree.items():
            self._index.take(path, value)

    def point(self, path: Path) -> Point:
        """Describe the value at any path."""
        return self._index.point(path)

    def commanded(self, path: Path) -> Path:
        """Return the point that a command for a path is meant for: itself, or the main part of a device."""
        return self._index.commanded(path)

    def __contains__(self, path: Path) -> bool:
        """Return True if the value has an agent, a kind or options. The name of a room does not make it a point."""
        about = self._index.abouts.get(path)
        return path in self._index.sources or (about is not None and bool(about.kind or about.unit or about.options))

    @cached_property
    def _below(self) -> dict[tuple[Any, ...], list[Point]]:
        """The points at and below each path, and under ``("@", AREA)`` those of each area."""
        below: dict[tuple[Any, ...], list[Point]] = defaultdict(list)
        paths = filter(self.__contains__, self._index.sources.keys() | self._index.abouts.keys())
        for path in sorted(paths, key=lambda path: path.key):
            point = self.point(path)
            places = [path[:size] for size in range(len(path), -1, -1)]
            abouts = (self._index.abouts.get(Path(place)) for place in places)
            area = next((about.area.lower() for about in abouts if about is not None and about.area), None)
            for place in (*places, ("@", area)):
                below[place].append(point)
        return below

    def select(self, text: str) -> Selection:
        """Resolve a pattern, or ``KIND in PLACE``, where PLACE is a path, a pattern or an area. Raises ValueError."""
        found = _KIND_IN_PLACE.fullmatch(text)
        pattern = Pattern(text if found is None else f"{found['place']}.#")
        points = [point for point in self._below[pattern.prefix] if pattern.matches(point.path)]
        if found is None:
            return Selection(pattern, tuple(points), is_open=True)
        if not points and (points := self._below["@", found["place"].lower()]):
            pattern = Pattern.below(_shared_start(points))
        wanted = kind(found["kind"])
        return Selection(pattern, tuple(point for point in points if point.kind is wanted), is_open=False)

    def label(self, point: Point) -> str:
        """Name a point in a message: by its own name, its device's, or its path."""
        if point.about.name:
            return point.about.name
        device = point.source.device if point.source else None
        if device is not None and (name := self.point(device.path).about.name or device.name):
            return name
        return label_of(point.path)

    def parts(self, device: Path) -> list[Point]:
        """Return the points directly below a path that are named like the parts of a device."""
        return [point for point in self._below[device] if point.path[:-1] == device and point.path[-1] in _PARTS]

    def missing_part(self, path: Path) -> str | None:
        """Describe the mistake if `path` is meant as a part of an agent's device, which does not have it."""
        device, name = Path(path[:-1]), str(path[-1])
        if path in self or not (name in _PARTS or did_you_mean(name, _PARTS)):
            return self._index.misdirected(path)
        parts = self.parts(device)
        sources = [one.source for one in parts if one.source and one.source.device]
        if device not in self._index.sources and not any(one.device and one.device.path == device for one in sources):
            return None
        return f"{device} has no {name}{did_you_mean(name, [part.path[-1] for part in parts])}"


def _shared_start(points: list[Point]) -> Path:
    start = points[0].path
    while not all(point.path.is_below(start) for point in points):
        start = start.parent
    return start


def label_of(path: Path) -> str:
    """Name a value by its path: ``home.bath.window`` is "bath window"."""
    return " ".join(map(str, path[1:] or path)).replace("_", " ")

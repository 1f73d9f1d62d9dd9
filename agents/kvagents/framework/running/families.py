"""Finds the bindings that must not act without one another. Pure.

The parts of a device share their holds, and a write to a group has to spare its held members. So a blind's slats must
not move before its position has started, nor a group before its members. In doubt, bindings count as related.
"""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Iterator, Mapping
from typing import Final, NamedTuple

from kvagents.framework.planning.attributes import Output
from kvagents.framework.planning.profiles import place_of
from kvnode.core.path import Path
from kvnode.model.about import About
from kvnode.model.sources import Source


class Footprint(NamedTuple):
    """The points and the outputs of a binding."""

    points: Mapping[Path, Source]
    outputs: list[Output]


class Families:
    """Divides bindings into families: those that share a device, a group or a command path, even indirectly."""

    def __init__(self, bindings: Mapping[Path, Footprint], abouts: Mapping[Path, About]) -> None:
        self._abouts: Final = abouts
        self._members: Final = {member for about in abouts.values() for member in about.members}
        self._places: Final = {path: list(self._places_of(footprint)) for path, footprint in bindings.items()}
        self._bindings_at: Final = defaultdict[Path, list[Path]](list)
        for path, places in self._places.items():
            for place in places:
                self._bindings_at[place].append(path)
        self._families: Final[dict[Path, list[Path]]] = {}

    def of(self, binding: Path) -> list[Path]:
        """Return a binding's family, including itself. All its bindings get the same list."""
        if binding not in self._families:
            family = self._families[binding] = [binding]
            for member in family:  # it grows meanwhile
                for relative in self._take_neighbours(member):
                    if relative not in self._families:
                        self._families[relative] = family
                        family.append(relative)
        return self._families[binding]

    def _take_neighbours(self, binding: Path) -> Iterator[Path]:
        for place in self._places.get(binding, ()):
            yield from self._bindings_at.pop(place, ())

    def _places_of(self, footprint: Footprint) -> Iterator[Path]:
        for output in footprint.outputs:
            yield output.src
        for point, source in footprint.points.items():
            for place in self._own_places(point, source):
                yield place
                if (about := self._abouts.get(place)) is not None:
                    yield from (*about.members, *about.contacts)

    def _own_places(self, point: Path, source: Source) -> Iterator[Path]:
        yield point
        if source.set is not None:
            yield place_of(point, source.kind, source.device)[0]
        if source.device is not None:
            yield from (source.device.path, source.device.whole or point, *source.device.members)
        parent = point.parent
        about = self._abouts.get(parent)
        is_device = about is not None and bool(about.type or about.members)
        if is_device or parent in self._members:
            yield parent

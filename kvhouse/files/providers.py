"""Finds the agents that provide the values which an entry reads. Pure."""

from __future__ import annotations

from collections import defaultdict
from typing import Final

from kvagents.framework.planning.use import WRITES, Use
from kvagents.framework.running.survey import Survey
from kvhouse.files.model import House
from kvnode.core.path import Path, Pattern
from kvnode.core.view import reaches


class Providers:
    """The agents behind the paths of a house."""

    def __init__(self, house: House, found: Survey) -> None:
        self._house: Final = house
        self._points: Final = found.points
        self._owners: Final = defaultdict[tuple[object, ...], set[Path]](set)
        """The agents that put the devices which they find below each path."""
        self._matches: Final[dict[Pattern, list[Path]]] = {}
        for use in found.uses:
            top = use.pattern.prefix if use.below and use.mode == WRITES else ()
            if top and top[0] != "@":
                self._owners[top].add(Path(use.entry[:3]))

    def is_helper(self, path: Path) -> bool:
        """Return True for a value of the files that no device provides."""
        return path in self._house.values and path not in self._points and path not in self._house.missing

    def agents_of(self, path: Path) -> set[Path]:
        """Return the roots of the agents whose devices may provide a value."""
        if path in self._points:
            source = self._points[path]
            return {Path(("agent", *source.agent.split("/", 1)))}
        if self.is_helper(path):
            return set()
        return {root for size in range(1, len(path) + 1) for root in self._owners.get(path[:size], ())}

    def paths_of(self, use: Use) -> list[Path]:
        """Return the path of a use, or the known values that its pattern matches."""
        if use.members is not None:
            return sorted(use.members, key=str)
        pattern = use.pattern
        if pattern.is_exact:
            return [pattern.prefix]
        if pattern not in self._matches:
            known = self._points.keys() | self._house.values.keys()
            self._matches[pattern] = sorted(filter(pattern.matches, known), key=str)
        return self._matches[pattern]


def outside(view: tuple[Pattern, ...], use: Use) -> Path | None:
    """Return a path of a use that is outside a view. A wildcard may match less there than elsewhere."""
    prefix = use.pattern.prefix
    if prefix[:1] in (("@",), ("agent",)):
        return None
    if use.members is not None:
        return min((member for member in use.members if not reaches(view, member)), key=str, default=None)
    return None if reaches(view, prefix) else prefix

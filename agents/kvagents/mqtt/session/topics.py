"""Topic filters (MQTT 5, section 4.7), and an index of subscriptions."""

from __future__ import annotations

from itertools import takewhile
from typing import Any, Final, Generic, NamedTuple, TypeVar

SHARE: Final = "$share/"
T = TypeVar("T")


class FilterError(ValueError):
    """An invalid topic filter."""


class Filter(NamedTuple):
    """A topic filter: its levels, and the name of the group that shares it, if any."""

    levels: tuple[str, ...]
    group: str = ""


def parse_filter(text: str) -> Filter:
    """Parse a topic filter. Raises :class:`FilterError`."""
    group = ""
    if text.startswith(SHARE):
        group, slash, text = text[len(SHARE) :].partition("/")
        if not group or not slash or "+" in group or "#" in group:
            raise FilterError("a shared subscription must have the form $share/NAME/FILTER")
    if not text:
        raise FilterError("a topic filter must not be empty")
    levels = tuple(text.split("/"))
    if "#" in text and (text.count("#") > 1 or levels[-1] != "#"):
        raise FilterError("'#' must stand alone on the last level")
    if "+" in text and any("+" in level and level != "+" for level in levels):
        raise FilterError("'+' must stand alone on its level")
    return Filter(levels, group)


def fits(levels: tuple[str, ...], topic: str) -> bool:
    """Return True if a filter's levels match a topic."""
    parts = topic.split("/")
    if topic.startswith("$") and levels[0] in ("+", "#"):
        return False
    for at, level in enumerate(levels):
        if level == "#":
            return True
        if at >= len(parts) or level not in ("+", parts[at]):
            return False
    return len(levels) == len(parts)


def before_wildcard(levels: tuple[str, ...]) -> tuple[str, ...]:
    """Return the levels with which all topics of a filter begin."""
    return tuple(takewhile(lambda level: level not in ("+", "#"), levels))


class _Node(Generic[T]):
    __slots__ = ("below", "here")

    def __init__(self) -> None:
        self.below: dict[str, _Node[T]] = {}
        self.here: dict[Any, T] = {}


class FilterIndex(Generic[T]):
    """Values indexed by filter and owner. Lookup time depends on topic depth, not on the number of filters."""

    def __init__(self) -> None:
        self._top: _Node[T] = _Node()

    def put(self, levels: tuple[str, ...], owner: Any, value: T) -> None:
        """Set the owner's value under this filter."""
        node = self._top
        for level in levels:
            found = node.below.get(level)
            if found is None:
                found = node.below[level] = _Node()
            node = found
        node.here[owner] = value

    def remove(self, levels: tuple[str, ...], owner: Any) -> None:
        """Remove the owner's value, if present."""
        way = [self._top]
        for level in levels:
            found = way[-1].below.get(level)
            if found is None:
                return
            way.append(found)
        way[-1].here.pop(owner, None)
        for level, parent, node in zip(reversed(levels), reversed(way[:-1]), reversed(way[1:]), strict=True):
            if node.here or node.below:
                return
            del parent.below[level]

    def matches(self, topic: str) -> list[tuple[Any, T]]:
        """Return the owner and value of every filter that matches a topic."""
        found: list[tuple[Any, T]] = []
        reached = [self._top]
        wild = not topic.startswith("$")
        for level in topic.split("/"):
            step: list[_Node[T]] = []
            for node in reached:
                below = node.below
                if (exact := below.get(level)) is not None:
                    step.append(exact)
                if wild:
                    if (one := below.get("+")) is not None:
                        step.append(one)
                    if (many := below.get("#")) is not None:
                        found += many.here.items()
            reached, wild = step, True
        for node in reached:
            found += node.here.items()
            if (many := node.below.get("#")) is not None:  # "a/#" matches "a", too
                found += many.here.items()
        return found

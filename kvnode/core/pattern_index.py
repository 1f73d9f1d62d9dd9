"""Finds the patterns that match a path, at a cost independent of the number of patterns.

Patterns without wildcards are looked up by the path's key. The others form a trie, which is run as a nondeterministic
automaton: each path element advances all active states at once. A state that follows a ``#`` stays active on any input.
"""

from __future__ import annotations

from collections.abc import Collection, Hashable
from typing import Final, Generic, TypeVar

from .path import Pattern, Wildcard, element_key, key_elements

T = TypeVar("T", bound=Hashable)


class _Node(Generic[T]):
    """A trie node, reached by the elements of one or more patterns."""

    __slots__ = ("below", "ends", "is_many", "many", "one")

    def __init__(self, *, is_many: bool = False) -> None:
        self.is_many: Final = is_many
        self.below: dict[bytes, _Node[T]] = {}
        self.one: _Node[T] | None = None
        self.many: _Node[T] | None = None
        self.ends: dict[T, int] = {}
        """The owners of the patterns that end here, with a count for each."""

    @property
    def is_empty(self) -> bool:
        return not (self.ends or self.below or self.one or self.many)


class PatternIndex(Generic[T]):
    """An index of owners by pattern. An owner may have any number of patterns, including duplicates."""

    def __init__(self) -> None:
        self._exact: Final[dict[bytes, dict[T, int]]] = {}
        self._root: _Node[T] = _Node()
        self._count = 0
        self.revision = 0
        """Changes whenever a pattern is added or removed, for those who remember results."""

    def __len__(self) -> int:
        """Return the number of patterns."""
        return self._count

    @property
    def is_clean(self) -> bool:
        """True if the index is empty and removed patterns have left nothing behind."""
        return not self._exact and self._root.is_empty

    def add(self, pattern: Pattern, owner: T) -> None:
        """Add a pattern for an owner."""
        ends = self._exact.setdefault(pattern.key, {}) if pattern.is_exact else self._way(pattern)[-1].ends
        ends[owner] = ends.get(owner, 0) + 1
        self._count += 1
        self.revision += 1

    def remove(self, pattern: Pattern, owner: T) -> None:
        """Remove an owner's pattern. Raises KeyError if it is not present."""
        if pattern.is_exact:
            key = pattern.key
            ends = self._exact[key]
            _take_out(ends, owner)
            if not ends:
                del self._exact[key]
        else:
            way = self._way(pattern)
            _take_out(way[-1].ends, owner)
            self._prune(pattern, way)
        self._count -= 1
        self.revision += 1

    def of(self, key: bytes) -> Collection[T]:
        """Return the distinct owners of the patterns that match this key's path. Do not retain the result."""
        exact = self._exact.get(key)
        if self._root.is_empty:
            return exact or ()
        found: dict[T, int] = dict(exact) if exact else {}
        reached = _enter([], self._root)
        for element in key_elements(key):
            step: list[_Node[T]] = []
            for place in reached:
                if place.is_many:
                    step.append(place)
                if (below := place.below.get(element)) is not None:
                    _enter(step, below)
                if place.one is not None:
                    _enter(step, place.one)
            if not step:
                return found
            reached = step if len(step) < 3 else list(dict.fromkeys(step))
        for place in reached:
            found.update(place.ends)
        return found

    def _way(self, pattern: Pattern) -> list[_Node[T]]:
        """Return the trie nodes from the root to the pattern's end, creating missing ones."""
        way = [self._root]
        for element in pattern.elements:
            place = way[-1]
            if element is Wildcard.ONE:
                place.one = below = place.one or _Node()
            elif element is Wildcard.MANY:
                place.many = below = place.many or _Node(is_many=True)
            else:
                assert not isinstance(element, Wildcard)
                below = place.below.setdefault(element_key(element), _Node())
            way.append(below)
        return way

    def _prune(self, pattern: Pattern, way: list[_Node[T]]) -> None:
        """Remove the trie nodes that no longer lead to a pattern."""
        for place, element in zip(reversed(way[:-1]), reversed(pattern.elements), strict=True):
            if element is Wildcard.ONE:
                place.one = None if place.one is not None and place.one.is_empty else place.one
            elif element is Wildcard.MANY:
                place.many = None if place.many is not None and place.many.is_empty else place.many
            elif not isinstance(element, Wildcard) and place.below[element_key(element)].is_empty:
                del place.below[element_key(element)]
            if not place.is_empty:
                return


def _enter(reached: list[_Node[T]], place: _Node[T]) -> list[_Node[T]]:
    """Activate a trie node and those that follow it through ``#``, which may match zero levels."""
    reached.append(place)
    while place.many is not None:
        place = place.many
        reached.append(place)
    return reached


def _take_out(ends: dict[T, int], owner: T) -> None:
    ends[owner] -= 1
    if not ends[owner]:
        del ends[owner]

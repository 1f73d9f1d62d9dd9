"""Keeps ranges of the tree readable as they once were, while the tree goes on changing.

Opening a moment copies nothing. Before an entry in its range first changes, the moment takes a reference to the old
versions, which are immutable. A read prefers those to the tree's. So writers never wait, and a moment costs only as
much as has changed ahead of its reader. If all moments together hold too much, the one that holds most is lost.
"""

from __future__ import annotations

from bisect import bisect_left, insort
from collections.abc import Iterable, Iterator, Sequence
from typing import Final, Protocol

from .entry import Siblings, Version

Held = Version | Siblings | None
"""An entry as the tree stores it; see :meth:`.tree.Tree.held`."""

MOST_BYTES: Final = 64 << 20
"""The default limit on the memory that the moments of a tree hold."""
_REFERENCE_BYTES: Final = 100
_VERSION_BYTES: Final = 200
"""The approximate sizes of a moment's reference to an entry, and of a version without its body."""
_FEW_KEYS: Final = 200
"""Up to this many keys are inserted into a sorted list one by one. More are sorted in."""
_SCAN_KEYS: Final = 256


class _Present(Protocol):
    """The part of :class:`.tree.Tree` that moments read."""

    scanned: int

    def get(self, key: bytes) -> Siblings: ...
    def held(self, key: bytes) -> Held: ...
    def held_at(self, keys: Iterable[bytes]) -> list[Held]: ...
    def first_keys(self, low: bytes, high: bytes, most: int) -> list[bytes]: ...
    def scan_range(self, low: bytes, high: bytes) -> Iterator[tuple[bytes, Siblings]]: ...
    def count_values(self, low: bytes, high: bytes) -> int: ...


class Moment:
    """The entries with low <= key < high, as they were when it was opened. It has the reading methods of the tree."""

    def __init__(self, tree: _Present, low: bytes, high: bytes) -> None:
        self._tree: Final = tree
        self.low = low
        """It rises as the reader advances."""
        self.high: Final = high
        self.is_open = True
        """Invariant: a moment that is closed or lost holds nothing, and must not be read."""
        self.held_bytes = 0
        self.before: dict[bytes, Held] = {}
        """The former entry at each key that has changed."""
        self._changed: list[bytes] = []
        self._unsorted: list[bytes] = []
        """Invariant: these two lists together hold the keys of `before`, and the first is sorted."""

    def preserve(self, key: bytes, held: Held, size: int) -> None:
        """Keep the entry at a key that is about to change for the first time."""
        self.before[key] = held
        self._unsorted.append(key)
        self.held_bytes += size

    def give_up(self, low: bytes) -> list[Held]:
        """Forget the keys before `low`, and return the entries that were kept for them."""
        if low >= self.high:
            passed = list(self.before)
            self._changed.clear()
            self._unsorted.clear()
        else:
            passed = self._changed_in(self.low, low, len(self.before))
            del self._changed[: len(passed)]
        self.low = max(self.low, low)
        return list(map(self.before.pop, passed))

    def get(self, key: bytes) -> Siblings:
        """Return the siblings at `key`, or an empty tuple if there was no entry."""
        held = self.before.get(key, self._tree.held(key))
        return (held,) if isinstance(held, Version) else held or ()

    def held_at(self, keys: Sequence[bytes]) -> list[Held]:
        """See :meth:`.tree.Tree.held_at`."""
        return list(map(self.before.get, keys, self._tree.held_at(keys)))

    def first_keys(self, low: bytes, high: bytes, most: int) -> list[bytes]:
        """Return up to `most` of the first keys in a range."""
        visible: list[bytes] = []
        while low < high and len(visible) < most:
            keys = self._tree.first_keys(low, high, most)
            end = keys[-1] + b"\0" if len(keys) == most else high
            changed = self._changed_in(low, end, most)
            if len(changed) == most:
                end = changed[-1] + b"\0"
                keys = keys[: bisect_left(keys, end)]
            visible += self._as_before(keys, changed)
            low = end
        return visible[:most]

    def scan_range(self, low: bytes, high: bytes) -> Iterator[tuple[bytes, Siblings]]:
        """Iterate over the keys and siblings in a range, in order. Consume this within one turn."""
        tree = self._tree
        while low < high:
            following = self._changed_in(low, high, 1)
            if not following:
                yield from tree.scan_range(low, high)
                return
            keys = self.first_keys(low, high, _SCAN_KEYS)
            tree.scanned += len(keys)
            for key, held in zip(keys, self.held_at(keys), strict=True):
                yield key, (held,) if isinstance(held, Version) else held or ()
            low = keys[-1] + b"\0" if keys else high

    def count_values(self, low: bytes, high: bytes) -> int:
        """Count the keys in a range that held more than tombstones."""
        count = self._tree.count_values(low, high)
        for key in self._changed_in(low, high, len(self.before)):
            count += _has_value(self.get(key)) - _has_value(self._tree.get(key))
        return count

    def _as_before(self, keys: list[bytes], changed: list[bytes]) -> list[bytes]:
        """Take the present keys of a range, and undo the additions and removals among those that have `changed`."""
        for key in changed:
            place = bisect_left(keys, key)
            is_present = keys[place : place + 1] == [key]
            was_present = self.before[key] is not None
            if is_present and not was_present:
                del keys[place]
            elif was_present and not is_present:
                keys.insert(place, key)
        return keys

    def _changed_in(self, low: bytes, high: bytes, most: int) -> list[bytes]:
        changed = self._changed
        if len(self._unsorted) > _FEW_KEYS:
            changed += self._unsorted
            changed.sort()
        else:
            for key in self._unsorted:
                insort(changed, key)
        self._unsorted.clear()
        start = bisect_left(changed, low)
        return changed[start : min(start + most, bisect_left(changed, high, start))]


class Moments:
    """The open moments of a tree."""

    def __init__(self, tree: _Present) -> None:
        self._tree: Final = tree
        self.open: Final[list[Moment]] = []
        self.most_bytes = MOST_BYTES
        self.held_bytes = 0
        """The memory that they hold. An entry that several share counts once."""
        self._holders: Final[dict[int, int]] = {}
        """The number of moments that hold each former entry, by its identity."""

    def begin(self, low: bytes, high: bytes) -> Moment:
        """Open a moment, which must be closed with :meth:`end`."""
        moment = Moment(self._tree, low, high)
        self.open.append(moment)
        return moment

    def end(self, moment: Moment) -> None:
        """Close a moment, unless it is closed or lost already."""
        if not moment.is_open:
            return
        self.open.remove(moment)
        self.advance(moment, moment.high)
        moment.is_open = False

    def advance(self, moment: Moment, low: bytes) -> None:
        """Let a moment go of the keys before `low`. A reader may then change all that it has read, at no cost."""
        for held in moment.give_up(low):
            size = 0 if held is None else _size_of(held)
            moment.held_bytes -= size + _REFERENCE_BYTES
            self.held_bytes -= _REFERENCE_BYTES
            if held is None:
                continue
            if others := self._holders.pop(id(held)) - 1:
                self._holders[id(held)] = others
            else:
                self.held_bytes -= size

    def preserve(self, key: bytes) -> None:
        """Let the moments keep an entry that is about to change."""
        needy = [moment for moment in self.open if moment.low <= key < moment.high and key not in moment.before]
        if not needy:
            return
        held = self._tree.held(key)
        size = 0 if held is None else _size_of(held)
        for moment in needy:
            moment.preserve(key, held, size + _REFERENCE_BYTES)
        self.held_bytes += _REFERENCE_BYTES * len(needy)
        if held is not None:
            others = self._holders.get(id(held), 0)
            self._holders[id(held)] = others + len(needy)
            self.held_bytes += 0 if others else size
        while self.held_bytes > self.most_bytes:
            self.end(max(self.open, key=lambda moment: moment.held_bytes))


def _size_of(held: Version | Siblings) -> int:
    if isinstance(held, Version):
        return _VERSION_BYTES + len(held.body)
    return sum(map(_size_of, held))


def _has_value(siblings: Siblings) -> bool:
    return not all(version.is_tombstone for version in siblings)

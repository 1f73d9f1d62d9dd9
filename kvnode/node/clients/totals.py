"""Shows each counter as one entry, to the clients that ask for that in their hello.

A path is a counter while the share of a run lies directly below it; see :mod:`kvnode.data.counters`. Its entry is
computed on demand. It has a version for each stored one that counts, with the same dot, but with the counter's path and
total. So patterns, rights and the contexts of watches apply to it as to any other entry, and its dots change whenever
its total does. The shares are left out.

A number below a counter that is named after neither a run nor a node counts too, but stays visible. Otherwise one
addition at the wrong path would hide all the readings of a room.
"""

from __future__ import annotations

import copy
from bisect import bisect_left, insort
from collections.abc import Callable, Iterable, Iterator, Sequence
from functools import reduce
from itertools import islice
from typing import Final, NamedTuple

import msgspec

from kvnode.codec.client import encode_part
from kvnode.codec.values import ValueCodecError, pack, unpack
from kvnode.core.effects import Notify
from kvnode.core.entry import NO_VECTOR, VALUE, Body, Extra, Siblings, Version
from kvnode.core.moments import Moment
from kvnode.core.path import Path, ancestor_key, key_range_end, prefix_keys
from kvnode.core.policy import live
from kvnode.core.state import State
from kvnode.core.ticks import name_of
from kvnode.core.tree import Tree
from kvnode.data.counters import counter_of_run_share, decimal_sum, is_finite, is_number, share_among

TOTAL: Final = Extra(NO_VECTOR, b"", VALUE, None, None)
"""Marks the computed versions of a counter, by its identity."""
_TILDE: Final = slice(-18, -17)
"""The place of the tilde in the key of a run's share."""


class Term(NamedTuple):
    """A stored number that counts towards a total, with its live versions."""

    path: Path
    amount: float
    versions: Siblings


class TotalsTree:
    """The tree of `state`, with totals in place of shares. It has the reading methods of the stored tree."""

    def __init__(self, state: State, wall_ms: Callable[[], int]) -> None:
        self.state: Final = state
        self._tree: Tree | Moment = state.tree
        self._wall_ms = wall_ms
        self._candidates = set(_counter_keys(state.tree.unordered_keys()))
        """The keys of all counters, and of some that have ended."""
        self._ordered = sorted(self._candidates)
        self._announced: Final[set[bytes]] = set()
        """The counters of which watchers have had a total."""
        self._deferred_count = 0

    def at(self, moment: Moment) -> TotalsTree:
        """Return a copy for reading, which goes on showing this moment."""
        now = self._wall_ms()
        frozen = copy.copy(self)
        frozen._tree = moment
        frozen._wall_ms = lambda: now
        frozen._candidates = self._candidates.copy()
        frozen._ordered = self._ordered.copy()
        return frozen

    # -- counters --------------------------------------------------------------------------------------------

    def has_counters(self) -> bool:
        """Return False if there is certainly no counter. This also indexes those that a rejoining node holds back."""
        deferred = self.state.deferred
        if len(deferred) > self._deferred_count:
            self._index(islice(reversed(deferred), len(deferred) - self._deferred_count))
        self._deferred_count = len(deferred)
        return bool(self._candidates)

    def is_counter(self, key: bytes) -> bool:
        """Return whether the share of a run lies directly below this key."""
        if not self.has_counters() or key not in self._candidates:
            return False
        return any(counter_of_run_share(term.path) for term in self.terms_below(key))

    def is_share(self, key: bytes) -> bool:
        """Return whether this entry is hidden in the total of its parent."""
        if not self.has_counters() or _parent_key(key) not in self._candidates:
            return False
        term = self._term_at(key)
        if term is None:
            return False
        if counter_of_run_share(term.path):
            return True
        return self._is_named_after_node(term) and self.is_counter(_parent_key(key))

    def would_join_total(self, key: bytes) -> bool:
        """Return whether a number at this key would newly count towards a counter, without being one of its shares."""
        parent = _parent_key(key)
        if parent not in self._candidates:
            return False
        path = Path.from_key(key)
        if counter_of_run_share(path) or self._has_runs(key):
            return False
        return self._term_at(key) is None and self.is_counter(parent)

    def terms_below(self, key: bytes) -> Iterator[Term]:
        """Yield the numbers directly below a key."""
        levels = len(Path.from_key(key)) + 1
        low = key + b"\0"
        while following := self._tree.first_keys(low, key_range_end(key), 1):
            child = ancestor_key(following[0], levels)
            if term := self._term_at(child):
                yield term
            low = key_range_end(child)

    def total_with(self, share: Path, amount: float) -> bytes:
        """Return the encoded total that a counter would have if `share` held `amount`."""
        others = [term.amount for term in self._terms(share.parent.key) if term.path != share]
        return _packed_sum([*others, amount])

    def stored_at(self, key: bytes) -> Siblings:
        """Return the stored versions at a key that hold a value."""
        return live(self._tree.get(key), self._wall_ms())

    def _terms(self, key: bytes) -> Iterator[Term]:
        if base := self._term_at(key):
            yield base
        yield from self.terms_below(key)

    def _term_at(self, key: bytes) -> Term | None:
        versions = self.stored_at(key)
        values = [number_in(bytes(version.details.value)) for version in versions]
        numbers = [value for value in values if value is not None]
        if not numbers:
            return None
        return Term(Path.from_key(key), share_among(numbers), versions)

    def _is_named_after_node(self, term: Term) -> bool:
        if any(name_of(version.inc) == term.path[-1] for version in term.versions):
            return True
        return self._has_runs(term.path.key)

    def _has_runs(self, key: bytes) -> bool:
        runs = key[:-1] + b"~"
        return bool(self._tree.first_keys(runs, key_range_end(runs), 1))

    def _index(self, keys: Iterable[bytes]) -> None:
        for key in _counter_keys(keys):
            if key not in self._candidates:
                self._candidates.add(key)
                insort(self._ordered, key)

    # -- reading ---------------------------------------------------------------------------------------------

    def get(self, key: bytes) -> Siblings:
        """Return the entry at a key, or nothing for a share."""
        if self.is_share(key) and not self.is_counter(key):
            return ()
        return self.total_or_stored(key)

    def total_or_stored(self, key: bytes) -> Siblings:
        """Like :meth:`get`, for a client that may name a share. A total never hides a value that is not a number."""
        may_be_counter = key in self._candidates or self.state.deferred  # spares most reads two calls
        if not may_be_counter or not self.is_counter(key):
            return self._tree.get(key)
        if self.stored_at(key) and self._term_at(key) is None:
            return self._tree.get(key)
        terms = list(self._terms(key))
        total = _packed_sum([term.amount for term in terms])
        versions = [_as_total(version, key, total) for term in terms for version in term.versions]
        return tuple(sorted(versions, key=lambda version: version.order, reverse=True))

    def scan_range(self, low: bytes, high: bytes) -> Iterator[tuple[bytes, Siblings]]:
        """Iterate over the keys and entries in a range, in order. Consume this within one turn."""
        if self._plain_until(low, high) == high:
            return self._tree.scan_range(low, high)
        return self._scan_among_counters(low, high)

    def _scan_among_counters(self, low: bytes, high: bytes) -> Iterator[tuple[bytes, Siblings]]:
        for start, end in self._pieces(low, high):
            if end is not None:
                yield from self._tree.scan_range(start, end)
            elif siblings := self.get(start):
                yield start, siblings

    def first_keys(self, low: bytes, high: bytes, most: int) -> list[bytes]:
        """Return up to `most` of the first keys in a range, ending before the first counter."""
        return self._tree.first_keys(low, self._plain_until(low, high), most)

    def held_at(self, keys: Sequence[bytes]) -> list[Version | Siblings | None]:
        """Return the stored entries at keys that :meth:`first_keys` has returned."""
        return self._tree.held_at(keys)

    def count_values(self, low: bytes, high: bytes) -> int:
        """Count the keys in a range that hold a value."""
        count = 0
        for start, end in self._pieces(low, high):
            if end is not None:
                count += self._tree.count_values(start, end)
            elif live(self.get(start), self._wall_ms()):
                count += 1
        return count

    def _pieces(self, low: bytes, high: bytes) -> Iterator[tuple[bytes, bytes | None]]:
        """Cut a range into ranges without counters, and single keys at or below one, whose end is None."""
        while low < high:
            end = self._plain_until(low, high)
            if end > low:
                yield low, end
                low = end
                continue
            key = min([self._next_candidate(low, high), *self._tree.first_keys(low, high, 1)])
            if key < high:
                yield key, None
            low = key + b"\0"

    def _plain_until(self, low: bytes, high: bytes) -> bytes:
        if not self.has_counters():
            return high
        if self._candidates.isdisjoint(prefix_keys(low)):
            return self._next_candidate(low, high)
        return low

    def _next_candidate(self, low: bytes, high: bytes) -> bytes:
        place = bisect_left(self._ordered, low)
        return min([high, *self._ordered[place : place + 1]])

    # -- changes ---------------------------------------------------------------------------------------------

    def update(self, changes: Sequence[Notify]) -> Sequence[Notify]:
        """Take in the changes of a turn, and return them as they appear here. A counter changes once, at their end."""
        self._index([change.key for change in changes])
        if not self.has_counters():
            return changes
        shown: list[Notify] = []
        counters: dict[bytes, None] = {}
        for change in changes:
            key = change.key
            parent = _parent_key(key)
            if parent in self._candidates:
                counters[parent] = None
            if key in self._candidates:
                counters[key] = None
            elif parent not in self._candidates or not self.is_share(key):
                shown.append(change)
        for key in counters:
            shown += self._announce(key)
        return shown

    def _announce(self, key: bytes) -> list[Notify]:
        """Return the change of a counter. If it begins or ends, the numbers below it may vanish or appear too."""
        changed = [key]
        is_counter = self.is_counter(key)
        if not is_counter or key not in self._announced:
            changed += [term.path.key for term in self.terms_below(key) if self._is_named_after_node(term)]
        if is_counter:
            self._announced.add(key)
        else:
            self._announced.discard(key)
            self._candidates.remove(key)
            del self._ordered[bisect_left(self._ordered, key)]
        return [Notify(changed_key, self.get(changed_key)) for changed_key in changed]


def is_total(siblings: Siblings) -> bool:
    """Return True for the entry of a counter."""
    return bool(siblings) and siblings[0].extra is TOTAL


def number_in(packed: bytes | None) -> float | None:
    """Decode a finite number. Return None for any other value."""
    try:
        value = None if packed is None else unpack(packed)
    except ValueCodecError:
        return None
    if value is None or not is_number(value):
        return None
    return value if is_finite(value) else None


def _packed_sum(amounts: list[float]) -> bytes:
    try:
        return pack(reduce(decimal_sum, amounts))
    except ValueCodecError:  # an integer beyond the limit of a value
        return pack(float("nan"))


def _as_total(version: Version, key: bytes, total: bytes) -> Version:
    stored = version.details
    body = Body(
        path=Path.from_key(key),
        stamp=stored.stamp,
        kind=VALUE,
        value=msgspec.Raw(total),
        author=stored.author,
        principal=stored.principal,
        written_ms=stored.written_ms,
    )
    return msgspec.structs.replace(version, key=key, body=encode_part(body), extra=TOTAL)


def _counter_keys(keys: Iterable[bytes]) -> Iterator[bytes]:
    """Yield the counter's key for each of these keys that names the share of a run."""
    for key in keys:
        if key[_TILDE] == b"~" and (counter := counter_of_run_share(Path.from_key(key))):
            yield counter.key


def _parent_key(key: bytes) -> bytes:
    if b"\x01" not in key:  # the common case: text only
        return key[: key.rfind(0, 0, -1) + 1]
    return Path.from_key(key).parent.key

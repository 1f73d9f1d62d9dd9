"""Tracks the changes delivered to a watcher, so that it can resume on the same node or another. Pure.

A watch remembers the live dots it has delivered for each path. It also keeps the *context*: a set of dots whose effect
every path is known to reflect (a marker's context, and the dots delivered since). On a new connection the node first
waits until it knows the whole context, so no reading can go back; then it sends every entry with a dot outside the
context. An entry whose delete was forgotten meanwhile leaves no such trace, so the node adds a fingerprint of all
readings, and on a mismatch the watch asks for everything and passes on the differences.

Every row is compared with the delivered state, so a resent row never produces a duplicate.

A node that does not catch up in time says so, and serves what it has. Its rows then go through a :class:`.guard.Guard`,
and its contexts are ignored. A full pass ends that state.
"""

from __future__ import annotations

from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from typing import NamedTuple

import msgspec

from kvnode.codec.client import known_of, ranges_of, reading_print
from kvnode.codec.client_messages import (
    CONFLICT,
    COUNTER,
    DELTA,
    EXPIRED,
    GAP,
    KEYS,
    RESET,
    Begin,
    Lag,
    Marker,
    Ranges,
    Row,
    Sib,
    Standing,
)
from kvnode.core.path import Path, path_key
from kvnode.core.ticks import Known, Ticks

from .guard import Dots, Guard, Stamps
from .guarded_totals import GuardedTotals, packed_total
from .items import Change, Gap, Uptodate, change_of, gone

Item = Change | Uptodate | Gap

_FOLD_ABOVE = 4_096
"""Delivered dots are merged into the context once there are more than this."""
_MAX_BOUNDS = 20_000
"""A context with ever more holes keeps an incarnation's first range and this many last bounds."""


class ReadingExtras(NamedTuple):
    """The state that identifies a reading besides its live dots: flags, or a value joined from several."""

    flags: int
    joined: bytes | None


_PLAIN = ReadingExtras(0, None)
_READING_FLAGS = CONFLICT | EXPIRED


def key_of_row(row: Row) -> bytes:
    """Return the key of a row's entry."""
    return path_key(row.siblings[0].body.path if row.siblings else row.path or ())


def _no_key(key: bytes) -> bool:
    return False


def _every_key(key: bytes) -> bool:
    return True


class WatchState:
    """The state of one watch. It consumes the node's messages and returns the items to deliver, in order."""

    def __init__(self) -> None:
        self._dots: dict[bytes, Dots] = {}
        self._extras: dict[bytes, ReadingExtras] = {}
        self._context = Known()
        self._delivered: list[tuple[str, int]] = []
        self._names: dict[str, str] = {}
        self._mirrored = False
        self._pass: int | None = None
        self._unvisited: list[bytes] = []
        self._at = 0
        self._announce = True
        self._stamps = Stamps()
        self._was_in_snapshot: Callable[[bytes], bool] = _no_key
        self._lag: Lag | None = None
        """The node's latest report. It takes effect with the next pass."""
        self._guard: Guard | None = None
        self._guarded_lag: Lag | None = None
        self._totals: dict[bytes, bytes] = {}
        """The last delivered value of each counter."""
        self._node_totals = GuardedTotals(())
        self._accepts_older = False
        self._is_synced = False
        self.had_peers = False
        """True if the last node had other members. A node that has lost its store cannot tell."""

    @property
    def is_behind(self) -> bool:
        """True while the rows go through a guard."""
        return self._guard is not None

    @property
    def is_node_behind(self) -> bool:
        """True if the next pass will go through a guard."""
        return self._lag is not None

    @property
    def is_current(self) -> bool:
        """True once a pass on this connection is complete, unless the node is behind."""
        return self._is_synced and self._guard is None

    @property
    def is_between_passes(self) -> bool:
        """True if the last pass on this connection is complete."""
        return self._is_synced and self._pass is None

    def disconnected(self) -> None:
        """Forget what the last node has said of its lag."""
        self._lag = None
        self._is_synced = False

    def accept_older(self) -> None:
        """Take the next pass as it is. It must be a full one."""
        self._accepts_older = True

    def limit_guard(self, was_in_snapshot: Callable[[bytes], bool]) -> None:
        """Say which keys a complete snapshot has covered, for a stream whose scope changes."""
        self._was_in_snapshot = was_in_snapshot

    def __len__(self) -> int:
        """The number of entries that have a value."""
        return len(self._dots)

    def request(self) -> tuple[Ranges | None, bool]:
        """Return the resume context (None to start over) and whether it is fully mirrored. Ends an unfinished pass."""
        self._end_pass()
        self._fold()
        if not self._context.map:
            return None, False
        return ranges_of(self._context), self._mirrored

    def context(self) -> Ranges:
        """Return the context, for :meth:`start_after` in a later run."""
        if self._pass is None:
            self._fold()
        return ranges_of(self._context)

    def start_after(self, context: Ranges, dots: Iterable[tuple[str, int]] = ()) -> None:
        """Make the first snapshot wait until the node knows this context, and these dots."""
        self._context = known_of(context)
        self._delivered += dots

    @property
    def live_dots(self) -> Mapping[bytes, Dots]:
        """The live dots that were last delivered, by key."""
        return self._dots

    @property
    def live_stamps(self) -> Mapping[bytes, int]:
        """The stamps of the values that were last delivered, by key."""
        return self._stamps.live

    def fingerprint(self) -> int:
        """Return the XOR over all entries of :func:`kvnode.codec.client.reading_print`."""
        out = 0
        for key, dots in self._dots.items():
            out ^= reading_print(key, dots)
        return out

    def __iter__(self) -> Iterator[bytes]:
        """Iterate over the keys of the entries that have a value."""
        return iter(self._dots)

    def forget(self, keys: Iterable[bytes]) -> None:
        """Mark these entries as not yet delivered."""
        for key in keys:
            self._dots.pop(key, None)
            self._extras.pop(key, None)
            self._stamps.live.pop(key, None)
            self._totals.pop(key, None)

    # -- messages from the node ------------------------------------------------------------------------------

    def standing(self, message: Standing) -> None:
        """Note whether the node is behind, and has other members."""
        self.had_peers = message.has_peers
        self._lag = message.lag

    def begin(self, message: Begin) -> list[Item]:
        """Begin a pass."""
        self._end_pass()
        if self._accepts_older:
            self._accepts_older = False
            self._lag = None
            message = Begin(message.id, RESET, "older values were accepted: values may have reverted")
        self._update_guard()
        self._pass = message.kind
        if message.kind == DELTA:
            return []
        self._unvisited = sorted(self._dots)
        if message.kind == RESET and self._guard is None:
            self._context = Known()
            self._delivered.clear()
            self._mirrored = False
        if message.kind not in (GAP, RESET):
            return []
        self._announce = True
        return [Gap(message.reason)]

    def rows(self, rows: Sequence[Row]) -> list[Item]:
        """Process rows from a pass or from live changes."""
        items: list[Item] = []
        for row in rows:
            siblings = row.siblings
            key = key_of_row(row)
            if self._unvisited:
                self._skip_to(key, items)
            if self._guard is not None and not self._guard.admit(key, row, self._dots.get(key, ())):
                items += self._additions(key, row)
                continue
            if row.flags & COUNTER and not row.flags & KEYS:
                self._totals[key] = packed_total(row)
            elif self._totals:
                self._totals.pop(key, None)
            if len(siblings) == 1 and row.live and not row.flags & _READING_FLAGS and row.value is None:
                is_news = self._is_plain_news(key, siblings[0])
            else:
                is_news = self._is_news(key, row, self._take(row))
            if is_news:
                items.append(change_of(row))
        if len(self._delivered) > _FOLD_ABOVE and self._pass is None:
            self._fold()
        return items

    def marker(self, message: Marker) -> tuple[list[Item], bool]:
        """Process the end of a pass or a refreshed context. The result also indicates whether a Resync is needed."""
        items: list[Item] = []
        if self._unvisited:
            self._skip_to(None, items)
        if self._guard is None:
            self._take_context(message)
        self._fold()
        if self._pass is None:
            return items, False
        self._end_pass()
        if message.fingerprint is not None and message.fingerprint != self.fingerprint():
            self._mirrored = False
            return items, True
        self._mirrored = self._guard is None
        self._is_synced = True
        self._stamps.end_first_snapshot()
        if self._was_in_snapshot is _no_key:
            self._was_in_snapshot = _every_key
        if self._announce:
            self._announce = False
            items.append(Uptodate(is_current=self.is_current))
        return items, False

    # -- helpers ---------------------------------------------------------------------------------------------

    def _additions(self, key: bytes, row: Row) -> list[Item]:
        """Return the change of a counter, if a refused row has new additions to it."""
        if key not in self._totals or not row.flags & COUNTER:
            return []
        held = self._dots[key]
        total = self._node_totals.raised(key, row, held, self._totals[key])
        if total is None:
            return []
        self._totals[key] = total
        row = msgspec.structs.replace(row, value=total)
        newest = dict(sorted((*held, *self._take(row))))  # the held dots stand for the shares that the node lacks
        self._is_news(key, row, tuple(newest.items()))
        return [change_of(row)]

    def _update_guard(self) -> None:
        """Put the node's last standing into effect."""
        lag = self._lag
        if lag is self._guarded_lag:
            return
        self._guarded_lag = lag
        self._mirrored = False
        self._is_synced = False
        self._announce = True
        if lag is None:
            self._guard = None
            return
        self._fold()
        self._node_totals = GuardedTotals(lag.new_after)
        self._guard = Guard(lag, self._context, self._stamps, self._was_in_snapshot)

    def _take_context(self, marker: Marker) -> None:
        context = known_of(marker.context)
        if marker.whole:
            self._context = context
            return
        for inc, ticks in context.map.items():
            self._context.union(inc, ticks)

    def _end_pass(self) -> None:
        self._pass = None
        self._unvisited = []
        self._at = 0

    def _skip_to(self, key: bytes | None, items: list[Item]) -> None:
        """Advance the pass to `key` (None for the end), treating the entries it skipped as deleted."""
        unvisited = self._unvisited
        while self._at < len(unvisited) and (key is None or unvisited[self._at] < key):
            left_out = unvisited[self._at]
            self._at += 1
            if self._guard is not None and not self._guard.node_knows(left_out, self._dots.get(left_out, ())):
                continue
            if self._dots.pop(left_out, None) is not None:
                self._stamps.delete(left_out)
                self._extras.pop(left_out, None)
                self._totals.pop(left_out, None)
                items.append(gone(Path.from_key(left_out)))
        if self._at < len(unvisited) and unvisited[self._at] == key:
            self._at += 1

    def _take(self, row: Row) -> Dots:
        """Mark a row's dots as delivered. Return the live ones: the winner first, then the others in order."""
        names = self._names
        dots = tuple([(names.setdefault(s.inc, s.inc), s.tick) for s in row.siblings])
        self._delivered += dots
        if len(dots) == 1:
            return dots if row.live else ()
        return (*dots[:1], *sorted(dots[1 : row.live])) if row.live else ()

    def _is_plain_news(self, key: bytes, only: Sib) -> bool:
        """Combine :meth:`_take` and :meth:`_is_news` for the common case of a single version with a value."""
        dot = (self._names.setdefault(only.inc, only.inc), only.tick)
        self._delivered.append(dot)
        dots = (dot,)
        if self._dots.get(key) == dots and key not in self._extras:
            return False
        self._dots[key] = dots
        self._stamps.live[key] = only.body.stamp
        if self._extras:
            self._extras.pop(key, None)
        return True

    def _is_news(self, key: bytes, row: Row, dots: Dots) -> bool:
        """Record the row, and return True if it reads differently from the one last delivered."""
        stamp = max((version.body.stamp for version in row.siblings), default=0)
        if not dots:
            self._stamps.delete(key, stamp)
            self._extras.pop(key, None)
            return self._dots.pop(key, None) is not None
        self._stamps.live[key] = stamp
        extras = _PLAIN
        if row.flags & _READING_FLAGS or row.value is not None:
            extras = ReadingExtras(row.flags & _READING_FLAGS, row.value)
        if self._dots.get(key) == dots and self._extras.get(key, _PLAIN) == extras:
            return False
        self._dots[key] = dots
        if extras == _PLAIN:
            self._extras.pop(key, None)
        else:
            self._extras[key] = extras
        return True

    def _fold(self) -> None:
        """Add the delivered dots to the context."""
        delivered: dict[str, list[int]] = {}
        for inc, tick in self._delivered:
            delivered.setdefault(inc, []).append(tick)
        for inc, ticks in delivered.items():
            self._context.union(inc, Ticks.of_sorted(sorted(set(ticks))))
            bounds = self._context[inc].bounds
            if len(bounds) > 2 + _MAX_BOUNDS:
                self._context.replace(inc, Ticks(bounds[:2] + bounds[-_MAX_BOUNDS:]))
        self._delivered.clear()

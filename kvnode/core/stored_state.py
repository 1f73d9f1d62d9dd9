"""The part of a replica's state that is stored, and the transactions that store it.

Changes are only noted as they happen: the keys of changed entries, and the incarnations with new ticks. A transaction
then takes everything that has changed, as it is by then. Its ticks count as durable once the store has confirmed it.
"""

from __future__ import annotations

from collections import deque
from collections.abc import Collection, Sequence
from typing import Final

import msgspec

from . import coverage
from .effects import Loaded, Now, Persist
from .entry import Version, encode_one, encode_record
from .history import Recorder
from .limits import Limits
from .path import Pattern
from .quarantine import Quarantine
from .restore import DOUBTED_META, MARKS_META
from .ticks import Dot, Incarnation, Known, Ticks, is_volatile
from .tree import Tree
from .view import VIEW_META, encode_view

_HOLES_PER_ROW: Final = 8
"""This many holes in *known* take about as much room in a transaction as a small entry."""
_HOLES_PER_MS: Final = 20
"""Transactions also get rarer with the holes, or a slow machine would do nothing else. They stay frequent enough for
other peers to see progress, and hold their own sessions back.
"""
_MOST_PENDING: Final = 1_024
"""Beyond this number of transactions that the store has not confirmed, the newest ones are tracked as one."""


class StoredState:
    """The base of :class:`.state.State`, which makes the changes; see the module docstring."""

    view_changed = False
    doubted = False
    """True if the store has lost data that no peer has replaced yet, even if no peer is known.

    The node then neither voids ticks nor issues verdicts (R3, R5, R6). The flag persists across restarts.
    """
    doubted_changed = False
    is_awaited = False
    """True if a writer on a peer is waiting for its changes to become durable here."""
    store_at: int | None = None
    """The time at which the waiting lazy writes must be stored, or None if there are none (R12)."""
    is_pressing = False
    """True if the next :meth:`take` must store everything that has changed."""
    is_catching_up = False
    """True if the first session of a link has brought versions since the last transaction."""
    _lazy_bytes = 0
    _gather_rows = 0
    """The number of entries that :meth:`gather` is waiting for."""

    def __init__(self, limits: Limits, loaded: Loaded, view: tuple[Pattern, ...] | None) -> None:
        self.limits: Final = limits
        self.view: Final = view
        self.tree: Final = Tree()
        self.known = Known(loaded.known)
        self.durable = Known()
        self.quarantine: Final = Quarantine(limits.quarantine, limits.quarantine_bytes)
        self.closed: frozenset[Incarnation] = frozenset()
        self.durable_marks: frozenset[Incarnation] = frozenset()
        self.history: Final = Recorder()
        self._rows: dict[bytes, None] = {}
        self.known_changed: dict[Incarnation, None] = {}
        self._marks_changed = False
        self._token = 0
        self._pending: deque[tuple[int, dict[Incarnation, Ticks | None], frozenset[Incarnation]]] = deque()

    @property
    def next_token(self) -> int:
        """The token of the transaction that will store the pending changes."""
        return self._token + 1

    def store_now(self) -> None:
        """Make the next :meth:`take` store the lazy writes that are waiting."""
        self.is_pressing = True

    def gather(self, versions: Sequence[Version], now: Now) -> None:
        """Let these versions from a peer wait for more before they are stored, if *known* has many holes.

        Each transaction rewrites *known*, and during a copy each overwritten value is a hole in it. Transactions that
        grow with the holes keep the bytes written in proportion to the data.
        """
        holes = sum(map(self.known.holes, self.known_changed))
        if holes <= self.limits.many_holes:
            return
        coverage.hit("session-gathered")
        self.is_pressing = False
        self._gather_rows = holes // _HOLES_PER_ROW
        self._lazy_bytes += sum(len(version.body) for version in versions)
        due = now.mono + min(self.limits.gather_ms + holes // _HOLES_PER_MS, self.limits.held_most_ms * 2 // 3)
        self.store_at = due if self.store_at is None else min(self.store_at, due)

    def is_waiting(self, key: bytes) -> bool:
        """Return whether this entry has a change that has not been handed to the store."""
        return key in self._rows

    def must_store(self, now: Now | None) -> bool:
        """Return whether a transaction is due. Lazy writes wait, but any transaction includes them all (R12)."""
        if self._marks_changed or self.doubted_changed or self.quarantine.changed:
            return True
        if not (self._rows or self.known_changed):
            self.is_pressing = False
            return False
        limits = self.limits
        if self.is_pressing or now is None or self._lazy_bytes >= limits.max_lazy_bytes:
            return True
        if self.store_at is None:
            self.store_at = now.mono + limits.max_lazy_ms * 9 // 10
        if now.mono >= self.store_at:
            return True
        rows = len(self._rows) + self.history.waiting
        return rows >= limits.max_lazy_rows and rows >= self._gather_rows

    def _persist(self) -> Persist:
        self._token += 1
        self.is_pressing = False
        rows = self._records(self._rows)
        of_each = self.known.map
        known = {inc: of_each.get(inc) for inc in self.known_changed}
        learned = known
        if len(self._pending) >= _MOST_PENDING:
            learned = self._pending.pop()[1] | known
        self._pending.append((self._token, learned, self.closed))
        meta = {MARKS_META: msgspec.msgpack.encode(sorted(self.closed))} if self._marks_changed else {}
        if self.doubted_changed:
            meta[DOUBTED_META] = b"1" if self.doubted else b"0"
        if self.view_changed:
            meta[VIEW_META] = encode_view(self.view)
        dense = self.store_at is not None and not self._gather_rows
        self._rows, self.known_changed = {}, {}
        self._marks_changed = self.doubted_changed = self.view_changed = False
        self.store_at = None
        self._lazy_bytes = self._gather_rows = 0
        catching_up = self.is_catching_up
        self.is_catching_up = False
        quarantine = self.quarantine.take_changed()
        return Persist(self._token, rows, known, meta, quarantine, self.history.take(), dense, catching_up)

    def rewrite(self, key: bytes) -> None:
        """Store this entry again because its stored record is damaged."""
        self._rows[key] = None
        self.is_pressing = True

    def record(self, key: bytes) -> bytes | None:
        """Return an entry's stored record as of the completion of all pending writes, or None if it has none."""
        siblings = tuple(v for v in self.tree.get(key) if not is_volatile(v.inc))
        return encode_record(siblings) if siblings else None

    def _records(self, keys: Collection[bytes]) -> dict[bytes, bytes | None]:
        """Return the :meth:`record` of each entry, with a shorter way for a single durable version."""
        records: dict[bytes, bytes | None] = {}
        durable_inc = None
        for key, held in zip(keys, self.tree.held_at(keys), strict=True):
            if isinstance(held, Version) and (held.inc is durable_inc or not is_volatile(held.inc)):
                durable_inc = held.inc
                records[key] = encode_one(held)
            else:
                records[key] = self.record(key)
        return records

    def persisted(self, token: int) -> list[Incarnation]:
        """Mark everything up to this token as durable. Return the incarnations that gained durable ticks."""
        newest: dict[Incarnation, Ticks | None] = {}  # *known* only grows, so the last set includes the others
        while self._pending and self._pending[0][0] <= token:
            _, learned, self.durable_marks = self._pending.popleft()
            newest |= learned
        return [inc for inc, ticks in newest.items() if ticks and self.durable.union(inc, ticks)]

    def is_durable(self, dot: Dot) -> bool:
        """Return whether this dot's effect is durable here or, for a volatile dot, held."""
        return self.durable.has(dot.inc, dot.tick)

"""Lists the changes to many paths since a given time, in time order, from the tree and the history.

The history is sorted by path, so all matching paths are scanned, newest rows first and only as far back as
needed. The earliest changes that fit are returned, and the client requests the rest. The tree is scanned first,
so a version that leaves it in the meantime is found in the history.
"""

from __future__ import annotations

from collections.abc import AsyncIterator, Iterable, Sequence
from typing import Any, Final, NamedTuple

import anyio.lowlevel
import msgspec

from kvnode.codec.client import cost_of, encode_part
from kvnode.codec.client_messages import UNRECORDED, Done, Fail, Message, Rows
from kvnode.codec.follow_messages import Changes
from kvnode.core.entry import Version
from kvnode.core.history import Recorder, parts_of, place_at, place_of, read_past, row_key, rows_end
from kvnode.core.path import Path, Pattern
from kvnode.core.pattern_index import PatternIndex
from kvnode.core.ticks import name_of
from kvnode.data.counters import counter_of_run_share
from kvnode.node.driver import Driver
from kvnode.node.errors import NodeError
from kvnode.store.base import StoreError

from .rows import View
from .streams import FRAME_BYTES, TURN_KEYS, Emit, Stream
from .sweep import Sweep, shows
from .totals import TotalsTree

FEW_ROWS, MANY_ROWS = 8, 500
"""The smallest and largest number of history rows read at once."""
ENTRY_BYTES: Final = 200
"""The approximate memory overhead of one version, in addition to its body."""
RULES: Final = Path(("@", "history"))


class _Found(NamedTuple):
    """One version. `place` sorts by time; `is_first` means that its predecessor is not in the history."""

    place: bytes
    version: Version
    is_first: bool


class Earliest:
    """Versions in time order. Only the earliest are kept if the total exceeds `most_bytes`."""

    def __init__(self, most_bytes: int) -> None:
        self._most: Final = most_bytes
        self._found: list[_Found] = []
        self._size = 0
        self._end: bytes | None = None
        """The cutoff: versions at or after this place are dropped."""

    def add(self, found: Iterable[_Found]) -> None:
        """Add versions."""
        for one in found:
            if self._end is None or one.place < self._end:
                self._found.append(one)
                self._size += len(one.version.body) + ENTRY_BYTES
        if self._size > 2 * self._most:
            self._cut()

    def _cut(self) -> None:
        self._found.sort(key=lambda one: one.place)
        size = 0
        for at, one in enumerate(self._found):
            if size >= self._most:
                self._end = one.place
                del self._found[at:]
                break
            size += len(one.version.body) + ENTRY_BYTES
        self._size = size

    def take(self) -> tuple[list[_Found], bool]:
        """Return the kept versions, and whether later ones exist."""
        self._cut()
        return self._found, self._end is not None


class ChangesStream(Stream):
    """The reply to :class:`~kvnode.codec.follow_messages.Changes`, collected by :meth:`begin`."""

    def __init__(
        self,
        request: Changes,
        patterns: Sequence[Pattern],
        driver: Driver,
        most_bytes: int,
        view: View | None = None,
        totals: TotalsTree | None = None,
    ) -> None:
        super().__init__(request.id, request.credits)
        self._driver: Final = driver
        self._patterns: Final = patterns
        self._view: Final = view
        self._totals: Final = totals
        self._since: Final = place_at(request.since_ms)
        self._after: Final = request.after or b""
        self._earliest: Final = Earliest(most_bytes)
        self._rows: list[_Found] | None = None
        self._at = 0
        self._more = False
        self._failure: Fail | None = None

    async def begin(self) -> None:
        """Collect the changes."""
        try:
            current = await self._of_tree()
            index: PatternIndex[None] = PatternIndex()
            for pattern in self._patterns:
                index.add(pattern, None)
            is_old = self._rules_are_old()
            async for key, past, reaches in self._of_history(index):
                self._add(key, current.pop(key, []), past, reaches or (is_old and self._keeps(key, len(past))))
            for count, (key, versions) in enumerate(current.items(), 1):
                if count % TURN_KEYS == 0:
                    await anyio.lowlevel.checkpoint()
                self._add(key, versions, [], is_old and self._keeps(key, 0))
        except (NodeError, StoreError) as err:
            self._failure = Fail(self.id, err.code, str(err))
        self._rows, self._more = self._earliest.take()
        self.wake()

    def _add(self, key: bytes, current: list[Version], past: list[Version], reaches: bool) -> None:
        """Add the known versions of one path. Of a counter, only the present total is known."""
        if self._totals is not None:
            if self._totals.is_counter(key):
                current = current[:1]
                past = []
                reaches = False
            elif self._totals.is_share(key) or any(map(_was_share, (*past, *current))):
                return
        by_place = {_place(version): version for version in (*past, *current)}
        if not by_place:
            return
        first = None if reaches else min(by_place)
        self._earliest.add(_Found(at, v, at == first) for at, v in by_place.items() if at > self._after)

    # -- the tree --------------------------------------------------------------------------------------------

    async def _of_tree(self) -> dict[bytes, list[Version]]:
        """Return, by path, the current versions written since the start time."""
        found: dict[bytes, list[Version]] = {}
        sweep = Sweep(self._patterns, self._view, self._totals)
        while not sweep.done:
            for key, siblings in sweep.next(self._driver.replica):
                versions = [version for version in siblings if _place(version) >= self._since]
                if versions:
                    found[key] = versions
            await anyio.lowlevel.checkpoint()
        return found

    def _rules_are_old(self) -> bool:
        """Return whether the retention rules are unchanged since the start time."""
        tree = self._driver.replica.tree
        rules = tree.scan(RULES)
        return not self._driver.store.past_use.dropped and all(
            _place(version) < self._since for _, siblings in rules for version in siblings
        )

    def _keeps(self, key: bytes, count: int) -> bool:
        """Return whether a path with `count` versions in its history cannot have lost any since the start time."""
        recorder: Recorder = self._driver.replica.state.history
        keep = recorder.keep_of(Path.from_key(key))
        oldest = b"" if keep.ms is None else place_at(self._driver.now().wall - keep.ms)
        return count < keep.versions and oldest <= self._since

    # -- the history -----------------------------------------------------------------------------------------

    async def _of_history(self, index: PatternIndex[None]) -> AsyncIterator[tuple[bytes, list[Version], bool]]:
        """Yield, by path, the past versions written since the start time, and whether older ones exist."""
        for low, high in Sweep(self._patterns).ranges:
            start, end = (row_key(low), rows_end(low)) if high is None else (low, high + b"\xff")
            step = FEW_ROWS
            at, past, reaches = b"", list[Version](), False
            while rows := await self._driver.past(start, end, step):
                for row, record in rows:
                    key, place = parts_of(row)
                    if key != at:
                        if past:
                            yield at, past, reaches
                        at, past, reaches = key, [], False
                    if place < self._since:
                        reaches = True
                    elif index.of(key) and shows(self._view, key, ()):
                        past.append(read_past(record)[0])
                end = row_key(at) if reaches else rows[-1][0]  # skip to the next path, or continue with this one
                step = FEW_ROWS if reaches else min(2 * step, MANY_ROWS)
            if past:
                yield at, past, reaches

    # -- output ----------------------------------------------------------------------------------------------

    @property
    def ready(self) -> bool:
        """True if there is something to send."""
        return not self.ended and (self._failure is not None or (self._rows is not None and self.credits > 0))

    def produce(self, emit: Emit) -> None:
        """Emit some versions."""
        if self._failure is not None:
            self.ended = True
            emit(self._failure)
            return
        assert self._rows is not None
        parts: list[Any] = []
        size = 0
        while self._at < len(self._rows) and len(parts) < self.credits and size < FRAME_BYTES:
            one = self._rows[self._at]
            self._at += 1
            parts.append(_row(one))
            size += len(one.version.body)
        if parts:
            message: Message = Rows(self.id, tuple(parts))  # the parts encode like Row objects
            self.credits -= cost_of(len(parts), emit(message))
        if self._at == len(self._rows):
            self.ended = True
            emit(Done(self.id, self._more))


def _was_share(version: Version) -> bool:
    """Recognise the share of a run, or a folded one, even if its counter has been deleted."""
    body = version.details
    if counter_of_run_share(body.path):
        return True
    is_by_node = body.author == "node" and not version.is_tombstone
    return is_by_node and body.path[0] != "@" and body.path[-1] == name_of(version.inc)


def _row(found: _Found) -> msgspec.Raw:
    version = found.version
    sib = (version.inc, version.tick, msgspec.Raw(version.body))
    return msgspec.Raw(encode_part(((sib,), 0 if version.is_tombstone else 1, UNRECORDED if found.is_first else 0)))


def _place(version: Version) -> bytes:
    return place_of(version.stamp, version.inc, version.tick)

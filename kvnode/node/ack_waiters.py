"""Tracks writes that are waiting for their ack level, and their deadlines. Pure.

A write that waits only for the local disk is keyed by its transaction's token, so a commit answers exactly the
writes that it made durable. Writes that wait for peers are checked on each acknowledgement. Most writes have the
same timeout and expire in arrival order; only those that expire earlier need a heap.
"""

from __future__ import annotations

import heapq
from collections import deque
from collections.abc import Iterable, Iterator, Sequence
from itertools import count
from typing import Final

from kvnode.core.effects import Wrote
from kvnode.core.replica import Replica
from kvnode.core.ticks import Dot

from . import acks
from .errors import AckTimeout, NodeError, StoreUnavailable
from .pending import Group, PendingWrite

SLACK: Final = 256
"""The number of stale entries for answered writes that is tolerated before they are swept."""


class Waiting:
    """The writes waiting for their ack level; see the module docstring. Their callbacks may re-enter this object."""

    def __init__(self, replica: Replica) -> None:
        self._replica: Final = replica
        self._on_disk: deque[tuple[int, Group]] = deque()
        self._on_others: Group = {}
        self._in_order: deque[PendingWrite] = deque()
        self._times: list[tuple[int, int, PendingWrite]] = []
        self._numbers: Final = count()
        self._open = 0
        self.changes = 0
        """The number of changes in all waiting writes."""

    def __len__(self) -> int:
        return self._open

    def add(self, writes: Iterable[PendingWrite], token: int) -> None:
        """Add applied writes that are stored under `token` or an earlier one. Answer those that need not wait."""
        on_disk: Group = {}
        for write in writes:
            if self._is_reached(write):
                write.answer()
                continue
            self._open += 1
            self.changes += len(write.wrote)
            if not self._in_order or self._in_order[-1].due <= write.due:
                self._in_order.append(write)
            else:
                heapq.heappush(self._times, (write.due, next(self._numbers), write))
            write.group = on_disk if write.level == acks.DISK else self._on_others
            write.group[write] = None
        if on_disk:
            self._on_disk.append((token, on_disk))
        self._sweep()

    def stored(self, token: int) -> None:
        """Record that everything up to `token` is on disk. Writes that also wait for peers are not checked."""
        while self._on_disk and self._on_disk[0][0] <= token:
            group = self._on_disk.popleft()[1]
            for write in list(group):
                if group.pop(write, self) is None:  # an earlier callback may have removed it
                    self._open -= 1
                    self.changes -= len(write.wrote)
                    write.answer()

    def look(self) -> None:
        """Recheck waiting writes after an acknowledgement."""
        for write in [write for write in self._on_others if self._is_reached(write)]:
            self._end(write, None)

    def failing(self, why: str) -> None:
        """Report a store failure to the writes that are waiting for the store."""
        for write in list(self._all()):
            if write.level.needs_disk:
                self._end(write, StoreUnavailable(why, write.wrote))

    def forget(self, write: PendingWrite) -> None:
        """Stop tracking an abandoned write."""
        write.answered = True
        self._drop(write)

    def end(self) -> None:
        """Answer all remaining writes, because no more acknowledgements will arrive."""
        for write in list(self._all()):
            self._end(write, AckTimeout(write.wrote, str(write.level)))

    @property
    def next_due(self) -> int | None:
        """The next deadline, in milliseconds of `Now.mono`."""
        first, times = self._in_order, self._times
        while first and first[0].answered:
            first.popleft()
        while times and times[0][2].answered:
            heapq.heappop(times)
        if first and times:
            return min(first[0].due, times[0][0])
        return first[0].due if first else times[0][0] if times else None

    def expire(self, mono: int) -> None:
        """Time out overdue writes, reporting the missing acknowledgements. The writes remain in effect."""
        while (due := self.next_due) is not None and due <= mono:
            first = self._in_order
            write = first.popleft() if first and first[0].due == due else heapq.heappop(self._times)[2]
            lacking = acks.missing(write.level, write.wrote[-1].dot, self._replica) or ()
            self._end(write, AckTimeout(write.wrote, str(write.level), lacking))

    def _is_reached(self, write: PendingWrite) -> bool:
        level = write.level
        if level is acks.LAZY:
            return True
        if level is acks.DISK and len(write.wrote) == 1:  # fast path for the common case
            return self._replica.durable_here(write.wrote[0].dot)
        if write.wrote and acks.missing(level, write.wrote[-1].dot, self._replica) is not None:
            return False
        if len(write.wrote) <= 1:
            return True
        return all(acks.missing(level, first, self._replica, length) is None for first, length in _runs(write.wrote))

    def _all(self) -> Iterator[PendingWrite]:
        for _, group in self._on_disk:
            yield from group
        yield from self._on_others

    def _sweep(self) -> None:
        """Drop the entries of answered writes before they outgrow the live ones."""
        if len(self._times) + len(self._in_order) > 2 * self._open + SLACK:
            self._times = [entry for entry in self._times if not entry[2].answered]
            heapq.heapify(self._times)
            self._in_order = deque(write for write in self._in_order if not write.answered)
        if len(self._on_disk) > self._open + SLACK:
            self._on_disk = deque(entry for entry in self._on_disk if entry[1])

    def _end(self, write: PendingWrite, error: NodeError | None) -> None:
        if not write.answered:
            self._drop(write)
            write.answer(error)

    def _drop(self, write: PendingWrite) -> None:
        if write.group.pop(write, self) is None:
            self._open -= 1
            self.changes -= len(write.wrote)


def _runs(batch: Sequence[Wrote]) -> Iterator[tuple[Dot, int]]:
    """Yield the first dot and the length of each run of consecutive dots. Most batches are a single run."""
    first = batch[0].dot
    length = 0
    for wrote in batch:
        if wrote.dot.inc != first.inc or wrote.dot.tick != first.tick + length:
            yield first, length
            first = wrote.dot
            length = 0
        length += 1
    yield first, length

"""Applies the writes of a turn to the replica. Single changes that arrive together pass through it as one batch."""

from __future__ import annotations

from typing import Final

from kvnode.core.effects import Now, Refused
from kvnode.core.replica import Replica

from .errors import Overloaded, RefusedError, StoreUnavailable
from .pending import PendingWrite
from .writer import Writer

MOST_GROUPED: Final = 256
"""The largest number of writes that are applied as one batch."""


class Proposer:
    """Applies writes or refuses them, and counts both in `counters`. The driver resets the results in each turn."""

    def __init__(self, replica: Replica, store: Writer, counters: dict[str, int]) -> None:
        self._replica: Final = replica
        self._store: Final = store
        self._counters: Final = counters
        self.applied: list[PendingWrite] = []
        """The writes that have been applied, and must now wait for their level."""
        self.needs_disk = False
        """True if one of them waits for the local disk."""

    def apply(self, write: PendingWrite, now: Now) -> None:
        """Apply a write, unless it is abandoned, overdue or invalid."""
        if write.answered:
            return
        if write.due <= now.mono:
            write.answer(Overloaded())
            return
        if write.level.needs_disk and self._store.failure is not None:
            write.answer(StoreUnavailable(self._store.failure))
            return
        result = self._replica.propose(write.changes, now, prompt=write.level.needs_others)
        write.changes = ()  # the values need not stay in memory while the write waits
        if isinstance(result, Refused):
            self._counters["refused"] += 1
            write.answer(RefusedError(result))
            return
        self._counters["writes"] += len(result)
        self.needs_disk = self.needs_disk or write.level.needs_disk
        write.wrote = result
        self.applied.append(write)

    def apply_all(self, writes: list[PendingWrite], now: Now) -> None:
        """Apply writes of one change each, with the same result as :meth:`apply` for each in turn."""
        if not self._apply_together(writes, now):
            for write in writes:
                self.apply(write, now)

    def _apply_together(self, writes: list[PendingWrite], now: Now) -> bool:
        """Apply the writes as one batch. Do nothing and return False if one of them might fail."""
        if self._store.failure is not None:
            return False
        level = writes[0].level
        changes = []
        for write in writes:
            if write.answered or write.due <= now.mono or write.level != level:
                return False
            (change,) = write.changes
            if change.expect is not None:  # it has to see the writes before it
                return False
            changes.append(change)
        result = self._replica.propose(changes, now, prompt=level.needs_others)
        if isinstance(result, Refused):
            return False
        for write, wrote in zip(writes, result, strict=True):
            write.changes = ()
            write.wrote = [wrote]
        self._counters["writes"] += len(result)
        self.needs_disk = self.needs_disk or level.needs_disk
        self.applied += writes
        return True

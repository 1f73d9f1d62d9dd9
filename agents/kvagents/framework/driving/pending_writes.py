"""Tracks the writes that a device has accepted, but does not show yet. Pure; times are monotonic seconds.

A gateway may acknowledge a write at once, and pass it on seconds later. It keeps the order. Until then, a reading says
nothing about the write, even if it has the right value.

For example, a relay is off, and is switched on and off in quick succession. The reading "off" is from before both
writes. The next reading, "on", confirms the first, and only an "off" after that confirms the second.
"""

from __future__ import annotations

import operator
from collections import deque
from collections.abc import Callable, Iterator
from itertools import chain, repeat
from typing import Any, Final, NamedTuple

OBEY_S: Final = 4.0
"""The time that a device gets to show a write. ``kv set`` waits a second longer for the outcome."""
MAX_PENDING: Final = 64


def read_pauses() -> Iterator[float]:
    """Yield the pauses between the readings that wait for a write to show."""
    return chain((0.05, 0.1, 0.2), repeat(0.4))


class _Write(NamedTuple):
    value: Any
    overdue_at: float


class PendingWrites:
    """The pending writes of one value, and its last `reading`. `is_same` compares a value with a reading."""

    def __init__(self, is_same: Callable[[Any, Any], bool] = operator.eq) -> None:
        self._is_same: Final = is_same
        self._writes: Final[deque[_Write]] = deque(maxlen=MAX_PENDING)
        self.reading: Any = None

    def values(self, now: float) -> list[Any]:
        """Return the values that the device may yet show, the oldest first."""
        return [write.value for write in self._writes if now < write.overdue_at]

    def expected(self, now: float) -> Any:
        """Return the value that the device will have once it has caught up."""
        pending = self.values(now)
        return pending[-1] if pending else self.reading

    def note_write(self, value: Any, now: float) -> None:
        """Note that a write goes out."""
        if self._writes and self._writes[-1].value == value:
            self._writes.pop()
        self._writes.append(_Write(value, now + OBEY_S))

    def note_reading(self, reading: Any, now: float) -> None:
        """Drop the writes that a reading confirms. A change also settles all writes before the one that it shows."""
        writes = self._writes
        has_changed = self.reading is not None and not self._is_same(self.reading, reading)
        self.reading = reading
        while writes and now >= writes[0].overdue_at:
            writes.popleft()
        if has_changed and any(self._is_same(write.value, reading) for write in writes):
            while not self._is_same(writes[0].value, reading):
                writes.popleft()
        while writes and self._is_same(writes[0].value, reading):
            writes.popleft()

    def withdraw_last(self) -> None:
        """Stop expecting the last write."""
        if self._writes:
            self._writes.pop()

    def clear(self) -> None:
        """Stop expecting any write."""
        self._writes.clear()

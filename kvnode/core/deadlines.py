"""Deadlines by key: the times at which entries expire, or the ticks for which they wait."""

from __future__ import annotations

import heapq
from typing import Final

_SLACK: Final = 64


class Deadlines:
    """A heap of the earliest deadline per key.

    Replaced deadlines stay in the heap until they come up or outnumber the valid ones.
    """

    def __init__(self) -> None:
        self._heap: list[tuple[int, bytes]] = []
        self._due: dict[bytes, int] = {}

    def __len__(self) -> int:
        return len(self._heap)

    def expect(self, when: int, key: bytes) -> None:
        """Schedule `key` for this time, unless it is already due earlier."""
        due = self._due.get(key)
        if due is not None and due <= when:
            return
        self._due[key] = when
        heapq.heappush(self._heap, (when, key))
        if len(self._heap) > 2 * len(self._due) + _SLACK:
            self._heap = [(due, key) for key, due in self._due.items()]
            heapq.heapify(self._heap)

    def next(self) -> int | None:
        """Return the earliest deadline. It may have been replaced since, but a spurious wake-up is harmless."""
        return self._heap[0][0] if self._heap else None

    def pop(self, wall: int) -> tuple[int, bytes] | None:
        """Pop the earliest deadline that is due by `wall`, or return None."""
        while self._heap and self._heap[0][0] <= wall:
            when, key = heapq.heappop(self._heap)
            if self._due.get(key) == when:
                del self._due[key]
                return when, key
        return None

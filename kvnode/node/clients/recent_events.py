"""The last events, in memory, for a listener that was away for a moment."""

from __future__ import annotations

from collections import deque
from collections.abc import Iterator
from typing import Final

from msgspec.structs import replace

from kvnode.codec.client_messages import EventRow
from kvnode.core.messages import Event

from .streams import MAX_EVENTS, event_row

MAX_BYTES: Final = 1 << 20


class RecentEvents:
    """Holds up to :data:`MAX_EVENTS` events outside ``@``. Times are milliseconds of a steady clock."""

    def __init__(self) -> None:
        self._kept: Final[deque[tuple[int, Event]]] = deque()
        self._bytes = 0

    def add(self, event: Event, now: int) -> None:
        """Keep an event, and forget the oldest ones beyond the limits."""
        if event.path[:1] == ("@",):  # questions and answers
            return
        self._kept.append((now, event))
        self._bytes += len(event.value)
        while len(self._kept) > MAX_EVENTS or self._bytes > MAX_BYTES:
            self._bytes -= len(self._kept.popleft()[1].value)

    def within(self, back_ms: int, now: int) -> Iterator[tuple[Event, EventRow]]:
        """Yield the events that are younger than `back_ms`, oldest first, with their wire form."""
        for time, event in self._kept:
            if now - time < back_ms:
                yield event, replace(event_row(event), age_ms=now - time)

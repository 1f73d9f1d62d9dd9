"""The events that no instance has handled during a takeover or before a start. Pure."""

from __future__ import annotations

import math
from collections.abc import Hashable
from typing import Final

from kvnode.client import EventItem
from kvnode.core.path import Path
from kvnode.data.system.bounded_queue import BoundedQueue, value_bytes

STARTING_S: Final = 10.0
"""Bindings that subscribe within this time, which counts from the end of a slow start, get the missed events."""
MOST_MISSED: Final = 2000


class MissedEvents:
    """The events since the former instance was last heard. Each subscriber gets each of them once.

    They are up to `gap_s` old, or `reading_gap_s` for a subscriber that only makes readings of them.
    """

    def __init__(self, gap_s: float = math.inf, reading_gap_s: float = 0.0) -> None:
        self._gap_s: Final = gap_s
        self.back_s: Final = max(gap_s, reading_gap_s)
        self._newest: Final[dict[tuple[Hashable, Path, int], int]] = {}
        """The number of the last event that each subscriber has got, by path and by run of a node."""
        self.events: Final = BoundedQueue[EventItem](MOST_MISSED, lambda event: value_bytes(event.value))
        self._given: Final[dict[tuple[Path, int, int], set[Hashable]]] = {}
        """For each configuration entry and event, the subscribers that have got it."""
        self._ended: Final[set[Hashable]] = set()
        self._kept_at: Final[dict[tuple[int, int], float]] = {}

    def keep(self, event: EventItem, now: float) -> None:
        """Add an event that has arrived `now`."""
        self.events.append(event)
        self._kept_at[event.session, event.seq] = now
        if len(self._kept_at) > MOST_MISSED:
            del self._kept_at[next(iter(self._kept_at))]

    def kept_s(self, event: EventItem, now: float) -> float:
        """Return for how long an event has been kept."""
        return now - self._kept_at.get((event.session, event.seq), now)

    def is_new_to(self, subscriber: Hashable, config: Path, event: EventItem) -> bool:
        """Return True the first time that this is asked, unless the entry's binding got it before a restart."""
        given = self._given.setdefault((config, event.session, event.seq), set())
        is_new = subscriber not in given and given.isdisjoint(self._ended)
        given.add(subscriber)
        place = subscriber, event.path, event.session
        self._newest[place] = max(event.seq, self._newest.get(place, 0))
        return is_new

    def is_due(self, subscriber: Hashable, event: EventItem, *, is_reading: bool) -> bool:
        """Return False if an event may have been handled, or would replace a newer reading."""
        if is_reading:
            return event.seq >= self._newest.get((subscriber, event.path, event.session), 0)
        return event.age < self._gap_s

    def end(self, subscriber: Hashable) -> None:
        """Note that a subscription has ended."""
        self._ended.add(subscriber)

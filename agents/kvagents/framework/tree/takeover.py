"""The events that no instance has handled during a takeover. Pure."""

from __future__ import annotations

from collections.abc import Hashable
from typing import Final

from kvnode.client import EventItem
from kvnode.core.path import Path
from kvnode.data.system.bounded_queue import BoundedQueue, value_bytes

STARTING_S: Final = 10.0
"""After a takeover, bindings that subscribe within this time get the missed events."""
MOST_MISSED: Final = 2000


class MissedEvents:
    """The events since the former instance was last heard. Each subscriber gets each of them once."""

    def __init__(self) -> None:
        self.events: Final = BoundedQueue[EventItem](MOST_MISSED, lambda event: value_bytes(event.value))
        self._given: Final[dict[tuple[Path, int, int], set[Hashable]]] = {}
        """For each configuration entry and event, the subscribers that have got it."""
        self._ended: Final[set[Hashable]] = set()

    def is_new_to(self, subscriber: Hashable, config: Path, event: EventItem) -> bool:
        """Return True the first time that this is asked, unless the entry's binding got it before a restart."""
        given = self._given.setdefault((config, event.session, event.seq), set())
        is_new = subscriber not in given and given.isdisjoint(self._ended)
        given.add(subscriber)
        return is_new

    def end(self, subscriber: Hashable) -> None:
        """Note that a subscription has ended."""
        self._ended.add(subscriber)

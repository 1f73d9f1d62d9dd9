"""The two corrections that a change of host makes to an agent's subscriptions. Pure.

Changes and events of a deposed instance are kept from the subscribers, and events that no instance has handled are
given to them.
"""

from __future__ import annotations

from collections import deque
from collections.abc import Callable, Hashable
from typing import Final

from kvnode.client import Change, EventItem
from kvnode.core.path import Path

HOLD_S: Final = 5.0
"""A change can arrive just before the news that its writer has been elected. It is kept for this long."""
STARTING_S: Final = 10.0
"""After a takeover, bindings that subscribe within this time get the missed events."""
MOST_MISSED: Final = 2000


class VoidChanges:
    """Holds back the changes for whose author and node `is_void` returns True."""

    def __init__(self, is_void: Callable[[str, str], bool]) -> None:
        self._is_void: Final = is_void
        self._held: dict[Path, tuple[float, Change]] = {}

    def valid(self, change: Change, before: Change | None, now: float) -> Change | None:
        """Return the change, or else a concurrent version that counts and is news, or None."""
        self._held.pop(change.path, None)
        if not self._is_void(change.author, change.node):
            return change
        self._held[change.path] = now, change
        for one in change.others:
            if not one.deleted and not self._is_void(one.author, one.node):
                if before is not None and before.dot == one.dot:
                    return None
                fields = (one.path, one.value, one.dot, one.stamp, one.author, one.principal, one.expiry, one.lease)
                return Change(*fields, written_ms=one.written_ms)
        return None

    def release(self, now: float) -> list[Change]:
        """Return the recent changes that have turned out to count."""
        recent = [change for at, change in self._held.values() if now < at + HOLD_S]
        return [change for change in recent if not self._is_void(change.author, change.node)]

    def drop(self, change: Change) -> bool:
        """Forget a change after :data:`HOLD_S`. Return True if it has stayed void, and nothing has replaced it."""
        is_held = self.holds(change)
        if is_held:
            del self._held[change.path]
        return is_held

    def holds(self, change: Change) -> bool:
        """Return True if this change is held back."""
        return change.path in self._held and self._held[change.path][1] is change


class VoidEvents:
    """Holds back the events for whose author and node `is_void` returns True."""

    def __init__(self, is_void: Callable[[str, str], bool]) -> None:
        self._is_void: Final = is_void
        self._held: Final[deque[tuple[float, EventItem]]] = deque(maxlen=MOST_MISSED)

    def is_valid(self, event: EventItem, now: float) -> bool:
        """Return True if the event counts, or else keep it."""
        if not self._is_void(event.author, event.node):
            return True
        self._held.append((now, event))
        return False

    def release(self, now: float) -> list[EventItem]:
        """Return the recent events that have turned out to count, and forget the old ones."""
        recent = [(at, event) for at, event in self._held if now < at + HOLD_S]
        self._held.clear()
        return [event for at, event in recent if self.is_valid(event, at)]


class MissedEvents:
    """The events since the former instance was last heard. Each subscriber gets each of them once."""

    def __init__(self) -> None:
        self.events: Final[deque[EventItem]] = deque(maxlen=MOST_MISSED)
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

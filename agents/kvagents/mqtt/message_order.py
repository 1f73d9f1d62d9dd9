"""Puts a topic's messages back into the order in which they were published, and drops those that come twice. Pure.

Live messages are events and retained ones are writes, so after an outage they may arrive in any order. A broker then
also sends a *copy* of a retained message as an event, in its right place (R14 in :mod:`kvagents.mqtt.tree`):

=======================  =============================  =======================
published                arrives as                     is passed on as
=======================  =============================  =======================
retained A, retained B   write A, copy A, write B       A, B
the same                 write B, copy A                B, A, B
retained A, live B       copy A, event B, write A       A, B
live A, retained B       write B, replay of event A     B, A, B
=======================  =============================  =======================

A message that is passed on out of its turn is only good as a reading.
"""

from __future__ import annotations

from collections import deque
from collections.abc import Callable, Hashable
from datetime import datetime, timedelta
from typing import Final, NamedTuple

import msgspec

from kvagents.framework import WatchItem
from kvagents.mqtt.fields import message_of
from kvagents.mqtt.tree.authors import RETAIN
from kvagents.mqtt.tree.copies import BRIEF_S
from kvnode.client import Change, EventItem
from kvnode.data.lateness import AGAIN, PROMPT_S, delay_of, repeated

MOST_SEEN: Final = 8
"""The number of messages that are recognised if they come again."""
_TICK_S: Final = 0.005
"""A node dates writes and events in whole milliseconds, by different clocks."""
_ROUNDING: Final = timedelta(seconds=PROMPT_S)


class _Seen(NamedTuple):
    key: Hashable
    arrived_at: datetime


class MessageOrder:
    """Passes the items of one subscription on to `hear`."""

    __slots__ = ("_copy", "_entry", "_hear", "_is_entry_copied", "_overtaken", "_seen", "_skipped", "_wall")

    def __init__(self, hear: Callable[[WatchItem], None], wall: Callable[[], datetime]) -> None:
        self._hear: Final = hear
        self._wall: Final = wall
        self._seen: Final[deque[tuple[Hashable, datetime]]] = deque(maxlen=MOST_SEEN)
        self._entry: Change | None = None
        """The last write, until a newer event has been passed on."""
        self._is_entry_copied = False
        """True if the last event was the copy of `_entry`, so that the next one is newer than both."""
        self._copy: _Seen | None = None
        """The last event, if it is a copy whose write has yet to come."""
        self._overtaken: _Seen | None = None
        """Such a copy, once a live message has followed it."""
        self._skipped: object = None
        """The dot of that write, which a reconnect delivers again."""

    def on_item(self, item: WatchItem) -> None:
        """Take the next item of the subscription."""
        if isinstance(item, Change):
            self._on_write(item)
        elif not isinstance(item, EventItem):
            self._hear(item)
        elif AGAIN in item.author and RETAIN in item.author:
            self._on_copy(item)
        else:
            self._on_live(item)

    def _on_write(self, write: Change) -> None:
        now = self._wall()
        overtaken = self._overtaken
        self._overtaken = None
        self._copy = None
        is_awaited = overtaken is not None and (now - overtaken.arrived_at).total_seconds() < BRIEF_S
        if is_awaited and overtaken is not None and overtaken.key == _key_of(write):
            self._skipped = write.dot
        if write.dot == self._skipped:
            return
        self._entry = write if isinstance(write.value, (str, bytes)) else None
        self._is_entry_copied = False
        self._seen.append((_key_of(write), now))
        self._hear(write)

    def _on_copy(self, copy: EventItem) -> None:
        now = self._wall()
        entry = self._entry
        self._overtaken = None
        self._copy = None
        self._is_entry_copied = entry is not None and _key_of(entry) == _key_of(copy)
        if self._has_seen(copy, now):
            return
        self._hear(copy)
        published_at = now - timedelta(seconds=copy.age)
        if entry is not None and entry.path == copy.path and _published_at(entry) > published_at - _ROUNDING:
            self._repeat(entry, now)
        else:
            self._entry = None
            self._copy = _Seen(_key_of(copy), now)

    def _on_live(self, event: EventItem) -> None:
        now = self._wall()
        if AGAIN in event.author and self._has_seen(event, now):
            return
        entry = self._entry
        if entry is not None and not self._is_entry_copied and _is_overwritten(event, entry, now):
            self._hear(msgspec.structs.replace(event, author=repeated(event.author, 0.0)))
            self._repeat(entry, now)
            return
        self._entry = None
        self._overtaken = self._copy or self._overtaken
        self._copy = None
        if AGAIN in event.author:
            self._seen.clear()  # the rest of what the broker repeats is newer still
        else:
            self._seen.append((_key_of(event), now))
        self._hear(event)

    def _repeat(self, entry: Change, now: datetime) -> None:
        """Give the retained message the last word."""
        age_s = max((now - _published_at(entry)).total_seconds(), PROMPT_S)
        self._hear(EventItem(entry.path, entry.value, repeated(entry.author, 0.0), entry.node, 0, age=age_s))

    def _has_seen(self, event: EventItem, now: datetime) -> bool:
        """Return True if the original of an event has been passed on. Forget it then, and all before it."""
        key = _key_of(event)
        earliest = now - timedelta(seconds=event.age) - _ROUNDING
        for index, (seen, arrived_at) in enumerate(self._seen):
            if seen == key and arrived_at >= earliest:
                for _ in range(index + 1):
                    self._seen.popleft()
                return True
        return False


def _key_of(message: Change | EventItem) -> Hashable:
    payload = message.value if message.value.__class__ is str else message_of(message.value)
    return hash((message.path, message.node, payload if payload.__class__ in (str, bytes) else repr(payload)))


def _published_at(entry: Change) -> datetime:
    return entry.time - timedelta(seconds=delay_of(entry.author))


def _is_overwritten(event: EventItem, entry: Change, now: datetime) -> bool:
    """Return True if a node has kept an event for this agent, and taken the write after it."""
    kept_s = event.age - delay_of(event.author)
    return kept_s > _TICK_S and entry.path == event.path and 0 <= (now - entry.time).total_seconds() < kept_s + _TICK_S

"""The last events, in memory, for a listener or a peer that was away for a moment."""

from __future__ import annotations

from collections import deque
from collections.abc import Iterator
from typing import Final, NamedTuple

from msgspec.structs import replace

from kvnode.codec.client_messages import LATE, EventRow
from kvnode.core.messages import Event
from kvnode.data.lateness import AGAIN, delayed

from .follow import Sender
from .streams import MAX_EVENTS, event_row

MAX_BYTES: Final = 1 << 20
RETURN_MS: Final = 20_000
"""After an outage, a node's clients and peers are back within this time."""
STARTING_MS: Final = 5_000
MAX_KEPT: Final = 6_000
MAX_KEPT_BYTES: Final = 10 << 20
"""These two cover a broker's backlog."""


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


class _Kept(NamedTuple):
    time: int
    event: Event
    sender: Sender
    sent_to: dict[str, int]
    """The session of each peer on whose link it has been put."""


class KeptReports:
    """The events that have waited for this node, kept for the clients and peers that return after their senders.

    A late event shows that the node was away. Dated events are kept for a while after that, and after the start `now`.
    """

    def __init__(self, now: int) -> None:
        self._returning_until = now + STARTING_MS
        self._kept: Final[deque[_Kept]] = deque()
        self._bytes = 0

    def wants(self, event: Event, sender: Sender, now: int) -> bool:
        """Return True if a local client's event must be kept."""
        if self._kept:
            self._forget_old(now)
        may_be_missed = sender.is_dated and now < self._returning_until
        return event.path[0] != "@" and (LATE in event.author or may_be_missed)

    def add(self, event: Event, sender: Sender, peers: dict[str, int], now: int) -> None:
        """Keep an event that has been sent to these sessions of peers."""
        if AGAIN not in event.author and LATE in event.author:
            self._returning_until = now + RETURN_MS
        self._kept.append(_Kept(now, event, sender, peers))
        self._bytes += len(event.value)

    def _forget_old(self, now: int) -> None:
        kept = self._kept
        while kept and (now - kept[0].time > RETURN_MS or len(kept) >= MAX_KEPT or self._bytes > MAX_KEPT_BYTES):
            self._bytes -= len(kept.popleft().event.value)

    def since(self, time: int, now: int) -> Iterator[tuple[Event, EventRow, Sender]]:
        """Yield the events that have come since a time, oldest first, with their wire form."""
        self._forget_old(now)
        for kept in self._kept:
            if kept.time >= time:
                yield kept.event, replace(event_row(kept.event), age_ms=now - kept.time), kept.sender

    def for_peer(self, name: str, session: int, now: int) -> list[Event]:
        """Return the events for a new link, with their delay. A restarted peer would not recognise those it has had."""
        self._forget_old(now)
        events = []
        for kept in self._kept:
            if kept.sent_to.setdefault(name, session) == session:
                events.append(replace(kept.event, author=delayed(kept.event.author, (now - kept.time) / 1000)))
        return events

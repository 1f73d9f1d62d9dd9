"""Replays the events that an agent has missed during a takeover, a start or a reconnect."""

from __future__ import annotations

from collections.abc import Callable, Mapping
from contextlib import suppress
from typing import Final

import msgspec
from anyio.abc import TaskGroup

from kvagents.framework.supervision.start_time import StartTime
from kvagents.framework.tree.subscriptions import Subscriber, Topic, Topics, subscribers_of
from kvagents.framework.tree.takeover import STARTING_S, MissedEvents
from kvnode.client import Change, Client, EventItem, KvError
from kvnode.core.path import Path
from kvnode.data.clock import SYSTEM
from kvnode.data.lateness import AGAIN, PROMPT_S, may_act
from kvnode.model.hosts import echoed_tick


class Replay:
    """Gives the subscribers of `topics` the events that the node remembers, if `is_wanted` accepts them.

    `cache` has the current entries. With `unread_since`, the subscribers that make readings get the events since then,
    and those of each later outage.
    """

    def __init__(
        self,
        kv: Client,
        topics: Topics,
        cache: Mapping[Path, Change],
        *,
        start_time: StartTime,
        is_wanted: Callable[[EventItem], bool],
        unread_since: float | None,
    ) -> None:
        self._kv: Final = kv
        self._topics: Final = topics
        self._cache: Final = cache
        self._start_time: Final = start_time
        self._is_wanted: Final = is_wanted
        self._unread_since = unread_since
        self._missed: MissedEvents | None = None
        """None unless a replay is under way."""
        self._missed_until = 0.0
        """The time from which the ages of the missed events count."""

    def note_disconnect(self) -> None:
        """Note that readings are missed from now on."""
        if self._unread_since is not None:
            self._unread_since = SYSTEM.steady()

    def note_unsubscribe(self, subscriber: Subscriber) -> None:
        """Note that a subscription has ended."""
        if self._missed is not None:
            self._missed.end(subscriber)

    def deliver_live(self, event: EventItem) -> None:
        """Give a live event to the subscribers that have not had it replayed. A late one is only for readings."""
        is_only_a_reading = event.age > 0 and not may_act(event.author)
        for subscriber in subscribers_of(self._topics.matching(event.path)):
            if is_only_a_reading and not subscriber.is_reading:
                continue
            if self._missed is None or self._missed.is_new_to(subscriber, subscriber.config, event):
                subscriber.on_item(event)

    def begin(self, missed_since: float | None, tasks: TaskGroup | None) -> None:
        """Begin to replay the events since a time on the steady clock, unless that is under way."""
        now = SYSTEM.steady()
        gap_s = 0.0 if missed_since is None else now - missed_since
        reading_gap_s = 0.0 if self._unread_since is None else now - self._unread_since
        has_gap = missed_since is not None or reading_gap_s > 0
        if has_gap and self._missed is None and tasks is not None:
            self._missed = MissedEvents(gap_s, reading_gap_s)
            self._missed_until = now
            tasks.start_soon(self._collect_missed, self._missed)

    async def _collect_missed(self, missed: MissedEvents) -> None:
        """Collect the events that the node remembers, and those that come while the bindings start."""
        with self._start_time.move_on_after(STARTING_S), suppress(KvError):
            async with self._kv.events(back=missed.back_s) as items:
                async for item in items:
                    if self._is_wanted(item):
                        missed.keep(item, SYSTEM.steady())
                        for topic in list(self._topics.matching(item.path)):
                            self._replay_event(topic, item)
        self._missed = None

    def _replay_event(self, topic: Topic, event: EventItem) -> None:
        if self._missed is None or not topic.has_snapshot:
            return
        for subscriber in list(topic.subscribers):
            if subscriber.is_reading and self._is_outdated(event, self._missed):
                continue
            if not subscriber.is_reading and not may_act(event.author):
                continue
            is_due = self._missed.is_due(subscriber, event, is_reading=subscriber.is_reading)
            if is_due and self._missed.is_new_to(subscriber, subscriber.config, event):
                subscriber.on_item(self._with_wait(event, self._missed) if subscriber.is_reading else event)

    def _is_outdated(self, event: EventItem, missed: MissedEvents) -> bool:
        """Return True if an event has been overwritten, and its subscriber has no use for it.

        A kind that reads events puts them in order itself. It has read what was first sent before its absence.
        """
        if echoed_tick(event.author) is not None:
            return False
        was_sent_before = AGAIN in event.author and event.age >= missed.back_s + PROMPT_S  # the least delay of a mark
        may_be_unread = self._unread_since is not None and not was_sent_before
        return not may_be_unread and self._is_overwritten(event)

    def _with_wait(self, event: EventItem, missed: MissedEvents) -> EventItem:
        if not event.age:
            return self.aged(event)
        return msgspec.structs.replace(event, age=event.age + missed.kept_s(event, SYSTEM.steady()))

    def aged(self, event: EventItem) -> EventItem:
        """Add to an event's age the time for which a slow start has kept it."""
        if self._missed is None or not self._start_time.has_been_slow:
            return event
        return msgspec.structs.replace(event, age=event.age + self._missed.kept_s(event, SYSTEM.steady()))

    def _is_overwritten(self, event: EventItem) -> bool:
        """Return True if an event's path has got a value since, as by a retained message."""
        entry = self._cache.get(event.path)
        if entry is None or not event.age:
            return False
        age_s = event.age + SYSTEM.steady() - self._missed_until
        return 0 <= (SYSTEM.now() - entry.time).total_seconds() < age_s

    def to_topics(self, topics: list[Topic]) -> None:
        """Replay the missed events to topics that have their snapshot."""
        if self._missed is None:
            return
        wanted = set(topics)
        for event in list(self._missed.events):
            for topic in [topic for topic in self._topics.matching(event.path) if topic in wanted]:
                self._replay_event(topic, event)

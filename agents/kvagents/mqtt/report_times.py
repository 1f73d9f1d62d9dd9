"""Judges a value's messages by the time at which they were published, which an outage separates from their arrival.

A broker hands on late what has waited for its node, and records what it has lost (R12 in :mod:`kvagents.mqtt.tree`).
A value is ``unknown`` while a lost message may be newer than its last report.
"""

from __future__ import annotations

from collections.abc import Callable, Iterator, Sequence
from contextlib import contextmanager
from datetime import datetime, timedelta
from typing import Final

from kvagents.framework import Feed, Input, Link, WatchItem, reading_at
from kvagents.mqtt.session.topics import before_wildcard, fits
from kvagents.mqtt.tree.losses import LossRecord, is_record, record_in
from kvagents.mqtt.tree.presence import BROKERS
from kvnode.client import Change, Client, EventItem, KvError, Quality
from kvnode.core.path import Path
from kvnode.data.lateness import delay_of

MAY_BE_LOST: Final = "a newer report may have been lost"
_DOUBT: Final = "lost report"


def delay_of_message(message: Change | EventItem) -> float:
    """Return how long a message was held up on its way."""
    return message.age if isinstance(message, EventItem) else delay_of(message.author)


class Overtaking:
    """Finds a subscription's late messages that a newer one has overtaken, as when a device has moved to another host.

    The order of one broker's messages is known, so their times are not compared.
    """

    def __init__(self) -> None:
        self._newest: tuple[Change | EventItem, datetime] | None = None

    def is_overtaken(self, message: Change | EventItem, published_at: datetime, now: datetime) -> bool:
        """Take a message that has just arrived. Return True if it is older than the one before."""
        if published_at < now and self._newest is not None:
            newest, newest_at = self._newest
            is_older = newest.path == message.path and published_at < newest_at <= now  # the clock may have been set
            if is_older and newest.node != message.node:
                return True
        self._newest = message, published_at
        return False


class LastReport:
    """The time of a state's last report, and of the last message that may have been lost on its way.

    `wake` asks the binding to await :meth:`review`.
    """

    def __init__(self, link: Link, input: Input, feed: Feed, filters: Sequence[str], wake: Callable[[], None]) -> None:
        self._link: Final = link
        self._dest: Final = input.dest
        self._feed: Final = feed
        self._filters: Final = filters
        self._wake: Final = wake
        self._reported_at: datetime | None = None
        self.lost_at: datetime | None = None
        """None unless the value is in doubt, or has yet to be reviewed."""

    def note_report(self, time: datetime) -> None:
        """Note a report. Call it after the feed has got the value."""
        self._reported_at = time
        if self.lost_at is not None:
            self._judge(self.lost_at, time)

    def note_loss(self, time: datetime) -> None:
        """Note that a message of this time is lost."""
        self.lost_at = max(time, self.lost_at or time)
        if self._reported_at is None:
            self._wake()
        else:
            self._judge(self.lost_at, self._reported_at)

    def note_record(self, record: LossRecord) -> None:
        """Note the losses of a broker at the value's topics."""
        times = [] if record.others is None else [record.others]
        for text in self._filters:
            levels = tuple(text.split("/"))
            if before_wildcard(levels) != levels:
                times += [time for topic, time in record.topics.items() if fits(levels, topic)]
            elif text in record.topics:
                times.append(record.topics[text])
        if times:
            self.note_loss(max(times))

    async def review(self) -> None:
        """Compare a loss with the value in the tree, if this run has had no report. An unreadable value is in doubt."""
        if self.lost_at is None or self._reported_at is not None:
            return
        try:
            reading = await reading_at(self._link.kv, self._dest)
        except KvError:
            self._assume_report(self.lost_at)
            return
        if reading is None:
            self.end()
        else:
            self._assume_report(reading.time - timedelta(seconds=delay_of(reading.author)))

    def _assume_report(self, time: datetime) -> None:
        """Take the time of an earlier run's report, unless a real one has come meanwhile."""
        if self._reported_at is None:
            self.note_report(time)

    def _judge(self, lost_at: datetime, reported_at: datetime) -> None:
        if reported_at > lost_at:
            self.end()
        else:
            self._feed.renew_with_next()
            self._link.reporter.doubt(self._link.path, Quality.UNKNOWN, MAY_BE_LOST, topic=_DOUBT)

    def end(self) -> None:
        """End the doubt."""
        self.lost_at = None
        self._link.reporter.trust(self._link.path, topic=_DOUBT)


class LostMessages:
    """Follows the brokers' records of losses, with one subscription for all values of an agent."""

    def __init__(self) -> None:
        self._watches: Final[dict[Client, _Watch]] = {}

    @contextmanager
    def reported_to(self, link: Link, value: LastReport) -> Iterator[None]:
        """Pass the losses to a value, until the block ends."""
        if link.kv not in self._watches:
            self._watches[link.kv] = _Watch(link)
        watch = self._watches[link.kv]
        watch.values.add(value)
        try:
            for record in watch.records.values():
                value.note_record(record)
            yield
        finally:
            value.end()
            watch.values.remove(value)
            if not watch.values:
                self._watches.pop(link.kv).close()


class _Watch:
    def __init__(self, link: Link) -> None:
        self._link: Final = link
        self.values: Final[set[LastReport]] = set()
        self.records: Final[dict[Path, LossRecord]] = {}
        self._ends: Final = link.subscribe(BROKERS, self._on_item, below=True), link.on_events_lost(self._on_overrun)

    def _on_item(self, item: WatchItem) -> None:
        if isinstance(item, Change) and is_record(item.path):
            record = record_in(item.value)
            self.records[item.path] = record
            for value in self.values:
                value.note_record(record)

    def _on_overrun(self) -> None:
        """The node has dropped messages, because the agent has not kept up. Their topics are not known."""
        self._link.overflowed(self._link.path, "messages are lost: the agent has not kept up with its node")
        now = self._link.wall()
        for value in self.values:
            value.note_loss(now)

    def close(self) -> None:
        for end in self._ends:
            end()

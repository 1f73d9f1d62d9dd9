"""Decides what a channel sends next. Pure.

Events wait in a queue. Troubles do not: they are compared with those already reported at the moment of sending, so one
that ends during quiet hours is never mentioned. Events go first, and each of the two has its own rate limit.
"""

from __future__ import annotations

from collections import deque
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass, field, replace
from datetime import datetime, timedelta, tzinfo
from typing import Any, Final
from zoneinfo import ZoneInfo

import msgspec

from kvagents.framework.toolbox.memory import Entry, Memory, greatest, least
from kvagents.notify.config import Channel
from kvagents.notify.language import Language
from kvagents.notify.message import Notification, shortened
from kvagents.notify.missed import MAX_SENDERS, Taken
from kvagents.notify.troubles import Trouble
from kvnode.data.errors import Severity
from kvnode.model.channels import PRIORITIES
from kvnode.model.locale import Locale

MAX_QUEUE: Final = 100
MAX_SINGLE: Final = 3
"""When more messages are due at once, they are combined."""
BURST: Final = 10
WINDOW: Final = timedelta(minutes=5)
"""Events and troubles are each sent at most :data:`BURST` times in this window, and as often again if urgent."""
GATHER: Final = timedelta(seconds=30)
"""In a burst of troubles, further ones are collected for this long."""
SUMMARY_LINE_BYTES: Final = 200
LATE: Final = timedelta(minutes=1)
"""A message older than this gets its original time appended."""


@dataclass(slots=True)
class Ledger:
    """The channel's entry below ``@.notify``. `reported` has the severity at which each trouble was reported."""

    queue: list[Notification] = field(default_factory=list)
    reported: dict[str, int] = field(default_factory=dict)
    sent: int = 0
    dropped: int = 0
    last: Notification | None = None
    deferred: list[Notification] = field(default_factory=list)
    """Mail that some recipients still lack."""
    heard: dict[str, int] = field(default_factory=dict)
    """The number of the last event from each run of a node."""
    since: datetime | None = None
    """When the channel began to listen."""
    alive: str | None = None
    """The date of the last sign of life."""
    taken: Taken | None = None
    """The events whose copies need no delivery. With None, that is all which have one now."""


def memory(started: datetime) -> Memory:
    """Declare the ledger of an instance that has `started` at that time."""

    def unsent(name: str, own: Entry, other: Entry) -> Any:
        """Add the messages that waited on a host which this one has replaced without hearing of them."""
        if _last_events("heard", own, other) == own["heard"]:
            return own[name]
        known = [*own[name], *filter(None, [own["last"]])]
        texts = {message["text"] for message in known}
        missed = [message for message in other[name] if message["time"] < started and message["text"] not in texts]
        taken = _events_in(own.get("taken"))
        return [*(message for message in missed if _event_of(message) not in taken), *own[name]]

    def all_taken(name: str, own: Entry, other: Entry) -> Any:
        """Add the other host's events, except those that are left in its queue. Their copies stand in for them."""
        left = set(map(_event_of, other["queue"])) - set(map(_event_of, unsent("queue", own, other)))
        merged: Taken = {}
        for sender, seq in sorted(_events_in(own[name]) | (_events_in(other[name]) - left)):
            merged.setdefault(sender, []).append(seq)
        return merged

    return Memory(
        facts={
            "queue": unsent,
            "heard": _last_events,
            "taken": all_taken,
            "since": least,
            **dict.fromkeys(("sent", "dropped", "alive"), greatest),
        },
        decisions=("reported", "last", "deferred"),
    )


def _last_events(name: str, own: Entry, other: Entry) -> Any:
    return {sender: greatest(sender, own[name], other[name]) for sender in other[name] | own[name]}


def _events_in(taken: Taken | None) -> set[tuple[str, int]]:
    return {(sender, seq) for sender, numbers in (taken or {}).items() for seq in numbers}


def _event_of(message: Entry) -> tuple[str, int]:
    return message.get("sender", ""), message.get("seq", 0)


@dataclass(frozen=True, slots=True)
class Pending:
    """An event, or a change of the trouble `key`. A `severity` of 0 means that it is resolved."""

    message: Notification
    key: str | None = None
    severity: int = 0
    has_time: bool = False


@dataclass(frozen=True, slots=True)
class Parcel:
    """One message to send, and the items that it covers."""

    message: Notification
    items: Sequence[Pending]


class Outbox:
    """The pending messages of a channel. `stored` is the result of :meth:`value` in an earlier run."""

    def __init__(self, channel: Channel, stored: Any = None) -> None:
        self._channel: Final = channel
        self.language = Language()
        self.zone: tzinfo = ZoneInfo(channel.place.zone)
        """The zone of the times in messages: the house's, once that is known."""
        self._events_sent: deque[datetime] = deque(maxlen=2 * BURST)
        self._troubles_sent: deque[datetime] = deque(maxlen=2 * BURST)
        try:
            self.ledger = msgspec.convert(stored, Ledger)
        except msgspec.ValidationError:
            self.ledger = Ledger()
        self._inherited: Final = {*self.ledger.queue, *self.ledger.deferred}
        """These were dated by an earlier run, so a step of this run's clock says nothing about them."""

    def value(self) -> Any:
        """The ledger, for the tree."""
        return msgspec.to_builtins(self.ledger, builtin_types=(datetime,))

    def add(self, message: Notification) -> None:
        """Queue an event."""
        self._append(self.ledger.queue, message)

    def _append(self, queue: list[Notification], message: Notification) -> None:
        """A full queue drops the oldest message of the lowest priority."""
        queue.append(message)
        if len(queue) > MAX_QUEUE:
            queue.remove(min(queue, key=_rank))
            self.ledger.dropped += 1

    def hear(self, sender: str, number: int) -> None:
        """Note the number of an event that was queued."""
        heard = self.ledger.heard
        heard[sender] = max(heard.pop(sender, 0), number)
        if len(heard) > MAX_SENDERS:
            del heard[next(iter(heard))]

    def take_facts(self, stored: Any) -> None:
        """Take over a merged ledger. The messages of this run stay the same objects, since one may be on its way."""
        ledger = self.ledger
        merged = Outbox(self._channel, stored).ledger
        for sender, number in merged.heard.items():
            self.hear(sender, number)
        for message in merged.queue:
            if message not in ledger.queue and message not in self._inherited:
                self._inherited.add(message)
                self.add(message)
        ledger.taken = merged.taken
        ledger.since = merged.since
        ledger.sent = merged.sent
        ledger.dropped = merged.dropped
        ledger.alive = merged.alive

    def greet(self, troubles: Mapping[str, Trouble], now: datetime) -> None:
        """Queue today's sign of life, if it is due."""
        channel = self._channel
        if channel.alive is None:
            return
        local = channel.place.local(now)
        if local.time() >= channel.alive and self.ledger.alive != local.date().isoformat():
            self.ledger.alive = local.date().isoformat()
            count = sum(one.is_open and one.severity >= Severity.ERROR for one in troubles.values())
            sentences = [self.language.text("The house is running.")]
            if channel.severity is not None:
                sentences.append(self.language.text("Open errors: {count}.", count=count))
            self.add(Notification(now, " ".join(sentences), self.language.text("Sign of life"), "low"))

    def shift(self, step: timedelta) -> None:
        """Follow a step of the clock, so that all ages stay as they are."""
        for messages in (self.ledger.queue, self.ledger.deferred):
            messages[:] = [one if one in self._inherited else replace(one, time=one.time + step) for one in messages]
        for times in (self._events_sent, self._troubles_sent):
            for at, time in enumerate(list(times)):
                times[at] = time + step

    def defer(self, message: Notification, recipients: tuple[str, ...]) -> None:
        """Keep a mail for the recipients that the server has put off."""
        self._append(self.ledger.deferred, replace(message, to=recipients))

    def next(self, troubles: Mapping[str, Trouble], now: datetime, *, is_clock_sure: bool = True) -> Parcel | None:
        """Return the parcel to send now, if any. It stays due until :meth:`done` is called."""
        self._expire(troubles, now, is_clock_sure)
        channel = self._channel
        events, news = list(map(Pending, self.ledger.queue)), list(self._news(troubles, now))
        events_sent, troubles_sent = (
            [time for time in times if abs(now - time) < WINDOW] for times in (self._events_sent, self._troubles_sent)
        )
        if (urgent := [item for item in events if item.message.is_urgent]) and len(events_sent) < 2 * BURST:
            return self._parcel(urgent, now)
        if (urgent := [item for item in news if item.message.is_urgent]) and len(troubles_sent) < 2 * BURST:
            return self._summary(urgent, now)
        if channel.quiet is not None and channel.quiet.look(now, channel.place)[0]:
            return None
        if events and len(events_sent) < BURST:
            return self._parcel(events, now)
        is_gathering = len(troubles_sent) >= MAX_SINGLE and abs(now - troubles_sent[-1]) < GATHER
        if news and len(troubles_sent) < BURST and not is_gathering:
            return self._summary(news, now)
        return None

    def done(self, parcel: Parcel, now: datetime, *, delivered: bool = True) -> None:
        """Record that the server has accepted the parcel, or rejected it permanently."""
        ledger = self.ledger
        (self._events_sent if parcel.items[0].key is None else self._troubles_sent).append(now)
        for item in parcel.items:
            if item.key is None:
                ledger.queue = [message for message in ledger.queue if message is not item.message]
            elif item.severity:
                ledger.reported[item.key] = item.severity
            else:
                ledger.reported.pop(item.key, None)
        if delivered:
            ledger.sent += len(parcel.items)
            ledger.last = replace(parcel.message, time=now)
        else:
            ledger.dropped += len(parcel.items)

    def _expire(self, troubles: Mapping[str, Trouble], now: datetime, is_clock_sure: bool) -> None:
        def is_fresh(message: Notification) -> bool:
            is_unknown = message in self._inherited and not is_clock_sure
            return is_unknown or (now - message.time).total_seconds() <= self._channel.max_age_s

        ledger = self.ledger
        for messages in (ledger.queue, ledger.deferred):
            fresh = list(filter(is_fresh, messages))
            ledger.dropped += len(messages) - len(fresh)
            messages[:] = fresh
        for key in list(ledger.reported):
            if key not in troubles or (not self._channel.reports_resolved and self._is_over(troubles[key], now)):
                del ledger.reported[key]

    def _has_lasted(self, trouble: Trouble, now: datetime) -> bool:
        return (now - trouble.since).total_seconds() >= self._channel.after_s

    def _is_over(self, trouble: Trouble, now: datetime) -> bool:
        return not trouble.is_open and self._has_lasted(trouble, now)

    def _news(self, troubles: Mapping[str, Trouble], now: datetime) -> Iterator[Pending]:
        if (lowest := self._channel.severity) is None:
            return
        for key, trouble in troubles.items():
            known, severity = self.ledger.reported.get(key, 0), trouble.severity
            is_critical = severity is Severity.CRITICAL
            is_news = trouble.is_open and not trouble.is_muted and severity >= lowest and severity > known
            if is_news and (is_critical or trouble.is_prompt or self._has_lasted(trouble, now)):
                title = self.language.text(str(severity).title())
                message = Notification(trouble.since, trouble.text, title, "urgent" if is_critical else "default")
                yield Pending(message, key, int(severity), trouble.has_time)
            elif known and self._is_over(trouble, now):
                yield Pending(Notification(trouble.since, trouble.text, self.language.text("Resolved"), "low"), key)

    def _summary(self, items: Sequence[Pending], now: datetime) -> Parcel:
        """Put all troubles into one message, which names as many as fit, the worst first."""
        if len(items) <= MAX_SINGLE:
            return self._parcel(items, now)
        lines: list[str] = []
        room = self._channel.max_text_bytes - SUMMARY_LINE_BYTES
        for item in sorted(items, key=lambda item: -item.severity):
            without_details = item.message.text.partition("\n")[0]
            line = shortened(f"{item.message.title}: {without_details}", SUMMARY_LINE_BYTES)
            room -= len(line.encode()) + 1
            if room < 0:
                lines.append(self.language.text("and {count} more; see kv errors list", count=len(items) - len(lines)))
                break
            lines.append(line)
        resolved = sum(not item.severity for item in items)
        counts = []
        if errors := len(items) - resolved:
            counts.append(self.language.text("1 error" if errors == 1 else "{count} errors", count=errors))
        if resolved:
            counts.append(self.language.text("{count} resolved", count=resolved))
        priority = max((item.message for item in items), key=_rank).priority
        return Parcel(Notification(now, "\n".join(lines), ", ".join(counts), priority), items)

    def _parcel(self, items: Sequence[Pending], now: datetime) -> Parcel:
        items = [item for item in items if item.message.buttons][:1] or items  # a question goes first, and alone
        lines: list[str] = []
        size = 0
        for item in items if len(items) > MAX_SINGLE else ():
            line = ": ".join(filter(None, (item.message.title, self._dated(item, now))))
            size += len(line.encode()) + 1
            if size > self._channel.max_text_bytes:
                break
            lines.append(line)
        if len(lines) < 2:
            return Parcel(replace(items[0].message, text=self._dated(items[0], now)), items[:1])
        items = items[: len(lines)]
        priority = max((item.message for item in items), key=_rank).priority
        title = self.language.text("{count} messages", count=len(lines))
        return Parcel(Notification(now, "\n".join(lines), title, priority), items)

    def _dated(self, item: Pending, now: datetime) -> str:
        """Return the text of a message, with its time if it is late. UTC is named, since it is seldom local."""
        message = item.message
        date = ""
        if now - message.time > LATE and not item.has_time:
            local = message.time.astimezone(self.zone)
            locale = self.language.locale
            time = f"{local:%d %b %H:%M}" if locale == Locale() else locale.time_text(local, with_date=True)
            date = f" ({time} UTC)" if local.tzname() == "UTC" else f" ({time})"
        return shortened(message.text, self._channel.max_text_bytes - len(date)) + date


def _rank(message: Notification) -> int:
    return PRIORITIES.index(message.priority) if message.priority in PRIORITIES else 0

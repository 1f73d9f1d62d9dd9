"""Finds the messages that a channel has missed, among the copies that nodes keep below ``@.messages``. Pure.

A copy can arrive long after later events of its node. So the channel's ledger lists the number of each event that it
has taken, for as long as that may have a copy.
"""

from __future__ import annotations

from collections import deque
from collections.abc import Iterator, Sequence
from datetime import datetime, timedelta
from typing import Final, NamedTuple

from kvnode.client import Change, EventItem
from kvnode.core.path import Path, Pattern
from kvnode.model.hosts import agent_of
from kvnode.model.messages import MAX_KEPT, MESSAGES, KeptMessage, sent_to

MAX_SENDERS: Final = 200
SAME_CAUSE: Final = timedelta(minutes=2)
"""If two hosts send the same message of one rule within this time, the second has taken over from the first."""
MEETING_S: Final = 10.0
"""When two hosts meet, the lead's rules react to the other's readings within this time of getting its copies."""

Taken = dict[str, list[int]]
"""The numbers of events, by the run of the node that has sent them."""


def sender_of(event: EventItem) -> str:
    """Name the run of the node that has sent an event."""
    return f"{event.node}/{event.session}"


class _Copy(NamedTuple):
    event: EventItem
    kept: KeptMessage


class _Queued(NamedTuple):
    event: EventItem
    at_s: float
    is_copy: bool


def _are_twins(event: EventItem, other: EventItem) -> bool:
    """Return True if one agent has sent the same message from two hosts. The IDs of their questions may differ."""
    if event.node == other.node or (event.path, event.author) != (other.path, other.author):
        return False
    return bool(agent_of(event.author)) and _text_of(event) == _text_of(other)


def _text_of(event: EventItem) -> object:
    return event.value.get("message", event.value) if isinstance(event.value, dict) else event.value


class MissedMessages:
    """The copies for the `patterns` of the channel at `channel`. A channel without a `taken` list is new."""

    def __init__(self, channel: Path, patterns: Sequence[Pattern], max_age_s: float, taken: Taken | None) -> None:
        self._channel: Final = str(channel)
        self._patterns: Final = patterns
        self._max_age_s: Final = max_age_s
        self._is_new: Final = taken is None
        self._taken: Final[dict[str, set[int]]] = {}
        self._copies: Final[dict[Path, _Copy]] = {}
        self._recent: Final[deque[_Queued]] = deque(maxlen=MAX_KEPT)
        self.tops: Final = {MESSAGES / pattern.prefix for pattern in patterns}
        self.merge(taken)

    def merge(self, taken: Taken | None) -> None:
        """Add the events that another instance has taken."""
        for sender, numbers in (taken or {}).items():
            self._taken.setdefault(sender, set()).update(numbers)

    def note_taken(self, event: EventItem) -> None:
        """Record that an event needs no delivery from its copy."""
        self._taken.setdefault(sender_of(event), set()).add(event.seq)

    def has_taken(self, event: EventItem) -> bool:
        """Return True if this instance or another one has handled an event."""
        return event.seq in self._taken.get(sender_of(event), ())

    def on_change(self, change: Change, *, is_snapshot: bool) -> None:
        """Follow a copy. One from before the channel took its path is not for this channel."""
        kept = None if change.deleted else KeptMessage.from_value(change.value)
        path = sent_to(change.path)
        if kept is None:
            if (gone := self._copies.pop(change.path, None)) is not None:
                self._taken.get(sender_of(gone.event), set()).discard(gone.event.seq)
        elif any(pattern.matches(path) for pattern in self._patterns):
            event = EventItem(path, kept.event, kept.author, change.node, kept.seq, int(kept.session))
            self._copies[change.path] = _Copy(event, kept)
            if is_snapshot and (self._is_new or self._channel not in kept.channels):
                self.note_taken(event)

    def take(self, now: datetime) -> Iterator[tuple[EventItem, datetime]]:
        """Yield each event that has not been taken, with its time, the oldest first."""
        missed = [copy for copy in self._copies.values() if not self.has_taken(copy.event)]
        for copy in sorted(missed, key=lambda copy: (copy.kept.time, copy.kept.seq)):
            is_repeat = any(self._repeats(copy, other) for other in self._copies.values())
            self.note_taken(copy.event)
            if not is_repeat:
                yield copy.event, self._time_of(copy.kept, now)

    def _repeats(self, copy: _Copy, other: _Copy) -> bool:
        is_same_cause = _are_twins(copy.event, other.event) and abs(other.kept.time - copy.kept.time) <= SAME_CAUSE
        return is_same_cause and self.has_taken(other.event)

    def is_sent_anew(self, event: EventItem, now_s: float, *, is_copy: bool) -> bool:
        """Note a message. Return True for the second of a pair: a former lead's copy, and the present lead's event."""
        for other in self._recent:
            if other.is_copy != is_copy and now_s - other.at_s <= MEETING_S and _are_twins(event, other.event):
                self._recent.remove(other)
                return True
        self._recent.append(_Queued(event, now_s, is_copy))
        return False

    def _time_of(self, kept: KeptMessage, now: datetime) -> datetime:
        """A host that has booted without its line may have any date, which must not make its alarm expire."""
        if not kept.is_time_sure and (now - kept.time).total_seconds() > self._max_age_s:
            return now
        return min(kept.time, now)

    def pruned(self) -> Taken:
        """Return the list for the ledger: the events that have a copy, and the last ones, which may yet get one."""
        copied: dict[str, set[int]] = {}
        for copy in self._copies.values():
            copied.setdefault(sender_of(copy.event), set()).add(copy.event.seq)
        recent_senders = list(self._taken)[-MAX_SENDERS:]
        for sender, numbers in list(self._taken.items()):
            latest = sorted(numbers)[-MAX_KEPT:] if sender in recent_senders else []
            numbers.intersection_update({*latest, *copied.get(sender, ())})
            if not numbers:
                del self._taken[sender]
        return {sender: sorted(numbers) for sender, numbers in self._taken.items()}

"""Chooses the retained messages that are also sent as events, because the tree keeps only a topic's newest (R14)."""

from __future__ import annotations

import re
from collections import OrderedDict
from typing import Final, NamedTuple

from .held import IncomingMessage

BRIEF_S: Final = 60.0
"""A retained message that has been in the tree for this long has been read."""
MAX_TOPICS: Final = 2_000
MAX_PAYLOAD_BYTES: Final = 4_096
"""Larger messages are pictures and lists, not states."""
_MEASURED: Final = re.compile(rb"-?\d+\.\d+|-?\d{3,}|\d\d:\d\d:\d\d")
_NOT_ON_OFF: Final = re.compile(rb"-?[\d.]{2,}|-?[2-9]")


class _Last(NamedTuple):
    item: IncomingMessage
    is_overtaken: bool
    """True if a live message has followed it. It has been copied then."""


class Copies:
    """The last retained message of each topic that has had one lately."""

    def __init__(self) -> None:
        self.last: Final[OrderedDict[str, _Last]] = OrderedDict()

    def before_retained(self, item: IncomingMessage) -> IncomingMessage | None:
        """Take a retained message. Return the message to copy first: the one that it replaces, or itself."""
        message = item.message
        last = self.last.pop(message.topic, None)
        if last is not None and last.item.number == item.number:  # it was held, and goes ahead of a live message now
            self.last[message.topic] = last
            return None
        if not 0 < len(message.payload) <= MAX_PAYLOAD_BYTES:
            return None
        self.last[message.topic] = _Last(item, is_overtaken=False)
        if len(self.last) > MAX_TOPICS:
            self.last.popitem(last=False)
        if last is None:
            return None
        if last.is_overtaken:  # readers may take its write for that of the overtaken one
            return item
        older = last.item.message.payload
        return last.item if older != message.payload and _differ(_MEASURED, older, message.payload) else None

    def before_live(self, topic: str) -> IncomingMessage | None:
        """Take a live message. Return the retained one that it may overtake."""
        last = self.last.get(topic)
        if last is None or last.is_overtaken:
            return None
        self.last[topic] = _Last(last.item, is_overtaken=True)
        return last.item

    def forget_old(self, now: float) -> None:
        """Forget the messages that all readers have had. Call it only while the tree has them all."""
        while self.last and now - next(iter(self.last.values())).item.received_at > BRIEF_S:
            self.last.popitem(last=False)


def may_differ_in_state(older: bytes, newer: bytes) -> bool:
    """Return False if two payloads differ only in numbers other than 0 and 1."""
    return _differ(_NOT_ON_OFF, older, newer)


def _differ(numbers: re.Pattern[bytes], older: bytes, newer: bytes) -> bool:
    return numbers.sub(b"#", older) != numbers.sub(b"#", newer)

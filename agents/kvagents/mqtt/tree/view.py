"""Presents tree entries as messages for subscribers, and turns messages into writes."""

from __future__ import annotations

import math
from collections.abc import Callable, Iterator
from datetime import datetime
from typing import Any, Final

from kvagents.framework.toolbox.topics import EXACT, TYPED
from kvagents.mqtt.session import Message
from kvnode.client import Change, Del, Put
from kvnode.core.path import Path

from .authors import WILL, is_will, qos_of
from .downtime import Downtime
from .large import LARGEST_VALUE, LargeMessages, is_head, split
from .paths import topic_of
from .payloads import exact_value, payload_of
from .records import meta_of, read_meta
from .retained import RetainedIndex
from .typed import TypedValues

FREQUENT_S: Final = 330.0
"""Tasmota reports every five minutes by default, and most other devices more often."""
LONGEST_LEASE_S: Final = 100 * 365 * 86_400
"""A node refuses a lease of more than a century, and MQTT allows 136 years."""
RETAINED: Final = Path(("@", "mqtt", "retained"))


class TreeView:
    """The retained messages of all hosts, kept current by :meth:`take`."""

    def __init__(self, typed: TypedValues, clock: Callable[[], float]) -> None:
        self.index: Final = RetainedIndex()
        self.typed: Final = typed
        self._clock: Final = clock
        self._metas: dict[str, Any] = {}
        """QoS and properties by topic."""
        self.by_will: Final[set[str]] = set()
        """The topics that a will has written last."""
        self._taken_at: dict[str, float] = {}
        self.downtime: Final = Downtime()
        self.large: Final = LargeMessages()
        self.dots: Final[dict[str, object]] = {}
        """Identifies the write behind each retained message."""

    def take(self, change: Change) -> Message | None:
        """Apply a change outside ``@`` and return it as a message.

        A deletion has an empty payload. Returns None if the path has no topic, or parts of the payload are missing.
        """
        topic = topic_of(change.path)
        if topic is None:
            return None
        if change.path[0] == EXACT:
            self.large.take_entry(change, self._clock())
            self._taken_at[topic] = self._clock()
            payload = self.large.payload(change.value) if is_head(change.value) else payload_of(change.value)
            if payload is None:
                return None
            message = self._exact(topic, payload, change)
        else:
            message = self.typed.message(topic, change, self._clock())
            if change.path in self.typed.groups:  # its members say what it is
                return None
        self.downtime.note(topic, change if message.payload else None)
        if message.payload:
            self.index.put(message)
            self.dots[topic] = change.dot
        else:
            self.dots.pop(topic, None)
            self._taken_at.pop(topic, None)
            self.index.remove(topic)
        if WILL in change.author and is_will(change.author):
            self.by_will.add(topic)
        elif topic in self.by_will:
            self.by_will.remove(topic)
        return message

    def news(self) -> Iterator[Message]:
        """Yield the changes that no write stands for: statuses, the values of groups, and values that are back."""
        statuses, of_groups = self.typed.news()
        for message in of_groups:
            if self.index.update(message):
                yield message
        for status, is_back in statuses:
            yield status
            if is_back and (value := self.index.get(status.topic.removeprefix("$"))) is not None:
                yield value

    def _exact(self, topic: str, payload: bytes, change: Change) -> Message:
        if change.deleted:
            return Message(topic, payload, qos_of(change.author, 0), True)
        qos, more = read_meta(self._metas.get(topic))
        expires = None if change.lease is None else self._expires(change.time, change.lease.ttl_ms / 1000)
        return Message(topic, payload, qos, True, more, expires)

    def _expires(self, written_at: datetime, ttl_s: float) -> float:
        """Return the end of a lease on the broker's clock. Its entry may have been written long before it is read."""
        age_s = max((self.typed.wall() - written_at).total_seconds(), 0.0)
        return self._clock() + ttl_s - age_s

    def take_meta(self, change: Change) -> None:
        """Apply a change below :data:`RETAINED`."""
        topic = topic_of(Path((EXACT, *change.path[len(RETAINED) :])))
        if topic is None:
            return
        if change.deleted:
            self._metas.pop(topic, None)
        else:
            self._metas[topic] = change.value

    def word(self, topic: str) -> Message | None:
        """Return the value at a topic, unless a will wrote it."""
        return None if topic in self.by_will else self.index.get(topic)

    def clears_nothing(self, message: Message, after: Message | None) -> bool:
        """Return True for an empty message at an empty topic. The tree would not report it, so it must go out live."""
        last = after or self.index.get(message.topic)
        return not message.payload and (last is None or not last.payload)

    def is_reading(self, message: Message) -> bool:
        """Return True if a retained message need not be on disk at once: it has QoS 0, and its topic changes often."""
        if message.qos or not message.payload or message.topic in self.by_will:
            return False
        return self._clock() - self._taken_at.get(message.topic, -math.inf) < FREQUENT_S

    def writes(self, message: Message, path: Path, name: str = "", *, after: Message | None = None) -> list[Put | Del]:
        """Return the writes for a message: its QoS and properties if they changed, then its entry.

        With a unique `name`, the parts of a large message come first. `after` is the last message of this topic that
        is still on its way to the tree.

        Raises ValueError if the payload is invalid for a typed value.
        """
        if message.topic.startswith(TYPED):
            return [*self.typed.writes(path, message.payload)] if message.payload else [Del(path)]
        if not message.payload:
            return [*self._meta_writes(message.topic, path, None, after), Del(path)]
        ttl_ms = None
        if message.expires is not None:
            ttl_ms = min(max(int((message.expires - self._clock()) * 1000), 1), LONGEST_LEASE_S * 1000)
        is_large = name and len(message.payload) > LARGEST_VALUE
        parts, value = split(message.payload, name) if is_large else ([], exact_value(message.payload))
        meta_writes = self._meta_writes(message.topic, path, meta_of(message), after)
        return [*parts, *meta_writes, Put(path, value, ttl_ms=ttl_ms)]

    def _meta_writes(
        self, topic: str, path: Path, meta: dict[str, Any] | None, after: Message | None
    ) -> list[Put | Del]:
        if after is None:
            before = self._metas.get(topic)
        elif after.payload:
            before = meta_of(after)
        else:
            before = None
        if before == meta:
            return []
        place = RETAINED / path[1:]
        return [Del(place) if meta is None else Put(place, meta)]

"""The retained messages that are still due to a connection's new subscriptions."""

from __future__ import annotations

from collections import deque
from collections.abc import Iterator
from dataclasses import dataclass, field
from typing import Final

from .message import Message
from .topics import FilterIndex

MAX_SERVED: Final = 1_000_000
"""Beyond this many topics, a replay that is stuck no longer notes live messages."""


@dataclass(slots=True, eq=False)
class DueSubscription:
    """A subscription whose replay has not finished."""

    levels: tuple[str, ...]
    messages: Iterator[Message | None]
    qos: int
    ids: bytes
    served: dict[str, None] = field(default_factory=dict)
    """The topics whose retained message it has got, or no longer needs."""


class Replay:
    """Reads the retained messages as the client takes them, and leaves out the topics that were served meanwhile."""

    def __init__(self) -> None:
        self.due: Final[deque[DueSubscription]] = deque()
        self._filters: FilterIndex[DueSubscription] = FilterIndex()

    def add(self, subscription: DueSubscription) -> None:
        """Queue the messages of a subscription."""
        self.due.append(subscription)
        self._filters.put(subscription.levels, subscription, subscription)

    def take_out(self, topic: str) -> list[DueSubscription]:
        """Leave a topic out of the replay. Return the subscriptions that were still waiting for it."""
        waiting = []
        for _, subscription in self._filters.matches(topic):
            if topic not in subscription.served and len(subscription.served) < MAX_SERVED:
                subscription.served[topic] = None
                waiting.append(subscription)
        return waiting

    def put_back(self, topic: str) -> None:
        """Undo :meth:`take_out`, because the client has missed a newer retained message."""
        for _, subscription in self._filters.matches(topic):
            subscription.served.pop(topic, None)

    def step(self) -> tuple[Message, int, bytes] | None:
        """Return the next message with its QoS and identifiers, or None if this step found nothing to send."""
        subscription = self.due[0]
        try:
            message = next(subscription.messages)
        except StopIteration:
            self.due.popleft()
            self._filters.remove(subscription.levels, subscription)
            return None
        if message is None or message.topic in subscription.served:
            return None
        subscription.served[message.topic] = None
        return message, min(subscription.qos, message.qos), subscription.ids

    def clear(self) -> None:
        """End the replay."""
        self.due.clear()
        self._filters = FilterIndex()

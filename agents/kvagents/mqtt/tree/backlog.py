"""The live messages that wait for an absent node, up to a limit (R12)."""

from __future__ import annotations

from collections import OrderedDict, deque
from dataclasses import dataclass
from typing import Any, Final

from kvnode.core.path import Path

from .held import IncomingMessage

MAX_BACKLOG: Final = 5_000
MAX_BACKLOG_BYTES: Final = 8 << 20


@dataclass(slots=True, eq=False)
class LiveMessage:
    """A live message that the node has not confirmed, with the path and value of its event."""

    item: IncomingMessage
    path: Path
    value: Any
    size: int
    number: int
    """Its place in the order of arrival."""
    sent_as: int = 0
    """Its place in the order of sending."""
    is_acknowledged: bool = False
    """True once its publisher has had an answer."""
    is_posted: bool = False
    """True if it has been sent without asking for an answer."""
    may_have_arrived: bool = False
    """True if it was on its way when a connection to the node ended."""


class Backlog:
    """Keeps messages by topic. When it is full, it drops first those that a newer one at their topic follows.

    So a meter that reports every second cannot push out the only report of a leak sensor.
    """

    def __init__(self) -> None:
        self.topics: Final[OrderedDict[str, deque[LiveMessage]]] = OrderedDict()
        """No queue is empty. The topic that has been silent for longest comes first."""
        self._followed: Final[OrderedDict[LiveMessage, None]] = OrderedDict()
        """All messages but the last of each topic."""
        self._bytes = 0

    def add(self, message: LiveMessage) -> list[LiveMessage]:
        """Add a message that is newer than all others. Return those that were dropped to make room."""
        topic = message.item.message.topic
        queue = self.topics.setdefault(topic, deque())
        if queue:
            self._followed[queue[-1]] = None
            self.topics.move_to_end(topic)
        queue.append(message)
        self._bytes += message.size
        dropped = []
        while len(self.topics) + len(self._followed) > MAX_BACKLOG or self._bytes > MAX_BACKLOG_BYTES:
            dropped.append(self._drop_one())
        return dropped

    def _drop_one(self) -> LiveMessage:
        if self._followed:
            message, _ = self._followed.popitem(last=False)
            self.topics[message.item.message.topic].popleft()
        else:
            _, (message,) = self.topics.popitem(last=False)
        self._bytes -= message.size
        return message

    def pop_topic(self, topic: str) -> deque[LiveMessage]:
        """Remove and return the messages of a topic, the oldest first."""
        queue = self.topics.pop(topic)
        for message in queue:
            self._followed.pop(message, None)
            self._bytes -= message.size
        return queue

    def pop_all(self) -> list[LiveMessage]:
        """Remove and return all messages, the oldest first."""
        messages = [message for topic in list(self.topics) for message in self.pop_topic(topic)]
        return sorted(messages, key=lambda message: message.number)

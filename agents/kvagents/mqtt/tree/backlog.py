"""The live messages that wait for an absent node, up to a limit (R12)."""

from __future__ import annotations

from collections import OrderedDict, deque
from collections.abc import Iterator
from dataclasses import dataclass
from itertools import chain
from typing import Any, Final

from kvnode.core.path import Path

from .held import IncomingMessage

MAX_BACKLOG: Final = 5_000
MAX_BACKLOG_BYTES: Final = 8 << 20
BUSY: Final = 200
"""A topic with more messages is handed on first. The node remembers only the last events for agents that start late."""


@dataclass(slots=True, eq=False)
class LiveMessage:
    """A live message that the node has not confirmed, with the path and value of its event."""

    item: IncomingMessage
    path: Path
    value: Any
    size: int
    author: str = ""
    sent_as: int = 0
    """Its place in the order of sending."""
    is_acknowledged: bool = False
    """True once its publisher has had an answer."""
    is_posted: bool = False
    """True if it has been sent without asking for an answer."""
    may_have_arrived: bool = False
    """True if it was on its way when a connection to the node ended."""


class Backlog:
    """Keeps messages by topic. When it is full, the topic with the most loses its oldest.

    So a meter that reports every second cannot push out a leak, even if the leak's end has followed.
    """

    def __init__(self) -> None:
        self.topics: Final[OrderedDict[str, deque[LiveMessage]]] = OrderedDict()
        """No queue is empty. The topic that has been silent for longest comes first."""
        self._followed: Final[dict[str, deque[LiveMessage]]] = {}
        """The queues with more than one message."""
        self._count = 0
        self._bytes = 0

    def add(self, message: LiveMessage) -> list[LiveMessage]:
        """Add a message that is newer than all others. Return those that were dropped to make room."""
        topic = message.item.message.topic
        queue = self.topics.setdefault(topic, deque())
        if queue:
            self._followed[topic] = queue
            self.topics.move_to_end(topic)
        queue.append(message)
        self._count += 1
        self._bytes += message.size
        dropped = []
        while self._count > MAX_BACKLOG or self._bytes > MAX_BACKLOG_BYTES:
            dropped.append(self._drop_one())
        return dropped

    def _drop_one(self) -> LiveMessage:
        if self._followed:
            longest = max(self._followed.values(), key=len)
            message = longest.popleft()
            if len(longest) == 1:
                del self._followed[message.item.message.topic]
        else:
            _, (message,) = self.topics.popitem(last=False)
        self._count -= 1
        self._bytes -= message.size
        return message

    def __iter__(self) -> Iterator[LiveMessage]:
        return chain.from_iterable(self.topics.values())

    def pop_topic(self, topic: str) -> deque[LiveMessage]:
        """Remove and return the messages of a topic, the oldest first."""
        queue = self.topics.pop(topic)
        self._followed.pop(topic, None)
        self._count -= len(queue)
        self._bytes -= sum(message.size for message in queue)
        return queue

    def pop_all(self) -> list[LiveMessage]:
        """Remove and return all messages: those of :data:`BUSY` topics, and then the others, each in their order."""
        busy = {topic for topic, queue in self._followed.items() if len(queue) > BUSY}
        messages = [message for topic in list(self.topics) for message in self.pop_topic(topic)]
        return sorted(messages, key=lambda message: (message.item.message.topic not in busy, message.item.number))

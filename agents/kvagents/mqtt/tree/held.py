"""Retained messages that wait for an unreachable node (R5)."""

from __future__ import annotations

from typing import Final, NamedTuple

from kvagents.framework.tree.brief_states import MOST_FLIPS
from kvagents.mqtt.session import Answer, Message, Session

from .presence import Present

MOST_WAITING: Final = 10_000
"""Maximum number of topics whose retained message is held."""
MOST_WAITING_BYTES: Final = 32 << 20


class IncomingMessage(NamedTuple):
    """A published message that is being processed."""

    message: Message
    user: str
    present: Present | None
    answer: Answer | None
    received_at: float
    number: int = 0
    """Its place in the order of arrival."""
    served: frozenset[Session] = frozenset()
    """The sessions that got it ahead of a live message, while it was held."""
    author: str = ""
    replaces: str | None = None
    """These two are set for a message of an earlier run; see :class:`~.restored.StoredMessage`."""

    @property
    def size(self) -> int:
        """The bytes that count against the limits of queues."""
        return len(self.message.payload) + len(self.message.properties)


class HeldMessages:
    """The newest held message of each topic."""

    def __init__(self) -> None:
        self.items: dict[str, IncomingMessage] = {}
        self.changes: Final[dict[str, list[IncomingMessage]]] = {}
        """The on/off values that each topic's held message has replaced, the oldest first."""
        self._overtaken: set[str] = set()
        self._bytes = 0

    def set_aside(self, topic: str) -> IncomingMessage | None:
        """Move a topic's held message to :attr:`changes`. Return one that has been dropped to make room."""
        changes = self.changes.setdefault(topic, [])
        changes.append(self.items[topic]._replace(answer=None))
        self.supersede(topic)
        return changes.pop(0) if len(changes) >= MOST_FLIPS else None

    def take_changes(self, topic: str) -> list[IncomingMessage]:
        """Remove and return a topic's part of :attr:`changes`."""
        return self.changes.pop(topic, [])

    def add(self, item: IncomingMessage) -> bool:
        """Hold a message. Return False if there is no room."""
        held = self.items.get(item.message.topic)
        if held is not None and held.number > item.number:  # the older one has come back from the node
            if item.answer is not None:
                item.answer(0)
            return True
        self.supersede(item.message.topic)
        if len(self.items) >= MOST_WAITING or self._bytes + item.size > MOST_WAITING_BYTES:
            return False
        self.items[item.message.topic] = item
        self._bytes += item.size
        return True

    def supersede(self, topic: str) -> None:
        """Drop and acknowledge a topic's held message, because a newer one replaces it."""
        if topic in self.items:
            item = self.remove(topic)
            if item.answer is not None:
                item.answer(0)

    def remove(self, topic: str) -> IncomingMessage:
        """Remove and return a topic's held message."""
        item = self.items.pop(topic)
        self._overtaken.discard(topic)
        self._bytes -= item.size
        return item

    def changed_elsewhere(self, topic: str) -> None:
        """Note that another host has written a topic."""
        if topic in self.items:
            self._overtaken.add(topic)

    def release(self) -> list[tuple[IncomingMessage, bool]]:
        """Remove and return all messages, each with True if another host has written its topic meanwhile."""
        released = [(item, topic in self._overtaken) for topic, item in self.items.items()]
        self.items = {}
        self._overtaken = set()
        self._bytes = 0
        return released

"""The retained messages that are still due to a connection's new subscriptions."""

from __future__ import annotations

from collections import deque
from collections.abc import Iterator
from typing import Final, NamedTuple

from .message import Message


class _Subscription(NamedTuple):
    number: int
    messages: Iterator[Message | None]
    qos: int
    ids: bytes


class Replay:
    """Reads the retained messages as the client takes them, and leaves out those that it got live meanwhile."""

    def __init__(self) -> None:
        self.due: Final[deque[_Subscription]] = deque()
        self._subscription_count = 0
        self._live: Final[dict[str, tuple[bytes, int]]] = {}
        """By topic, the last payload that was delivered live, and the number of the latest subscription then."""

    def add(self, messages: Iterator[Message | None], qos: int, ids: bytes) -> None:
        """Queue the messages of a subscription."""
        self._subscription_count += 1
        self.due.append(_Subscription(self._subscription_count, messages, qos, ids))

    def note_live(self, message: Message) -> None:
        """Note that the subscriptions so far need no further copy of a retained message."""
        if message.payload:
            self._live[message.topic] = message.payload, self._subscription_count
        else:
            self._live.pop(message.topic, None)

    def step(self) -> tuple[Message, int, bytes] | None:
        """Return the next message with its QoS and identifiers, or None if this step found nothing to send."""
        number, messages, qos, ids = self.due[0]
        try:
            message = next(messages)
        except StopIteration:
            self.due.popleft()
            if not self.due:
                self.clear()
            return None
        if message is None:
            return None
        payload, latest = self._live.get(message.topic, (b"", 0))
        if number <= latest and payload == message.payload:
            return None
        return message, min(qos, message.qos), ids

    def clear(self) -> None:
        """End the replay."""
        self.due.clear()
        self._live.clear()

"""Keeps the retained and live messages of each topic in order (R3)."""

from __future__ import annotations

from collections import deque
from collections.abc import Callable, Set
from dataclasses import dataclass
from typing import Any, Final

from kvagents.mqtt.session import Message, Session
from kvnode.client import ABSENT, Del, Put

from .node import WriteResult

ECHO_S: Final = 2.0
"""A written message that is not echoed within this time has lost to another host's, and never will be."""


@dataclass(slots=True, eq=False)
class Sent:
    """A retained message in flight to the tree."""

    message: Message
    value: Any
    source: str
    is_written: bool = False
    overdue_at: float | None = None
    stands: bool = False
    """True for a will that no client of this broker may undo (R8)."""
    served: Set[Session] = frozenset()
    """The sessions that got the message while it was held (R5)."""


class _Lane:
    __slots__ = ("behind", "sent")

    def __init__(self) -> None:
        self.sent: deque[Sent] = deque()
        self.behind: deque[tuple[Callable[[], None], int]] = deque()


class Lanes:
    """Topics with retained messages that the tree has not yet echoed, and the messages queued behind them."""

    def __init__(self) -> None:
        self._lanes: dict[str, _Lane] = {}
        self.waiting_bytes = 0
        self.waiting = 0
        """The number of queued messages."""

    def is_blocked(self, topic: str, call: Callable[[], None], *, live: bool, size: int = 0) -> bool:
        """Return True if a message must wait, in which case `call` runs later, in order.

        A retained message waits only behind live ones, because the tree keeps retained ones in order.
        """
        lane = self._lanes.get(topic)
        if lane is None or not (lane.behind or (live and lane.sent)):
            return False
        lane.behind.append((call, size))
        self.waiting_bytes += size
        self.waiting += 1
        return True

    def in_flight(self, topic: str) -> int:
        """Return the number of a topic's retained messages that the tree has yet to echo."""
        return len(self._lanes[topic].sent) if topic in self._lanes else 0

    def last_sent(self, topic: str) -> Message | None:
        """Return the newest retained message in flight."""
        if topic not in self._lanes:
            return None
        sent = self._lanes[topic].sent
        return sent[-1].message if sent else None

    def sent(self, message: Message, write: Put | Del, source: str) -> Sent:
        """Record that a retained message was sent to the tree."""
        lane = self._lanes.get(message.topic)
        if lane is None:
            lane = self._lanes[message.topic] = _Lane()
        item = Sent(message, write.value if isinstance(write, Put) else ABSENT, source)
        lane.sent.append(item)
        return item

    def echoed(self, topic: str, value: Any) -> Sent | None:
        """Record a value reported by the tree, and return its record if it was sent from here.

        The caller delivers the value and then calls :meth:`release`.
        """
        lane = self._lanes.get(topic)
        if lane is None:
            return None
        for count, item in enumerate(lane.sent, 1):
            if item.value == value:
                for _ in range(count):
                    lane.sent.popleft()
                return item
        return None

    def release(self, topic: str) -> None:
        """Release a topic's queued messages that have nothing in flight ahead of them."""
        lane = self._lanes.get(topic)
        while lane is not None and not lane.sent:
            if not lane.behind:
                del self._lanes[topic]
                return
            self.waiting -= 1
            behind, lane.behind = lane.behind, deque()
            call, size = behind.popleft()
            self.waiting_bytes -= size
            call()  # the lane is empty now, so the call is not blocked again
            lane.behind.extendleft(reversed(behind))

    def tick(self, now: float) -> None:
        """Stop waiting for echoes that are overdue."""
        for topic, lane in list(self._lanes.items()):
            for item in lane.sent:
                if item.is_written and item.overdue_at is None:
                    item.overdue_at = now + ECHO_S
            while lane.sent and (overdue_at := lane.sent[0].overdue_at) is not None and overdue_at <= now:
                lane.sent.popleft()
            self.release(topic)

    def answered(self, item: Sent, outcome: WriteResult) -> None:
        """Record the outcome of a write. One that has failed is no longer awaited."""
        if outcome is WriteResult.DONE:
            item.is_written = True
            return
        topic = item.message.topic
        lane = self._lanes.get(topic)
        if lane is not None and item in lane.sent:
            lane.sent.remove(item)
            self.release(topic)

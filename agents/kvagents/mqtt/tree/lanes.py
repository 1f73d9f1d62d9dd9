"""Keeps the retained and live messages of each topic in order (R3)."""

from __future__ import annotations

from collections import deque
from collections.abc import Callable
from dataclasses import dataclass
from typing import Any, Final

ECHO_S: Final = 2.0
"""A written message that is not echoed within this time has lost to another host's, and never will be."""


@dataclass(slots=True, eq=False)
class Sent:
    """A retained message in flight to the tree."""

    value: Any
    source: str
    written: float | None = None
    """The time at which the node confirmed the write."""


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

    def is_busy(self, topic: str) -> bool:
        """Return True if a retained message is in flight."""
        lane = self._lanes.get(topic)
        return lane is not None and bool(lane.sent)

    def sent(self, topic: str, value: Any, source: str) -> Sent:
        """Record that a retained message was sent to the tree."""
        lane = self._lanes.get(topic)
        if lane is None:
            lane = self._lanes[topic] = _Lane()
        item = Sent(value, source)
        lane.sent.append(item)
        return item

    def echoed(self, topic: str, value: Any) -> str:
        """Record a value reported by the tree, and return the local client that sent it, if any.

        The caller delivers the value and then calls :meth:`release`.
        """
        lane = self._lanes.get(topic)
        if lane is None:
            return ""
        for count, item in enumerate(lane.sent, 1):
            if item.value == value:
                for _ in range(count):
                    lane.sent.popleft()
                return item.source
        return ""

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
            while lane.sent and (written := lane.sent[0].written) is not None and now - written > ECHO_S:
                lane.sent.popleft()
            self.release(topic)

    def drop(self, topic: str, item: Sent) -> None:
        """Stop waiting for a message because it was refused or the node disconnected."""
        lane = self._lanes.get(topic)
        if lane is not None and item in lane.sent:
            lane.sent.remove(item)
            self.release(topic)

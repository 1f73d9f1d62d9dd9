"""Keeps the live messages that the node has taken while no MQTT agent was running (R12).

The node remembers events for an agent that starts later, but only in memory. When a house stops, the agent may stop
first. If the node then goes away, the messages since the agent's stop join the backlog, and are sent again.
"""

from __future__ import annotations

import math
from collections.abc import Iterator
from typing import Final

from kvnode.core.path import Path

from .backlog import Backlog, LiveMessage

KEPT_S: Final = 600.0
"""An agent that has been stopped for longer is not about to return, so nothing is kept for it."""


class Unread:
    """The confirmed messages that no agent has read. Times are on the broker's steady clock."""

    def __init__(self) -> None:
        self._stopped_at: Final[dict[Path, float]] = {}
        """For each agent; infinite while it runs."""
        self.since = math.inf
        """When the last agent has stopped. Infinite unless messages are kept."""
        self._kept = Backlog()

    def on_status(self, agent: Path, stopped_at: float | None) -> None:
        """Note when an agent has stopped: infinite if it runs, and None if it has been removed."""
        if stopped_at is None:
            self._stopped_at.pop(agent, None)
        else:
            self._stopped_at[agent] = stopped_at
        self.since = max(self._stopped_at.values(), default=math.inf)
        if self.since == math.inf:
            self._kept = Backlog()

    def add(self, message: LiveMessage) -> None:
        """Keep a message that has arrived after `since`."""
        self._kept.add(message)

    def tick(self, now: float) -> None:
        """Give up on agents that stay stopped."""
        if now - self.since > KEPT_S:
            self.since = math.inf
            self._kept = Backlog()

    def __iter__(self) -> Iterator[LiveMessage]:
        return iter(self._kept)

    def pop_all(self) -> list[LiveMessage]:
        """Remove and return all messages."""
        return self._kept.pop_all()

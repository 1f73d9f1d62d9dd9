"""Detects that this process has hung for so long that another host may have taken over. Pure.

The active instance ticks every second. After a gap of :data:`SILENCE_S`, it must not act on what it knew before.
Times are in seconds of a steady clock.
"""

from __future__ import annotations

import math
from typing import Final

from kvnode.model.hosts import SILENCE_S

TICK_S: Final = 1.0
EARLY_EVENT_S: Final = 0.1
"""The broker can hand an event to an agent this long before the node has it."""
STALL_EVERY_S: Final = 300.0
"""Stalls that follow one another more closely, and cost it no election, are put down to the agent's own work."""


class StallDetector:
    """The stalls of one instance."""

    def __init__(self) -> None:
        self._ticked_at = math.inf
        self.stalled_at = -math.inf
        """When the last stall was noticed."""

    def tick(self, now: float) -> None:
        """Record that the process runs, and expect another tick."""
        self._ticked_at = now

    def disarm(self) -> None:
        """Expect no further tick."""
        self._ticked_at = math.inf

    def has_stalled(self, now: float) -> bool:
        """Return True if a tick is overdue."""
        return now >= self._ticked_at + SILENCE_S and now >= self.stalled_at + STALL_EVERY_S

    def record_stall(self, now: float, last_input_at: float) -> float:
        """Record a stall, and return for how long the instance has handled no input."""
        self.stalled_at = now
        idle_since = max(self._ticked_at + TICK_S, last_input_at + EARLY_EVENT_S)
        return max(now - idle_since, 0.0)

    def forget_stall(self) -> None:
        """Let the next stall count, however soon it comes."""
        self.stalled_at = -math.inf

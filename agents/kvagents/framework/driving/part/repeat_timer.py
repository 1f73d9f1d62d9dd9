"""The timer of an output that needs its value at intervals. ``repetition`` acts on the timer. Pure."""

from __future__ import annotations

import math
from dataclasses import dataclass


@dataclass(eq=False, slots=True)
class RepeatTimer:
    """The next repetition of a part's value."""

    due: float = math.inf
    """Invariant: finite only for an output with ``repeat``."""
    is_paused: bool = False
    """True from a change by a wall switch or a group until the next delivery. A repetition would undo the change."""

    def restart(self, now: float, interval_s: float | None) -> None:
        """Start the next interval, if the output has ``repeat``."""
        if interval_s is not None:
            self.due = now + interval_s

    def cancel(self) -> None:
        """Stop the timer."""
        self.due = math.inf

    def pause(self) -> None:
        """Stop repeating after a change at the device. The timer keeps running."""
        self.is_paused = True

    def reset(self) -> None:
        """Start over for a new delivery."""
        self.due = math.inf
        self.is_paused = False

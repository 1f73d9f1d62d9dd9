"""The timer of an output that needs its value at intervals. ``repetition`` acts on it. Pure."""

from __future__ import annotations

import math
from dataclasses import dataclass


@dataclass(eq=False, slots=True)
class RepeatTimer:
    """The next repetition of a part's value."""

    due: float = math.inf
    is_paused: bool = False
    """True from a change by a wall switch or a group until the next delivery, since a repetition would undo it."""

    def schedule(self, due: float) -> None:
        """Start the timer."""
        self.due = due

    def cancel(self) -> None:
        """Stop the timer."""
        self.due = math.inf

    def pause(self) -> None:
        """Leave the device as it was changed. The timer keeps running."""
        self.is_paused = True

    def reset(self) -> None:
        """Start over for a new delivery."""
        self.due = math.inf
        self.is_paused = False

"""Finds out whether a driver of a GX device still runs, from its messages at the broker. Pure.

The broker's heartbeat and its full republish come from its cache. Only a read of one item reaches the driver. The
answer looks like the republished item, and any client can cause a republish at any time. So each round reads one item
twice, and each completed republish cancels one message. A republish that is still under way cannot account for both.
"""

from __future__ import annotations

from dataclasses import dataclass
from typing import Final

READS: Final = 2
MISSED_ROUNDS: Final = 3


@dataclass(slots=True)
class DriverProbe:
    """The reads of one driver's `item`. A driver counts as hung until its first sign of life."""

    item: str
    _messages: int = 0
    _open_rounds: int = MISSED_ROUNDS + 1
    """The rounds that have begun since the last sign of life."""

    @property
    def is_hung(self) -> bool:
        """True if the driver has missed too many rounds."""
        return self._open_rounds > MISSED_ROUNDS

    def begin_round(self) -> None:
        """Note that the item is about to be read."""
        self._messages = 0
        self._open_rounds += 1

    def note_message(self) -> None:
        """Note a message with the item."""
        self._messages += 1
        if self._messages >= READS:
            self.note_life()

    def note_republish(self) -> None:
        """Note that the broker has finished repeating all items."""
        self._messages = max(self._messages - 1, 0)

    def note_life(self) -> None:
        """Note something that cannot come from the cache, such as a changed value."""
        self._open_rounds = 0

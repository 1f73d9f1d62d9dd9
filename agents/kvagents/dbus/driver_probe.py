"""Finds out whether a driver of a GX device still runs, from its messages at the broker. Pure.

The broker's heartbeat and its full republish come from its cache. Only a read of one item reaches the driver. The
answer looks like the republished item, and any client can cause a republish at any time. So each round reads one item
twice, and each completed republish cancels one message. A republish that is still under way cannot account for both.

A read of a hung driver stays pending in D-Bus, which allows the broker only a limited number of calls. So an unanswered
round is not followed by the next one. But the broker discards an answer that takes over 25 s, and a driver whose
values are constant would then never be seen to recover. It gets another round each time that its silence has doubled.
A command brings a round of its own. After the first few, the pauses between those double as well.
"""

from __future__ import annotations

from dataclasses import dataclass
from typing import Final

READS: Final = 2
ASK_AT: Final = 2
HUNG_AT: Final = 4
ASK_AGAIN_AT: Final = 12
"""All three count the ticks since the last sign of life."""
FREE_DEMANDS: Final = 4
"""The number of rounds that commands get without a pause."""


@dataclass(slots=True)
class DriverProbe:
    """The reads of one driver's `item`. A driver counts as hung until its first sign of life."""

    item: str
    _messages: int = 0
    _silent_ticks: int = HUNG_AT
    _ask_at: int = 0
    _demands: int = 0
    _demand_at: int = 0

    @property
    def is_hung(self) -> bool:
        """True if the driver has been silent for too long."""
        return self._silent_ticks >= HUNG_AT

    def tick(self) -> bool:
        """Note that an interval has passed. Return True if a round of reads begins now."""
        self._silent_ticks += 1
        if self._silent_ticks < self._ask_at:
            return False
        self._ask_at = max(2 * self._silent_ticks, ASK_AGAIN_AT)
        self._messages = 0
        return True

    def demand(self) -> bool:
        """Note that a command waits for the hung driver. Return True if a round of reads begins now."""
        if self._silent_ticks < self._demand_at:
            return False
        self._demands += 1
        if self._demands >= FREE_DEMANDS:
            self._demand_at = self._silent_ticks + 2 ** (self._demands - FREE_DEMANDS)
        self._messages = 0
        return True

    def note_message(self) -> None:
        """Note a message with the item."""
        self._messages += 1
        if self._messages >= READS:
            self._messages = 0
            self.note_life()

    def note_republish(self) -> None:
        """Note that the broker has finished repeating all items."""
        self._messages = max(self._messages - 1, 0)

    def note_life(self) -> None:
        """Note something that cannot come from the cache, such as a changed value."""
        self._silent_ticks = 0
        self._ask_at = ASK_AT
        self._demands = 0
        self._demand_at = 0

"""Enforces a safety hold on one output. Pure. `now` is in monotonic seconds."""

from __future__ import annotations

import math
from typing import Any, Final

from kvagents.framework.driving.trail import SETTLE_S, TRAVEL_S
from kvagents.framework.planning.deadband import is_number
from kvnode.data.backoff import backoff_s
from kvnode.data.holds import SafetyHold

LONGEST_PAUSE_S: Final = 3600.0
LONGEST_REACTION_S: Final = 30.0
"""The longest wait before a change at the device is corrected, however often that has happened."""


class Insisting:
    """Sets the device while it differs from the hold, with pauses that double."""

    def __init__(self, hold: SafetyHold, now: float, repeat_s: float | None = None) -> None:
        self.hold: Final = hold
        self.due = now
        self.is_defied = False
        """True if the device has had time to obey, and has not."""
        self._repeat_s: Final = math.inf if repeat_s is None else repeat_s
        self._is_sent = False
        self._attempts = 0
        self._written_at = -math.inf
        self._differs_since = now

    def wants_write(self, found: Any, now: float) -> bool:
        """Return True if the value is to be written now. `found` is the device's last report, or None."""
        if now < self.due:
            return False
        if not self._is_sent or found not in (None, self.hold.value):
            patience_s = TRAVEL_S if is_number(found) else SETTLE_S
            self.is_defied = self._attempts > 0 and now >= self._differs_since + patience_s
            return True
        self.is_defied, self._attempts, self.due = False, 0, self._written_at + self._repeat_s
        return now >= self.due

    def wrote(self, now: float, *, has_worked: bool) -> None:
        """Note an attempt."""
        self._is_sent, self._written_at = has_worked, now
        self.due = now + min(backoff_s(self._attempts, SETTLE_S, LONGEST_PAUSE_S), self._repeat_s)
        self._attempts += 1

    def moved(self, now: float) -> None:
        """Note a change at the device."""
        if not self._attempts:
            self._differs_since = now
        self.due = min(self.due, self._written_at + backoff_s(self._attempts, 0.5, LONGEST_REACTION_S))

    def arrived(self) -> None:
        """Note that the device reports the value of the hold."""
        self.is_defied = False

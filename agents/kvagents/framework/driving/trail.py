"""Separates a device's answers from the changes that its agent did not make. Pure. `now` is in monotonic seconds."""

from __future__ import annotations

import math
from typing import Any, Final

from kvagents.framework.planning.deadband import is_number

SETTLE_S: Final = 5.0
"""For this long after a write, anything that the device reports is its answer."""
TRAVEL_S: Final = 120.0
"""For this long, so is a number that comes closer to the one written, as that of a blind does."""


class Trail:
    """The last value `sent` to a device, and the last one `found` there. None stands for unknown."""

    def __init__(self, sent: Any = None, found: Any = None) -> None:
        self.sent = sent
        self.found = found
        self._aim = sent
        self._written_at = -math.inf

    def writing(self, value: Any, now: float) -> None:
        """Note a write that begins. The answer may arrive before the write returns."""
        self._aim, self._written_at = value, now

    def wrote(self, value: Any, answer: Any) -> None:
        """Note that the write has succeeded. `answer` is the read-back, if there is one."""
        self.sent = value
        if answer is not None:
            self.found = answer
        if self.found == value:
            self._written_at = -math.inf

    def failed(self) -> None:
        """Note that the write has failed. It may still have had its effect."""
        self._written_at = -math.inf

    def is_moved(self, value: Any, delta: float, now: float) -> bool:
        """Note a reading. Return True if it differs from the last by more than `delta`, and no write explains that."""
        before, elapsed_s = self.found, now - self._written_at
        if value == self._aim:
            self.found, self.sent, self._written_at = value, value, -math.inf
            return False
        are_numbers = is_number(value) and is_number(before)
        if value == before or (are_numbers and abs(value - before) <= delta):
            return False
        self.found = value
        is_closer = are_numbers and is_number(self._aim) and abs(value - self._aim) < abs(before - self._aim)
        if before is None or elapsed_s < SETTLE_S or (is_closer and elapsed_s < TRAVEL_S):
            return False
        self.operated()
        return True

    def operated(self) -> None:
        """Note that the device is no longer on its way to the value that was written."""
        self.sent = self._aim = self.found
        self._written_at = -math.inf

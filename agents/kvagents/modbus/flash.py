"""Limits writes to registers that a device keeps in flash memory, which wears out."""

from __future__ import annotations

from collections import deque
from typing import Final

from kvagents.framework import Failed

WRITES_A_DAY: Final = 20
DAY_S: Final = 86400


class FlashBudget:
    """The recent writes to one register."""

    def __init__(self) -> None:
        self._times: Final[deque[float]] = deque(maxlen=WRITES_A_DAY)

    def spend(self, now: float, *, is_fail_safe: bool) -> None:
        """Count a write, or raise :class:`Failed`. The fail-safe value is never refused."""
        if len(self._times) == WRITES_A_DAY and now < self._times[0] + DAY_S and not is_fail_safe:
            raise Failed("flash_wear", f"the register is in flash memory and was written {WRITES_A_DAY} times in 24 h")
        self._times.append(now)

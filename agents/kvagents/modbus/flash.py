"""Limits writes to registers that a device keeps in flash memory, which wears out."""

from __future__ import annotations

from collections import deque
from typing import Any, Final

from kvagents.framework import Failed
from kvagents.framework.driving.pending_writes import PendingWrites

WRITES_A_DAY: Final = 20
DAY_S: Final = 86400
ADVICE: Final = (
    f"was rewritten with the same value {WRITES_A_DAY} times in 24 h, which wears out flash memory: "
    "set flash: true to write only changes, or flash: false if the register is meant to be written often"
)


class FlashBudget:
    """The recent writes to one register."""

    def __init__(self) -> None:
        self._times: Final[deque[float]] = deque(maxlen=WRITES_A_DAY)
        self.pending: Final = PendingWrites()

    def spend(self, now: float, *, is_fail_safe: bool) -> None:
        """Count a write, or raise :class:`Failed`. The fail-safe value is never refused."""
        if _is_used_up(self._times, now) and not is_fail_safe:
            raise Failed("flash_wear", f"the register is in flash memory and was written {WRITES_A_DAY} times in 24 h")
        self._times.append(now)


class Rewrites:
    """Counts the writes that repeat the one before, for a register that may or may not be in flash memory."""

    def __init__(self) -> None:
        self._times: Final[deque[float]] = deque(maxlen=WRITES_A_DAY)
        self._last: Any = None
        self._are_frequent = False

    def note_write(self, raw: Any, now: float) -> bool:
        """Note a write. Return True once, when rewrites have become frequent."""
        is_rewrite = raw == self._last
        self._last = raw
        if self._are_frequent or not is_rewrite:
            return False
        self._times.append(now)
        self._are_frequent = _is_used_up(self._times, now)
        return self._are_frequent


def _is_used_up(times: deque[float], now: float) -> bool:
    return len(times) == WRITES_A_DAY and now < times[0] + DAY_S

"""The client's estimate of the clock on which a node checks the deadline of a write. Pure.

TCP delivers a request even after its sender has given up, and ahead of the cancellation. So a write carries a deadline,
on a clock that both sides can know without trusting a wall clock: the time since the node sent its hello.

The node reads that clock at some moment between a question and its answer, which bounds the clock's start from both
sides. The first estimate is the earliest possible start, so that a prompt write is not refused. A later reading moves
the estimate only as far as it must. That follows a drifting clock, and a delayed answer does no harm.
"""

from __future__ import annotations

import math
from typing import Final

COMPARE_S: Final = 600.0
"""The longest time between two readings. Clocks that differ by 100 ppm drift apart by 60 ms in it."""
LATEST_MS: Final = 2**53


class NodeClock:
    """The node's clock for one connection. Times without a unit are seconds on the client's steady clock."""

    def __init__(self, hello_sent_at: float) -> None:
        self._started_at = hello_sent_at

    def ms_at(self, time: float) -> int:
        """Return the node's reading at a time of the client."""
        return math.ceil(min(max(time - self._started_at, 0) * 1000, LATEST_MS))

    def correct(self, clock_ms: int, *, received_at: float, asked_at: float = -math.inf) -> None:
        """Take a reading that the node made between these two times."""
        earliest = asked_at - clock_ms / 1000
        latest = received_at - clock_ms / 1000
        self._started_at = min(max(self._started_at, earliest), latest)

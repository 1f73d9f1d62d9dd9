"""A machine whose clocks a test can move."""

from __future__ import annotations

import anyio

from kvnode.data.clock import Clock

START_S = 1_800_000_000.0
HOUR_S = 3_600.0
DAY_S = 24 * HOUR_S
YEAR_S = 365 * DAY_S


class Machine:
    """The wall clock starts at `wall`, and runs with the event loop."""

    def __init__(self, wall: float = START_S) -> None:
        self._offset = wall - anyio.current_time()
        self._slept = 0.0
        self.clock = Clock(lambda: self.clock.steady() + self._offset, lambda: self._slept)
        self.clock.stepped()

    def step(self, seconds: float) -> None:
        """Set the wall clock forward or back."""
        self._offset += seconds

    def suspend(self, seconds: float) -> None:
        """Let time pass that the event loop's timers do not see."""
        self._slept += seconds

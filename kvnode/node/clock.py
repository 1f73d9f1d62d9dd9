"""The time as the core takes it, read from a :class:`~kvnode.data.clock.Clock`."""

from __future__ import annotations

from typing import Final

from kvnode.core.effects import Now
from kvnode.data.clock import SYSTEM, Clock, StepDetector
from kvnode.transport.wakeups import clock as loop_clock


class NodeClock:
    """Reads `clock`, in the running event loop. Every reading is checked, so none after a step is taken on trust."""

    def __init__(self, clock: Clock = SYSTEM) -> None:
        self._clock: Final = clock
        self._loop_time: Final = loop_clock()  # saves the lookup that `clock.steady` makes at each call
        self.steps: Final = StepDetector(clock.wall(), clock.steady())

    def now(self) -> Now:
        """Return the current time."""
        wall, steady = self._clock.wall(), self._loop_time() + self._clock.suspended()
        self.steps.observe(wall, steady)
        return Now(int(steady * 1000), int(wall * 1000), int(self.steps.doubt_s * 1000))

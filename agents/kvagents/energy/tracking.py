"""Judges whether a device follows its controller's decisions. Pure.

A decision is only a request. An inverter whose remote control is off accepts every setpoint and ignores it, and a relay
can stick. So in each cycle, a controller states the band in which an obedient device's reading would lie, with all that
it knows about the device's own limits. A :class:`Tracker` turns those comparisons into an error. It controls nothing.

A *deviation* begins when the reading leaves the band. It begins anew if the reading changes sides, as it does while it
lags behind a changing decision, or if it makes progress towards the band, as a slow valve does.
"""

from __future__ import annotations

import math
from dataclasses import dataclass
from typing import Final

NOT_FOLLOWED: Final = "not_followed"
"""The code of the error."""
LASTING_S: Final = 60.0
REACTION_S: Final = 30.0
"""A reading that was taken sooner after a deviation began proves nothing."""
RECOVERY_S: Final = 15.0
"""The error closes once there has been no deviation for this long."""
LONGEST_STEP_S: Final = 20.0
"""A longer gap between two cycles counts as this much, since nothing was seen meanwhile."""
SILENCE_S: Final = 60.0
"""Most devices that have been silent for this long have nothing new to report."""


@dataclass(frozen=True, slots=True, kw_only=True)
class Comparison:
    """A fresh reading, and the band from `low` to `high` that the decision allows it.

    The error joins the three texts: "was told to `decided`, but `measured`; `remedy`".
    """

    reading: float
    low: float = -math.inf
    high: float = math.inf
    decided: str
    measured: str
    remedy: str
    age_s: float = 0.0
    """How long the device may have been doing something else than the reading shows."""
    progress: float = math.inf
    """A move of this size towards the band shows that the device is on its way."""

    @property
    def side(self) -> int:
        """1 above the band, -1 below it, and 0 within."""
        return (self.reading > self.high) - (self.reading < self.low)


@dataclass(slots=True)
class _Deviation:
    side: int
    first_reading: float
    lasted_s: float = 0.0

    def continues_in(self, comparison: Comparison) -> bool:
        progress = (self.first_reading - comparison.reading) * self.side
        return comparison.side == self.side and progress < comparison.progress

    def is_proven_by(self, comparison: Comparison) -> bool:
        """Return True if it has lasted, and the reading was taken after the device had had time to react."""
        read_after_s = self.lasted_s - comparison.age_s
        return self.lasted_s >= LASTING_S and read_after_s >= REACTION_S


class Tracker:
    """Follows one device. `problem` is the message of its error, or empty.

    The message has the figures of the moment when the error opened, so that it is not rewritten in every cycle.
    """

    def __init__(self) -> None:
        self.problem = ""
        self._reported_side = 0
        """The side that `problem` describes. It is 0 exactly if that is empty."""
        self._deviation: _Deviation | None = None
        self._deviated_at = -math.inf
        self._stepped_at = -math.inf

    def step(self, comparison: Comparison | None, now: float) -> str:
        """Take a cycle's comparison, and return `problem`. None means that nothing is decided, or nothing is known."""
        dt_s = min(now - self._stepped_at, LONGEST_STEP_S)
        self._stepped_at = now
        if comparison is None or not comparison.side:
            self._deviation = None
            if now - self._deviated_at >= RECOVERY_S:
                self.problem = ""
                self._reported_side = 0
            return self.problem
        self._deviated_at = now
        if self._deviation is not None and self._deviation.continues_in(comparison):
            self._deviation.lasted_s += dt_s
        else:
            self._deviation = _Deviation(comparison.side, comparison.reading)
        if self._deviation.is_proven_by(comparison) and comparison.side != self._reported_side:
            self._reported_side = comparison.side
            self.problem = f"was told to {comparison.decided}, but {comparison.measured}; {comparison.remedy}"
        return self.problem

"""Follows a motor on its way to a position. Pure."""

from __future__ import annotations

import math
from dataclasses import dataclass
from typing import Any, Final

from kvagents.framework.driving.part.presence import SETTLE_S
from kvagents.framework.planning.profiles import TRAVEL_S, USUAL_TRAVEL_S, Profile

_WHOLE_WAY: Final = 100


@dataclass(eq=False, slots=True)
class Travel:
    """A motor's way from `start` to `end`, which is expected to be over by `until`."""

    start: Any
    end: Any
    begun: float
    until: float
    nearest: Any
    """The position nearest to the end that the motor has reported on its way."""
    has_moved: bool = False
    is_announced: bool = False
    """True if a gateway has reported the end before the motor could be there."""

    def on_progress(self, position: Any, now: float) -> None:
        """Take a position on the way, and give the motor more time."""
        if self.nearest is not None and is_closer(position, self.nearest, self.end):
            self.has_moved = True
            self.nearest = position
        elif not self.has_moved:
            self.nearest = position
        self.until = now + TRAVEL_S

    def on_end_reported(self, now: float, profile: Profile) -> bool:
        """Return True if the motor has arrived. Zigbee2MQTT reports the end before a motor has even started."""
        is_well_under_way = self.has_moved
        if self.has_moved and self.start is not None and not profile.is_door:
            is_well_under_way = is_closer(self.end, self.start, self.nearest)  # a first step may be the last command's
        if is_well_under_way or now >= self.begun + SETTLE_S:
            return True
        self.is_announced = True
        self.until = self.begun + min(usual_s(self.start, self.end), profile.timeout_s or math.inf)
        return False


def usual_s(start: Any, end: float) -> float:
    """Estimate the duration of a travel."""
    share = 1.0 if start is None else min(abs(end - start) / _WHOLE_WAY, 1.0)
    return max(SETTLE_S, USUAL_TRAVEL_S * share)


def is_closer(value: float, before: float, end: float) -> bool:
    """Return True if a number has moved towards `end`."""
    return abs(value - end) < abs(before - end)

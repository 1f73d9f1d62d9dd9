"""Follows a motor on its way to a position. Pure."""

from __future__ import annotations

import math
from dataclasses import dataclass
from typing import Any, Final

from kvagents.framework.planning.profiles import TRAVEL_S, USUAL_TRAVEL_S, Profile

MOTOR_START_S: Final = 5.0
"""A motor may take this long to report its first movement."""
_SHORTEST_TRAVEL_S: Final = 5.0
"""No travel is estimated to take less than this."""
_WHOLE_WAY: Final = 100
_ANNOUNCE_S: Final = 10.0
"""Zigbee2MQTT reports the end once a motor has acknowledged the command, and waits this long for that."""


@dataclass(eq=False, slots=True)
class Travel:
    """A motor's way from `start` to `end`, which is expected to be over by `until`."""

    start: Any
    end: Any
    begun: float
    until: float
    nearest: Any
    """The position nearest to the end that the motor has reported on its way."""
    step: float = 0
    """The distance from the position before to `nearest`."""
    is_announced: bool = False
    """True if a gateway has reported the end before the motor could be there."""

    @property
    def has_moved(self) -> bool:
        """True once the motor has come closer to the end."""
        return self.step > 0

    def on_progress(self, position: Any, now: float) -> None:
        """Take a position on the way, and give the motor more time."""
        if self.nearest is not None and is_closer(position, self.nearest, self.end):
            self.step = abs(position - self.nearest)
            self.nearest = position
        elif not self.has_moved:
            self.nearest = position
        self.until = now + TRAVEL_S

    def on_end_reported(self, now: float, profile: Profile) -> bool:
        """Return True if the motor has arrived. Zigbee2MQTT reports the end before a motor has even started."""
        if profile.is_door:  # a contact reports no steps
            has_arrived = self.has_moved or now >= self.begun + MOTOR_START_S
        else:  # the steps so far may be those of the last command
            is_next_step = self.has_moved and abs(self.end - self.nearest) <= self.step
            has_arrived = is_next_step or now >= self.begun + _ANNOUNCE_S
        if has_arrived:
            return True
        self.is_announced = True
        self.until = now + min(usual_s(self.start, self.end), profile.timeout_s or math.inf)
        return False


def usual_s(start: Any, end: float) -> float:
    """Estimate the duration of a travel."""
    share = 1.0 if start is None else min(abs(end - start) / _WHOLE_WAY, 1.0)
    return max(_SHORTEST_TRAVEL_S, USUAL_TRAVEL_S * share)


def is_closer(value: float, before: float, end: float) -> bool:
    """Return True if a number has moved towards `end`."""
    return abs(value - end) < abs(before - end)

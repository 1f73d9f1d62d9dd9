"""Times that repeat within a day: ``every 15 min``. Pure."""

from __future__ import annotations

import math
from collections.abc import Mapping
from dataclasses import dataclass
from datetime import UTC, datetime, timedelta
from typing import Any, Final

from kvagents.framework import AttributeProblem
from kvagents.framework.planning.moments import Moment, Place
from kvagents.framework.planning.time_attributes import read_seconds, read_times
from kvnode.model.times_of_day import partition_days

DAY_S: Final = 86_400
HOUR_S: Final = 3_600


@dataclass(frozen=True, slots=True)
class Every:
    """The multiples of an interval on the local clock, counted from midnight."""

    interval_s: int
    needs_sun = False

    def last(self, now: datetime, place: Place) -> datetime:
        """Return the latest occurrence at or before now."""
        return max(time for time in self._around(now, place) if time <= now)

    def next(self, now: datetime, place: Place) -> datetime:
        """Return the first occurrence after now."""
        return min(time for time in self._around(now, place) if time > now)

    def _around(self, now: datetime, place: Place) -> list[datetime]:
        local = place.local(now)
        since_s = (local.hour * HOUR_S + local.minute * 60 + local.second) % self.interval_s
        # A short interval runs evenly through a change of daylight saving time; a long one keeps to the clock.
        start = (now.astimezone(UTC) if HOUR_S % self.interval_s == 0 else local).replace(microsecond=0, fold=0)
        reach = 1 + math.ceil(HOUR_S / self.interval_s) if HOUR_S % self.interval_s else 1
        offsets = (number * self.interval_s - since_s for number in range(-reach, reach + 1))
        return [(start + timedelta(seconds=offset)).astimezone(UTC) for offset in offsets]


def read_schedule(attributes: Mapping[str, Any], key: str) -> tuple[tuple[str, Moment | Every], ...]:
    """Read an interval, or else times of day. Raises AttributeProblem."""
    given = attributes.get(key)
    if not isinstance(given, str) or not given.lower().startswith("every "):
        return read_times(attributes, key)
    rest, days = partition_days(given)
    if days and rest.lower().startswith("every "):
        raise AttributeProblem(key, "an interval takes no days; test day_of_week in if")
    if days:  # as in every Monday 07:00
        return read_times(attributes, key)
    interval_s = read_seconds({key: given.partition(" ")[2].strip()}, key)
    if interval_s < 1 or interval_s % 1 or DAY_S % interval_s:
        raise AttributeProblem(key, "the interval must be whole seconds that divide a day, such as every 15 min")
    return ((given, Every(int(interval_s))),)

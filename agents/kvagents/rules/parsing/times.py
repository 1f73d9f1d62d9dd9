"""The times of a rule that are not fixed: shifted at random, or taken from a value. Pure."""

from __future__ import annotations

import random
from dataclasses import dataclass, replace
from datetime import date, datetime, timedelta
from typing import Any, Final

from kvagents.framework.planning.moments import Clock, Moment, Place, Span
from kvnode.core.path import Path
from kvnode.data.text.times import aware_time
from kvnode.model.literals import time_of_day

MAX_SPREAD_S: Final = 6 * 3600


@dataclass(frozen=True, slots=True)
class _ScatteredClock(Clock):
    """Each day's shift follows from the seed, so that all instances agree on it, also after a restart."""

    spread_s: float = 0.0
    seed: str = ""

    def on(self, day: date, place: Place) -> datetime:
        shift_s = random.Random(f"{self.seed} {day}").uniform(-self.spread_s, self.spread_s)
        return Clock.on(self, day, place) + timedelta(seconds=round(shift_s))


def _scattered(clock: Clock, spread_s: float, rule: Path) -> Clock:
    return _ScatteredClock(clock.offset_s, clock.sun, spread_s, f"{rule} {clock.sun} {clock.offset_s}")


def scattered_moment(moment: Moment, spread_s: float, rule: Path) -> Moment:
    """Shift a moment by up to `spread_s` either way."""
    return replace(moment, clock=_scattered(moment.clock, spread_s, rule))


def scattered_span(span: Span, spread_s: float, rule: Path) -> Span:
    """Shift each edge of a span by up to `spread_s` either way."""
    return replace(span, begin=_scattered(span.begin, spread_s, rule), end=_scattered(span.end, spread_s, rule))


@dataclass(frozen=True, slots=True)
class Once:
    """A time that does not recur."""

    time: datetime

    def last(self, now: datetime, place: Place) -> datetime | None:
        """Return the time if it has come."""
        return self.time if self.time <= now else None

    def next(self, now: datetime, place: Place) -> datetime | None:
        """Return the time if it is still to come."""
        return self.time if self.time > now else None


@dataclass(frozen=True, slots=True)
class FromValue:
    """The time in the value at `path`, as in ``alarm - 20 min mon-fri``."""

    path: Path
    offset_s: float
    days: frozenset[int]
    needs_sun = False

    def resolve(self, value: Any, place: Place) -> Moment | Once | None:
        """Return None if the value is neither a time of day nor a time on one of the days."""
        if (clock := time_of_day(value)) is not None:
            return Moment(Clock(clock.hour * 3600 + clock.minute * 60 + clock.second + self.offset_s), self.days)
        time = aware_time(value)
        if time is None or not 1970 <= time.year < 9000 or place.local(time).weekday() not in self.days:
            return None
        return Once(time + timedelta(seconds=self.offset_s))

"""Times of day as people write them: ``07:00 mon-fri``, ``sunset + 20 min..23:00``. Pure; solar times come from astral.

Times are local. Across a daylight saving change, 02:30 occurs once: at its first occurrence in autumn, and an hour late
in spring. ``sunset..sunrise`` covers the whole day if the sun does not rise, and is empty if it does not set.
"""

from __future__ import annotations

import re
from collections.abc import Callable, Iterator
from contextlib import suppress
from dataclasses import dataclass
from datetime import UTC, date, datetime, time, timedelta, timezone
from functools import lru_cache
from typing import Final, Self
from zoneinfo import ZoneInfo

from kvnode.data.text.times import DurationError, parse_duration
from kvnode.model.times_of_day import EVERY_DAY, clock_text, range_ends, read_range, read_time, split_days
from kvnode.model.weeks import days_text

DAYS: Final = ("mon", "tue", "wed", "thu", "fri", "sat", "sun")
_SOLAR: Final = re.compile(r"(sunrise|sunset)(?:\s*([+-])\s*(.+))?", re.IGNORECASE)
_RANGE: Final = {"sunrise": (3.0, 10.0), "sunset": (14.5, 24.0)}
"""The usual ranges of sunrise and sunset, in hours. They decide whether a span crosses midnight: ``sunset..01:00`` ends
the next day, while ``sunset..23:00`` is empty if the sun sets later than that.
"""
_SEARCHED_DAYS: Final = 9


class MomentError(ValueError):
    """The text is not a valid time of day. The message is one line."""


@dataclass(frozen=True, slots=True)
class Place:
    """A house's time zone and, for solar times, its latitude and longitude."""

    zone: str = "UTC"
    latitude: float | None = None
    longitude: float | None = None

    def local(self, now: datetime) -> datetime:
        """Convert to local time."""
        return now.astimezone(ZoneInfo(self.zone))

    def hour(self, now: datetime) -> float:
        """Return the local time in hours since midnight: 7.5 is half past seven."""
        local = self.local(now)
        return local.hour + local.minute / 60 + local.second / 3600

    def height(self, now: datetime) -> float:
        """Return the sun's elevation in degrees."""
        from astral import Observer
        from astral.sun import elevation

        return round(elevation(Observer(self.latitude or 0.0, self.longitude or 0.0), now), 2)

    def azimuth(self, now: datetime) -> float:
        """Return the sun's direction in degrees, clockwise from north."""
        from astral import Observer
        from astral.sun import azimuth

        return round(azimuth(Observer(self.latitude or 0.0, self.longitude or 0.0), now), 2)


@dataclass(frozen=True, slots=True)
class Clock:
    """A time of day, as an offset in seconds from midnight or a solar event."""

    offset_s: float
    sun: str | None = None

    @classmethod
    def parse(cls, text: str) -> Self:
        """Parse a time of day. Raises :class:`MomentError`."""
        if solar := _SOLAR.fullmatch(text.strip()):
            sun, sign, offset = solar.groups()
            return cls(_offset(sign, offset), sun.lower())
        try:
            return cls(read_time(text, "07:30, sunset or sunrise - 20 min"))
        except ValueError as error:
            raise MomentError(str(error)) from None

    def __str__(self) -> str:
        if self.sun is None:
            return clock_text(int(self.offset_s))
        if not self.offset_s:
            return self.sun
        return f"{self.sun} {'-' if self.offset_s < 0 else '+'} {abs(self.offset_s) / 60:g} min"

    def on(self, day: date, place: Place) -> datetime:
        """Return this time on the given day, in UTC."""
        if self.sun is not None:
            return _sun(place, day)[self.sun == "sunset"] + timedelta(seconds=self.offset_s)
        days, seconds = divmod(int(self.offset_s), 86400)
        wall = time(seconds // 3600, seconds // 60 % 60, seconds % 60)
        return datetime.combine(day + timedelta(days=days), wall, ZoneInfo(place.zone)).astimezone(UTC)

    def comes_before(self, other: Clock) -> bool:
        """Return True if `other` can be later on the same day, so that a span up to it does not cross midnight."""
        if self.sun is not None and self.sun == other.sun:
            return self.offset_s < other.offset_s
        return self._hours()[0] < other._hours()[1]

    def _hours(self) -> tuple[float, float]:
        first, last = (0.0, 0.0) if self.sun is None else _RANGE[self.sun]
        return first + self.offset_s / 3600, last + self.offset_s / 3600


@dataclass(frozen=True, slots=True)
class Moment:
    """A time of day on some days of the week, Monday being 0."""

    clock: Clock
    days: frozenset[int] = frozenset(range(7))

    @classmethod
    def parse(cls, text: str) -> Self:
        """Parse a moment. Raises :class:`MomentError`."""
        text, days = split_days(text)
        if not text:
            raise MomentError("the time of day is missing; write 07:30 mon-fri")
        if text.lower() == "midnight" and days != EVERY_DAY:
            raise MomentError("midnight may begin or end those days; write 00:00 or 24:00")
        return cls(Clock.parse(text), days)

    def __str__(self) -> str:
        return _with_days(str(self.clock), self.days)

    @property
    def needs_sun(self) -> bool:
        """True if latitude and longitude are required."""
        return self.clock.sun is not None

    def last(self, now: datetime, place: Place) -> datetime | None:
        """Return the latest occurrence at or before now."""
        return max((found for found in self._around(now, place, -1) if found <= now), default=None)

    def next(self, now: datetime, place: Place) -> datetime | None:
        """Return the first occurrence after now."""
        return min((found for found in self._around(now, place, 1) if found > now), default=None)

    def _around(self, now: datetime, place: Place, way: int) -> Iterator[datetime]:
        today = place.local(now).date()
        for number in range(-1, _SEARCHED_DAYS):
            day = today + timedelta(days=way * number)
            if day.weekday() in self.days:
                yield self.clock.on(day, place)


@dataclass(frozen=True, slots=True)
class Span:
    """A part of the day. Its weekdays are those on which it begins."""

    begin: Clock
    end: Clock
    days: frozenset[int] = frozenset(range(7))

    @classmethod
    def parse(cls, text: str) -> Self:
        """Parse a span. Raises :class:`MomentError`."""
        text, days = split_days(text)
        if not range_ends(text):
            raise MomentError(f"{text!r} is not a part of the day; write 22:00..06:00 or sunset..23:00")
        if _SOLAR.search(text):
            return cls(*_solar_range(text), days)
        try:
            begin_s, end_s = read_range(text)
        except ValueError as error:
            raise MomentError(str(error)) from None
        return cls(Clock(begin_s), Clock(end_s), days)

    def __str__(self) -> str:
        return _with_days(f"{self.begin}..{self.end}", self.days)

    @property
    def needs_sun(self) -> bool:
        """True if latitude and longitude are required."""
        return self.begin.sun is not None or self.end.sun is not None

    def look(self, now: datetime, place: Place) -> tuple[bool, datetime | None]:
        """Return whether the span is active now, and when that changes."""
        today = place.local(now).date()
        goes_on = timedelta(days=0 if self.begin.comes_before(self.end) else 1)
        spans = [
            (begin, end)
            for day in (today + timedelta(days=number) for number in range(-2, _SEARCHED_DAYS))
            if day.weekday() in self.days
            and (begin := self.begin.on(day, place)) < (end := self.end.on(day + goes_on, place))
        ]
        is_now = any(begin <= now < end for begin, end in spans)
        edges = (edge for begin, end in spans for edge in (begin, end) if edge > now)
        return is_now, min(edges, default=None)


def _offset(sign: str | None, text: str | None) -> float:
    if text is None:
        return 0.0
    try:
        return parse_duration(text.strip()) * (-1 if sign == "-" else 1)
    except DurationError as error:
        raise MomentError(str(error)) from None


def _solar_range(text: str) -> tuple[Clock, Clock]:
    """Parse a range in which a dash may also be the minus of an offset."""
    splits = range_ends(text)
    if len(splits) == 1:
        begin, end = splits[0]
        return Clock.parse(begin), Clock.parse(end)
    readings = []
    for begin, end in splits:
        with suppress(MomentError):
            readings.append((Clock.parse(begin), Clock.parse(end)))
    if len(readings) != 1:
        raise MomentError(f"{text!r} has no clear beginning and end; write it as in sunset - 20 min..23:00")
    return readings[0]


def _with_days(text: str, days: frozenset[int]) -> str:
    return text if days == EVERY_DAY else f"{text} {days_text(days)}"


@lru_cache(256)
def _sun(place: Place, day: date) -> tuple[datetime, datetime]:
    """Return the sunrise before a day's noon and the sunset after it, in UTC. Either can fall on another date.

    If the sun stays up, the moment of its lowest point stands in. If it stays down, both are at noon.
    """
    from astral import Observer
    from astral.sun import elevation, sunrise, sunset

    observer = Observer(place.latitude or 0.0, place.longitude or 0.0)
    middle, solar = _noon(place, day), timezone(timedelta(hours=observer.longitude / 15))

    def crossing(event: Callable[..., datetime], other_day: date) -> datetime:
        lowest = middle + (_noon(place, other_day) - middle) / 2
        for days in (0, -1, 1):
            with suppress(ValueError):  # there is none on that date
                found = event(
                    observer, middle.astimezone(solar).date() + timedelta(days=days), tzinfo=solar
                ).astimezone(UTC)
                if min(middle, lowest) <= found <= max(middle, lowest):
                    return found
        is_summer = elevation(observer, middle) + elevation(observer, lowest) > 0
        return lowest if is_summer else middle

    return crossing(sunrise, day - timedelta(days=1)), crossing(sunset, day + timedelta(days=1))


def _noon(place: Place, day: date) -> datetime:
    """Return the solar noon of a local date, in UTC. Near the date line, it has another date there."""
    from astral import Observer
    from astral.sun import noon

    observer = Observer(place.latitude or 0.0, place.longitude or 0.0)
    twelve = datetime.combine(day, time(12), ZoneInfo(place.zone))
    noons = (noon(observer, day + timedelta(days=days), tzinfo=UTC) for days in (-1, 0, 1))
    return min(noons, key=lambda one: abs(one - twelve))

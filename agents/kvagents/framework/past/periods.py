"""Periods of the house's calendar, as an address, a query or a command names them. Pure.

=========================================== ==========================================================
``2026-12-24``, ``2026-W52``                a day, and a week from Monday
``2026-12``, ``2026``                       a month, and a year
``day``, ``week``, ``month``, ``year``      the present one
``2026-12-24..2026-12-26``                  from the start of one period to the end of another
``2026-12-24T18:00..2026-12-24T22:00``      between two local times
``24h``, ``7d``                             that long, until now
=========================================== ==========================================================

A zone of None stands for the machine's.
"""

from __future__ import annotations

import re
from dataclasses import dataclass
from datetime import UTC, date, datetime, time, timedelta, tzinfo
from typing import Final

from kvagents.framework.past.track import SECOND, By, edges_of, micros
from kvnode.data.text.typed_times import before, parse_time

EXPECTED: Final = "expected a period such as 2026-12-24, 2026-W52, 2026-12, 2026, 2026-12-24..2026-12-26 or 7d"
YEARS: Final = range(1970, 2200)
_PRESENT: Final[dict[str, By]] = {"day": "day", "today": "day", "week": "week", "month": "month", "year": "year"}
_WEEK: Final = re.compile(r"(\d{4})-?w(\d\d?)")
_MONTH_OR_YEAR: Final = re.compile(r"(\d{4})(?:-(\d\d?))?")
_LONGEST: Final[dict[By, timedelta]] = {
    "hour": timedelta(days=2, hours=1),
    "day": timedelta(days=93),
    "month": timedelta(days=6 * 366),
}
"""The longest period that is divided into each unit."""


@dataclass(frozen=True, slots=True)
class Period:
    """The time from `start` up to, but not including, `end`. It may reach into the future."""

    start: datetime
    end: datetime
    zone: tzinfo | None = None

    @property
    def by(self) -> By:
        """The unit that divides it into a readable number of bars."""
        length = timedelta(seconds=self.end.timestamp() - self.start.timestamp())
        return next((by for by, longest in _LONGEST.items() if length <= longest), "year")

    def edges(self, by: By | None = None) -> list[int]:
        """Return the boundaries of its hours, days, weeks, months or years. The outer two are its own."""
        start = micros(self.start)
        end = micros(self.end)
        return [start, *edges_of(start, end, by or self.by, self.zone)[1:-1], end]


def period_of(text: str, now: datetime, zone: tzinfo | None = None) -> Period:
    """Parse a period. Raises ValueError with a one-line message."""
    first, is_range, last = text.lower().partition("..")
    try:
        start, end = _bounds(first.strip(), now, zone)
        if is_range:
            end = _bounds(last.strip(), now, zone)[1]
        period = Period(start.astimezone(UTC), end.astimezone(UTC), zone)
    except (ValueError, OverflowError):
        raise ValueError(f"{text!r} is not a period; {EXPECTED}") from None
    if period.end <= period.start:
        raise ValueError(f"the period {text!r} must end after it begins")
    if start.year not in YEARS or end.year > YEARS.stop:
        raise ValueError(f"the period {text!r} must lie in the years {YEARS[0]} to {YEARS[-1]}")
    return period


def name_of(start: int, by: By, zone: tzinfo | None = None) -> str:
    """Return the name of the hour, day, week, month or year that a time is in. An hour has its offset from UTC."""
    local = datetime.fromtimestamp(start // SECOND, UTC).astimezone(zone)
    if by == "hour":
        return local.replace(minute=0).isoformat(timespec="minutes")
    return local.strftime({"day": "%Y-%m-%d", "week": "%G-W%V", "month": "%Y-%m", "year": "%Y"}[by])


def _bounds(text: str, now: datetime, zone: tzinfo | None) -> tuple[datetime, datetime]:
    """Return the start and the end of one period. A time of day is both."""
    today = now.astimezone(zone).date()
    if text in _PRESENT:
        return _around(today, _PRESENT[text], zone)
    if text == "yesterday":
        return _around(today - timedelta(days=1), "day", zone)
    if week := _WEEK.fullmatch(text):
        return _around(date.fromisocalendar(int(week[1]), int(week[2]), 1), "week", zone)
    if month := _MONTH_OR_YEAR.fullmatch(text):
        return _around(date(int(month[1]), int(month[2] or 1), 1), "month" if month[2] else "year", zone)
    try:
        moment = parse_time(text)
    except ValueError:
        return before(now, text, zone), now
    if ":" not in text:
        return _around(moment.date(), "day", zone)
    moment = moment if moment.tzinfo else moment.replace(tzinfo=zone)
    return moment, moment


def _around(day: date, by: By, zone: tzinfo | None) -> tuple[datetime, datetime]:
    noon = micros(datetime.combine(day, time(12), zone))
    start, end = edges_of(noon, noon, by, zone)
    return datetime.fromtimestamp(start / SECOND, zone), datetime.fromtimestamp(end / SECOND, zone)

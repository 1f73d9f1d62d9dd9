"""Points in time as people type them, on a command line or into a spreadsheet.

Pure, except that a `zone` of None stands for the machine's time zone.
"""

from __future__ import annotations

import re
from datetime import UTC, datetime, time, timedelta, tzinfo
from typing import Final

from .times import DurationError, parse_duration
from .zone_names import ABBREVIATIONS

_DATE: Final = re.compile(r"(\d{1,4})([-./])(\d{1,2})\2(\d{1,4})(?:[T,\s]+(\d{1,2})(:[\d:.,]+)\s*([AP]M)?\s*(.*))?")
_MONTHS: Final = ("JAN", "FEB", "MAR", "APR", "MAY", "JUN", "JUL", "AUG", "SEP", "OCT", "NOV", "DEC")
_MONTH_NAME: Final = re.compile(rf"(?:(\d\d?)[-. ]+)?({'|'.join(_MONTHS)})[A-Z]*[-. ]+(?:(\d\d?),? )?(\d{{4}})")
_ZONES: Final = {"UTC": "Z", "GMT": "Z", "UHR": ""} | {name: f"{one.hours:+03}" for name, one in ABBREVIATIONS.items()}
_MONTH: Final = re.compile(r"(\d{4})-(\d{1,2})")
_LONG: Final = re.compile(r"(\d+) ?(day|week|month|year|y)s?")
_DAYS: Final = {"day": 1, "week": 7}
_DAYS_FROM_TODAY: Final = {"yesterday": -1, "today": 0, "tomorrow": 1}
_DAY_AND_CLOCK: Final = re.compile(rf"({'|'.join(_DAYS_FROM_TODAY)})?[ t]?(?:(\d\d?):(\d\d)(?::(\d\d))?)?")


def typed_time(text: str, now: datetime, zone: tzinfo | None = None, *, looks_ahead: bool = False) -> datetime:
    """Parse a point in time, and return it in `zone`. Raises ValueError, for which the caller words a message.

    The forms are ``now``, ``12:30``, ``yesterday``, ``tomorrow 9:30``, ``2026-01``, ``in 10min``, ``2h ago``, ``2h``,
    and those of :func:`parse_time`. If the caller `looks_ahead`, ``12:30`` is the next such time instead of today's,
    and neither an age nor a month is accepted.
    """
    try:
        found = _time(" ".join(text.lower().split()), now, zone, looks_ahead)
        if found.tzinfo is None:
            found = found.replace(tzinfo=zone)
        return found.astimezone(zone)
    except OverflowError:
        raise ValueError("the time is out of range") from None


def _time(given: str, now: datetime, zone: tzinfo | None, looks_ahead: bool) -> datetime:
    """Return local times without a zone, so that each date gets its own UTC offset."""
    local = now.astimezone(zone).replace(tzinfo=None)
    if given == "now":
        return now
    if given.startswith("in "):
        return now.astimezone(UTC) + timedelta(seconds=parse_duration(given.removeprefix("in ")))
    if (parts := _DAY_AND_CLOCK.fullmatch(given)) and any(parts.groups()):
        day, hour, minute, second = parts.groups()
        found = datetime.combine(local.date(), time(int(hour or 0), int(minute or 0), int(second or 0)))
        if day:
            return found + timedelta(days=_DAYS_FROM_TODAY[day])
        has_passed = found + timedelta(minutes=1) <= local
        return found + timedelta(days=1) if looks_ahead and has_passed else found
    if looks_ahead:
        return parse_time(given)
    if _MONTH.fullmatch(given):
        return parse_time(f"{given}-1")
    try:
        return parse_time(given)
    except ValueError:
        return before(now, given.removesuffix("ago").removeprefix("-"), zone)


def parse_time(text: str, is_day_first: bool | None = None) -> datetime:
    """Parse ISO 8601, 2026/1/31, 31.1.2026 or 31 Jan 2026, with an optional time.

    The ambiguous 01/02/2026 raises ValueError unless `is_day_first` is given.
    """
    text = text.upper()
    if (named := _MONTH_NAME.search(text[:40])) and (named[1] or named[3]):
        text = f"{named[4]}-{_MONTHS.index(named[2]) + 1}-{named[1] or named[3]}{text[named.end() :]}"
    found = _DATE.fullmatch(text)
    if not found:
        return datetime.fromisoformat(text)
    year, mark, month, day, hour, rest, half, zone = found.groups("")
    if len(year) <= 2 and len(day) in (2, 4) and (mark == "." or is_day_first is not None):
        year, day = day.rjust(3, "0").rjust(4, "2"), year
        if mark != "." and not is_day_first:
            day, month = month, day
    hours = int(hour or 0)
    if half:
        hours = hours % 12 + (12 if half == "PM" else 0)
    zone = _ZONES.get(zone.strip("()"), re.sub(r"^(UTC|GMT)| [A-Z]+$", "", zone))
    days, hours = (1, 0) if hours == 24 else (0, hours)
    return datetime.fromisoformat(f"{year}-{month:0>2}-{day:0>2}T{hours:02}{rest}{zone}") + timedelta(days=days)


def before(time: datetime, length: str, zone: tzinfo | None = None) -> datetime:
    """Subtract a duration such as ``2h`` or ``1 year``. Months and years follow the calendar. Raises ValueError."""
    found = _LONG.fullmatch(length.strip().lower())
    if found is None:
        try:
            return time - timedelta(seconds=parse_duration(length))
        except DurationError as error:
            raise ValueError(f"{error}, or 1 month, or 1 year") from None
    local = time.astimezone(zone).replace(tzinfo=None)
    return _by_calendar(local, int(found[1]), found[2]).replace(tzinfo=zone).astimezone(zone)


def _by_calendar(time: datetime, count: int, unit: str) -> datetime:
    if unit in _DAYS:
        return time - timedelta(days=count * _DAYS[unit])
    months = time.year * 12 + time.month - 1 - count * (12 if unit != "month" else 1)
    for day in range(time.day, 27, -1):  # the 31st, or the last day of a shorter month
        try:
            return time.replace(year=months // 12, month=months % 12 + 1, day=day)
        except ValueError:
            if months < 12:
                raise
    return time.replace(year=months // 12, month=months % 12 + 1)

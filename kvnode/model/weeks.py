"""Weeks: times and values for each day. Pure.

A week is stored as text, ``mon-fri 06:00 21, 22:00 17; sat-sun 08:00 21``. People may also give it as a map,
``{mon-fri: {"06:00": 21, "22:00": 17}, sat-sun: {"08:00": 21}}``. One more group may replace the slots for some time:
``away 2027-01-02T08:00..2027-01-09T16:00 15``. All times are local.
"""

from __future__ import annotations

from collections.abc import Iterable
from datetime import UTC, datetime, time, timedelta
from typing import Any, Final, NamedTuple

from .times_of_day import DAY_NAMES

WEEK: Final = "week"


class Slot(NamedTuple):
    """A value that comes into force on a day of the week, Monday being 0."""

    day: int
    time: time
    value: Any


class Away(NamedTuple):
    """A value that replaces the slots between two local times."""

    begin: datetime
    end: datetime
    value: Any

    def __str__(self) -> str:
        return f"away {self.begin:%Y-%m-%dT%H:%M}..{self.end:%Y-%m-%dT%H:%M} {value_text(self.value)}"


class Week(NamedTuple):
    """A week's stored form, and its slots in order."""

    text: str
    slots: tuple[Slot, ...]
    away: Away | None = None


class InForce(NamedTuple):
    """The present value of a week, with the beginning and the end of its slot."""

    value: Any
    since: datetime
    until: datetime


def in_force(week: Week, now: datetime, zone: str) -> InForce:
    """Return the slot that has begun last, which may have been on an earlier day."""
    from zoneinfo import ZoneInfo  # every command for a device imports this module, and few need zones

    local = ZoneInfo(zone)
    today = now.astimezone(local).date()
    begins = [
        (datetime.combine(day, slot.time, local).astimezone(UTC), slot.value)
        for day in (today + timedelta(days=number) for number in range(-7, 8))
        for slot in week.slots
        if slot.day == day.weekday()
    ]
    # A time that the clocks skip comes an hour late. By then, a later slot may have replaced it.
    since, value = next(begin for begin in reversed(begins) if begin[0] <= now)
    until = min(begin for begin, _ in begins if begin > now)
    if week.away is None:
        return InForce(value, since, until)
    left = week.away.begin.replace(tzinfo=local).astimezone(UTC)
    back = week.away.end.replace(tzinfo=local).astimezone(UTC)
    if now < left:
        return InForce(value, since, min(until, left))
    if now < back:
        return InForce(week.away.value, left, back)
    return InForce(value, max(since, back), until)


def days_text(days: Iterable[int]) -> str:
    """Write some days of the week, Monday being 0, as in ``mon-wed,sat``."""
    runs: list[list[int]] = []
    for day in sorted(set(days)):
        if runs and runs[-1][-1] == day - 1:
            runs[-1].append(day)
        else:
            runs.append([day])
    return ",".join("-".join(DAY_NAMES[day][:3] for day in dict.fromkeys((run[0], run[-1]))) for run in runs)


def week_text(slots: Iterable[Slot], away: Away | None = None) -> str:
    """Write a week, with one group for the days that are alike."""
    by_day: dict[int, list[str]] = {}
    for slot in sorted(slots, key=lambda slot: (slot.day, slot.time)):
        by_day.setdefault(slot.day, []).append(f"{slot.time:%H:%M} {value_text(slot.value)}")
    alike: dict[str, list[int]] = {}
    for day, words in by_day.items():
        alike.setdefault(", ".join(words), []).append(day)
    groups = [f"{days_text(days)} {words}" for words, days in alike.items()]
    return "; ".join(groups if away is None else [*groups, str(away)])


def read_away(begin: str, end: str, value: Any) -> Away:
    """Parse the times of an absence. Raises ValueError."""
    away = Away(_local_time(begin), _local_time(end), value)
    if away.end <= away.begin:
        raise ValueError("away must end after it begins")
    return away


def _local_time(text: str) -> datetime:
    complaint = f"{text} is not a local time such as 2027-01-09T16:00"
    try:
        parsed = datetime.fromisoformat(text)
    except ValueError:
        raise ValueError(complaint) from None
    if parsed.tzinfo is not None or not 1970 < parsed.year < 9000:
        raise ValueError(complaint)
    return parsed.replace(second=0, microsecond=0)


def value_text(value: Any) -> str:
    """Write the value of a slot."""
    if isinstance(value, bool):
        return "on" if value else "off"
    return str(value)

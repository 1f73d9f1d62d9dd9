"""Builds an event from what a person types. Pure; raises ValueError with one line."""

from __future__ import annotations

from collections.abc import Sequence
from datetime import UTC, date, datetime, timedelta

import icalendar

from kvagents.cal.events import DAY
from kvagents.framework import shown
from kvnode.data.text.typed_times import typed_time


def parse_start(text: str, now: datetime) -> date:
    """Parse a date, or a time in the zone of `now`. A bare time of day means its next occurrence."""
    try:
        found = typed_time(text, now, now.tzinfo, looks_ahead=True)
    except ValueError:
        forms = "2027-01-12, '2027-01-12 09:30', 'tomorrow 09:30', 09:30, 'in 10min' or now"
        raise ValueError(f"{shown(text)} is not a time; use {forms}") from None
    is_relative = text.lower().split()[0] in ("now", "in")
    if is_relative:
        return found.replace(microsecond=0)
    return found if ":" in text else found.date()


def compose(
    uid: str,
    summary: str,
    start: date,
    now: datetime,
    *,
    length_s: float | None = None,
    alarms_s: Sequence[float] = (),
    repeat: str | None = None,
) -> str:
    """Return the iCalendar text of an event. `repeat` is a frequency such as ``daily``, or an RRULE."""
    if isinstance(start, datetime):
        ends = start.astimezone(UTC) + timedelta(seconds=3600 if length_s is None else length_s)
        # iCalendar's local times cannot name the second pass of the hour that autumn repeats.
        start, end = (one.astimezone(UTC) if one.fold else one for one in (start, ends.astimezone(start.tzinfo)))
        times: dict[str, date] = {"dtstart": start, "dtend": end}
    elif (length := timedelta(seconds=length_s or 0) or DAY) % DAY:
        raise ValueError("an all-day event lasts whole days; add a time to the date, or use --for 2d")
    else:
        times = {"dtstart": start, "dtend": start + length}
    calendar, event = icalendar.Calendar(), icalendar.Event()
    for name, value in {"uid": uid, "dtstamp": now, "summary": summary, **times}.items():
        event.add(name, value)
    if repeat:
        rule = repeat.upper().removeprefix("RRULE:")
        if rule not in ("HOURLY", "DAILY", "WEEKLY", "MONTHLY", "YEARLY") and "FREQ=" not in rule:
            raise ValueError("--repeat takes hourly, daily, weekly, monthly, yearly, or a rule like FREQ=DAILY;COUNT=5")
        event.add("rrule", icalendar.vRecur.from_ical(rule if "=" in rule else f"FREQ={rule}"))
    for lead_s in alarms_s:
        alarm = icalendar.Alarm()
        alarm.add("action", "DISPLAY")
        alarm.add("description", summary)
        alarm.add("trigger", timedelta(seconds=-round(lead_s)))
        event.add_component(alarm)
    calendar.add_component(event)
    last_year = times["dtend"].year + (30 if repeat else 1)
    calendar.add_missing_timezones(date(start.year - 1, 1, 1), date(last_year, 1, 1))
    return bytes(calendar.to_ical()).decode()

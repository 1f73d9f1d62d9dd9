"""Expands an iCalendar event into its occurrences and alarms. Pure."""

from __future__ import annotations

import warnings
from collections.abc import Iterator, Mapping
from dataclasses import dataclass, field
from datetime import UTC, date, datetime, time, timedelta, tzinfo
from typing import Any, Final

import icalendar
import recurring_ical_events

from kvagents.cal.config import Calendar
from kvagents.cal.ics import EXACT, MAX_SOURCE, TIMES, digest, prepared, summary_of
from kvagents.cal.recurrence import check_rule
from kvagents.framework import shown
from kvagents.framework.toolbox.steps import Alarm

DAY: Final = timedelta(days=1)
MAX_LEAD: Final = 366 * DAY
MAX_TRIGGERS: Final = 100
"""The most alarms of one occurrence, including repetitions."""
MAX_OCCURRENCES: Final = 10_000
"""The most events and alarms that one calendar puts into the tree."""
MAX_TEXT: Final = 500


@dataclass(frozen=True, slots=True)
class Event:
    """One occurrence. Times are in UTC, and `end` is exclusive."""

    summary: str
    start: datetime
    end: datetime
    all_day: bool
    location: str
    uid: str

    def state(self, now: datetime) -> str:
        """``planned``, ``running`` or ``over``."""
        if now < self.start:
            return "planned"
        return "running" if now < self.end else "over"

    def value(self, now: datetime) -> dict[str, Any]:
        """Its entry in the tree."""
        return {**{key: getattr(self, key) for key in self.__dataclass_fields__}, "state": self.state(now)}


@dataclass(frozen=True, slots=True)
class Expansion:
    """The events and alarms of one source by key, or the reason why it has none."""

    events: dict[str, Event] = field(default_factory=dict)
    alarms: dict[str, Alarm] = field(default_factory=dict)
    problem: str | None = None


def effective(source: Mapping[str, Any], local: Mapping[str, Any]) -> dict[str, Any]:
    """The sources with local changes applied. An empty text is a deletion that waits for the server."""
    return {uid: text for uid, text in {**source, **local}.items() if text != ""}


def expand(uid: str, source: Any, calendar: Calendar, start: datetime, end: datetime) -> Expansion:
    """The events that touch a period, and the alarms that are due in it."""
    if not isinstance(source, str):
        return Expansion(problem=f"{shown(uid)}: expected iCalendar text")
    try:
        with warnings.catch_warnings(action="ignore"):  # about guessing at names of time zones
            return _expand(uid, _parse(source, calendar.zone, end), calendar, start, end)
    except (ValueError, TypeError, LookupError, AttributeError, ArithmeticError, RecursionError, OSError) as error:
        return Expansion(problem=f"{shown(summary_of(source) or uid)}: {' '.join(str(error).split())[:MAX_TEXT]}")


def _all(component: Any, name: str) -> list[Any]:
    found = component.get(name, [])
    return found if isinstance(found, list) else [found]


def _parse(source: str, zone: tzinfo, end: datetime) -> Any:
    if len(source) > MAX_SOURCE:
        raise ValueError(f"it is longer than {MAX_SOURCE} characters")
    parsed: Any = icalendar.Calendar.from_ical(prepared(source).encode())  # a str could be taken for a file name
    for part in (part for definition in parsed.walk("VTIMEZONE") for part in definition.subcomponents):
        if any(rule.get("FREQ") != ["YEARLY"] or rule.get("INTERVAL", [1])[0] < 1 for rule in _all(part, "RRULE")):
            raise ValueError("the rules of its time zone are not yearly")
    for event in parsed.walk("VEVENT"):
        if "DTSTART" not in event and "RECURRENCE-ID" in event:
            event["DTSTART"] = event["RECURRENCE-ID"]
        if "DTSTART" not in event and _is_cancelled(event):
            return icalendar.Calendar()  # the whole series is cancelled
        _check_event(event, zone, end)
    return parsed


def _check_event(event: Any, zone: tzinfo, end: datetime) -> None:
    for name, message in event.errors:
        if name in (*TIMES, "RRULE", "DURATION"):
            raise ValueError(f"invalid {name}: {message}")
    if "DTSTART" not in event:
        raise ValueError("it has no DTSTART")
    zoned = [given for name in TIMES for given in _all(event, name) if "TZID" in given.params]
    for given in zoned:
        times = [one.dt for one in getattr(given, "dts", [given])]  # EXDATE and RDATE hold lists
        if any(isinstance(one, datetime) and not one.tzinfo for one in times):
            raise ValueError(f"unknown time zone {shown(given.params['TZID'])}")
    for rule in filter(None, _all(event, "RRULE")):
        check_rule(rule, localized(event["DTSTART"].dt, zone), end)


def localized(when: date, zone: tzinfo) -> datetime:
    """Return an aware time. Dates and floating times are taken to be in `zone`."""
    if not isinstance(when, datetime):
        return datetime.combine(when, time(), zone)
    return when if when.tzinfo else when.replace(tzinfo=zone)


def _shifted(when: datetime, by: timedelta) -> datetime:
    """Add a duration as RFC 5545 does: days follow the local clock, while hours and minutes are exact."""
    days = int(by / DAY) * DAY
    return (when + days).astimezone(UTC) + (by - days)


@dataclass(frozen=True, slots=True)
class _Trigger:
    at: timedelta | datetime
    from_end: bool = False
    acknowledged: datetime | None = None


def _is_cancelled(event: Any) -> bool:
    return str(event.get("STATUS", "")).upper() == "CANCELLED"


def _triggers(event: Any, calendar: Calendar) -> Iterator[_Trigger]:
    alarms = [one for one in event.walk("VALARM") if "TRIGGER" in one and str(one.get("ACTION")).upper() != "NONE"]
    if sum(max(alarm.REPEAT, 0) + 1 for alarm in alarms) > MAX_TRIGGERS:
        raise ValueError(f"it has more than {MAX_TRIGGERS} alarms")
    if not alarms and calendar.alarm_s is not None:
        yield _Trigger(timedelta(seconds=-calendar.alarm_s), acknowledged=event.X_MOZ_LASTACK)
    for alarm in alarms:
        acknowledged = max(filter(None, (alarm.ACKNOWLEDGED, event.X_MOZ_LASTACK)), default=None)
        for count in range(max(alarm.REPEAT, 0) + 1):
            at = alarm.TRIGGER + count * (alarm.DURATION or timedelta())
            yield _Trigger(at, alarm.TRIGGER_RELATED.upper() == "END", acknowledged)


def _text(event: Any, name: str) -> str:
    return " ".join(map(str, _all(event, name)))[:MAX_TEXT]


def _period(event: Any, zone: tzinfo) -> tuple[datetime, datetime]:
    """The start and end of an occurrence. The library has added all of DURATION by the local clock."""
    first, last = localized(event["DTSTART"].dt, zone), localized(event["DTEND"].dt, zone)
    if EXACT in event and isinstance(event["DTSTART"].dt, datetime) and last > first:
        exact = timedelta(seconds=int(event[EXACT]))
        last = ((last - exact).astimezone(UTC) + exact).astimezone(first.tzinfo)
    return first, last


def _expand(uid: str, parsed: Any, calendar: Calendar, start: datetime, end: datetime) -> Expansion:
    found = Expansion()
    zone = calendar.zone

    def key(event: Any, when: datetime, detail: object = "") -> str:
        # Some feeds make up new UIDs for each request, which must not ring an alarm again.
        name = _text(event, "SUMMARY") + _text(event, "LOCATION") if calendar.is_feed else uid
        return f"{when:%Y%m%d}-{digest(f'{name} {when} {detail}')[:8]}"

    def add_alarm(event: Any, trigger: _Trigger, due: datetime) -> None:
        if start <= due < end:
            is_done = trigger.acknowledged is not None and trigger.acknowledged >= due
            found.alarms[key(event, due)] = Alarm(_text(event, "SUMMARY"), due, is_done)
        if len(found.alarms) > MAX_OCCURRENCES:
            raise ValueError(f"it has more than {MAX_OCCURRENCES} alarms in the period")

    # An alarm in the period may belong to an occurrence outside it, so the offsets of alarms widen the search.
    offsets = [timedelta()]
    for event in (event for event in parsed.walk("VEVENT") if not _is_cancelled(event)):
        for trigger in _triggers(event, calendar):
            if isinstance(trigger.at, timedelta):
                offsets.append(trigger.at)
            else:
                add_alarm(event, trigger, localized(trigger.at, zone).astimezone(UTC))
    if max(map(abs, offsets)) > MAX_LEAD:
        raise ValueError("an alarm is more than a year away from the event")
    for event in recurring_ical_events.of(parsed).between(start - max(offsets) - DAY, end - min(offsets) + DAY):
        if _is_cancelled(event):
            continue
        first, last = _period(event, zone)
        all_day = not isinstance(event["DTSTART"].dt, datetime)
        begins, ends = first.astimezone(UTC), last.astimezone(UTC)
        if ends <= begins:  # a date that ends on itself, or a start in the hour that spring skips
            ends = _shifted(first, DAY if all_day else last - first)
        if begins < end and (ends > start or begins >= start):
            summary, location = _text(event, "SUMMARY"), _text(event, "LOCATION")
            found.events[key(event, begins, ends)] = Event(summary, begins, ends, all_day, location, uid)
        for trigger in _triggers(event, calendar):
            if isinstance(trigger.at, timedelta):
                add_alarm(event, trigger, _shifted(last if trigger.from_end else first, trigger.at))
    return found

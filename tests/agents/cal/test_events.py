"""Reading and expanding iCalendar text. Berlin's clocks change on 29 March and 25 October 2026."""

from dataclasses import replace
from datetime import UTC, datetime
from zoneinfo import ZoneInfo

import pytest
from hypothesis import given, settings
from hypothesis import strategies as st

from kvagents.cal import ics
from kvagents.cal.compose import compose, parse_start
from kvagents.cal.config import Calendar
from kvagents.cal.events import DAY, expand
from kvagents.framework.errors import Failed
from kvnode.core.path import Path
from tests.agents.cal.samples import alarm, calendar, event, source

BERLIN = Calendar(Path(("cal",)), ZoneInfo("Europe/Berlin"))
SPRING = datetime(2026, 3, 28, tzinfo=UTC)
AT = "DTSTART;TZID=Europe/Berlin:"
DAILY = f"{AT}20260301T080000 RRULE:FREQ=DAILY"


def expanded(text, settings=BERLIN):
    ((uid, one),) = ics.split(text).items()
    return expand(uid, one, settings, SPRING, SPRING + 3 * DAY)


def due(text, settings=BERLIN):
    found = expanded(text, settings)
    assert found.problem is None
    return ", ".join(sorted(f"{one.due:%d %H:%M}" for one in found.alarms.values() if not one.acknowledged))


@pytest.mark.parametrize(
    ("lines", "trigger", "utc"),
    [
        (DAILY, "TRIGGER:PT0S", "28 07:00, 29 06:00, 30 06:00"),
        (f"{DAILY} EXDATE;TZID=Europe/Berlin:20260329T080000", "TRIGGER:PT0S", "28 07:00, 30 06:00"),
        (f"{DAILY};BYDAY=SU;INTERVAL=7", "TRIGGER:PT0S", "29 06:00"),
        (f"{DAILY} STATUS:CANCELLED", "TRIGGER:PT0S", ""),
        (DAILY, "TRIGGER:PT0S ACKNOWLEDGED:20260329T060000Z", "30 06:00"),
        (f"{DAILY} X-MOZ-LASTACK:20260329T060000Z", "TRIGGER:PT0S", "30 06:00"),
        (DAILY, "TRIGGER;VALUE=DATE-TIME:20260328T100000Z", "28 10:00"),
        (f"{AT}20260329T080000", "TRIGGER:-PT8H", "28 22:00"),
        (f"{AT}20260329T080000", "TRIGGER:-P1D", "28 07:00"),
        (f"{AT}20260428T080000", "TRIGGER:-P30D", "29 06:00"),
        (f"{AT}20260328T080000 DURATION:PT2H", "TRIGGER;RELATED=END:-PT5M", "28 08:55"),
        (f"{AT}20260328T080000", "TRIGGER:PT0S REPEAT:2 DURATION:PT5M", "28 07:00, 28 07:05, 28 07:10"),
        ("DTSTART;VALUE=DATE:20260331", "TRIGGER:-P1D", "29 22:00"),
        ("DTSTART;VALUE=DATE:16040330 RRULE:FREQ=YEARLY", "TRIGGER:PT9H", "30 07:00"),
        ("DTSTART:20260328T080000", "TRIGGER:PT0S", "28 07:00"),
    ],
)
def test_alarm_times(lines, trigger, utc):
    assert due(source(lines + alarm(trigger))) == utc


def test_moved_and_cancelled_instances():
    moved = event(f"RECURRENCE-ID:20260328T070000Z {AT}20260328T120000" + alarm())
    cancelled = event(f"RECURRENCE-ID:20260329T060000Z {AT}20260329T080000 STATUS:CANCELLED" + alarm())
    assert due(calendar(event(DAILY + alarm()), moved, cancelled)) == "28 11:00, 30 06:00"


def test_the_default_alarm_replaces_only_a_missing_or_silent_one():
    eve, day = replace(BERLIN, alarm_s=6 * 3600), "DTSTART;VALUE=DATE:20260329"
    assert due(source(day + alarm().replace("DISPLAY", "NONE")), eve) == "28 17:00"
    assert due(source(day + alarm()), eve) == "28 23:00"


def test_windows_and_custom_time_zones():
    text = source(f"{AT}20260330T080000" + alarm())
    assert due(text.replace("Europe/Berlin", '"W. Europe Standard Time"')) == "30 06:00"
    zone = "BEGIN:VTIMEZONE TZID:Own BEGIN:STANDARD DTSTART:19700101T000000 TZOFFSETFROM:+0500 TZOFFSETTO:+0500"
    parts = [*zone.split(), "END:STANDARD", "END:VTIMEZONE", event("DTSTART;TZID=Own:20260330T080000" + alarm())]
    assert due(calendar(*parts)) == "30 03:00"


@pytest.mark.parametrize(
    ("lines", "problem"),
    [
        ("", "no DTSTART"),
        ("DTSTART:soon", "invalid DTSTART"),
        ("DTSTART;TZID=Atlantis:20260328T080000", "unknown time zone 'Atlantis'"),
        (DAILY.replace("DAILY", "MINUTELY"), "finer than hourly"),
        (f"{DAILY};BYMINUTE=1,2", "finer than hourly"),
        (f"{DAILY};INTERVAL=0", "INTERVAL"),
        (f"{DAILY};BYMONTH=2;BYMONTHDAY=30", "matches no date"),
        ("DTSTART:19700101T000000Z RRULE:FREQ=HOURLY", "later start"),
        (DAILY + alarm("TRIGGER:PT0S REPEAT:9999 DURATION:PT1S"), "more than 100 alarms"),
        (DAILY + alarm("TRIGGER:-P9999D"), "more than a year"),
    ],
)
def test_a_bad_event_is_named_with_the_reason(lines, problem):
    found = expanded(source(lines)).problem
    assert found.startswith("'Pills': ")
    assert problem in found


def test_a_source_is_never_taken_for_a_file_name(tmp_path):
    (tmp_path / "a.ics").write_text(source(DAILY))
    assert expand("a", str(tmp_path / "a.ics"), BERLIN, SPRING, SPRING + DAY).problem


@pytest.mark.parametrize("encoding", ["utf-8-sig", "utf-16", "cp1252"])
@pytest.mark.parametrize("newline", ["\r\n", "\r", " \n\n"])
def test_files_read_the_same_however_they_were_saved(encoding, newline):
    text = source(DAILY, "Müll")
    assert ics.split(ics.decode(text.replace("\n", newline).encode(encoding))) == ics.split(text)


def test_events_without_a_unique_uid_are_all_kept():
    text = calendar(*(event(f"DTSTART:2026030{day}") for day in (1, 2, 3)))
    assert len(ics.split(text)) == len(ics.split(text.replace("UID:Pills\n", ""))) == 3


@pytest.mark.parametrize("text", ["", "<html>", source(DAILY)[:-20]])
def test_a_truncated_or_foreign_file_is_refused(text):
    with pytest.raises(Failed, match="VCALENDAR is missing"):
        ics.split(text)


def test_an_acknowledgement_never_moves_backwards():
    later = ics.acknowledge(source(DAILY + alarm()), SPRING + 2 * DAY)
    assert due(later) == "30 06:00"
    assert ics.acknowledge(later, SPRING) == later


@settings(max_examples=25)
@given(st.lists(st.sampled_from(["ü" * 30, ";", ",", " ", "\n", "END:VEVENT", "🎄", "%2C", '"'])).map("".join))
def test_a_summary_survives_the_wire(text):
    summary = f"<{text[:400]}>"
    wire = ics.encode(compose("a", summary, SPRING, SPRING))
    assert all(len(line.decode().encode()) <= 75 for line in wire.splitlines())
    assert [one.summary for one in expanded(ics.decode(wire)).events.values()] == [summary]


@pytest.mark.parametrize(
    ("text", "start"),
    [
        ("Tomorrow 9:30", "2026-03-29 09:30:00+02:00"),
        ("0:30", "2026-03-29 00:30:00+01:00"),
        ("in 10min", "2026-03-28 01:10:00+01:00"),
        ("2027-01-12T09:30Z", "2027-01-12 10:30:00+01:00"),
        ("today", "2026-03-28"),
    ],
)
def test_typed_times(text, start):
    assert str(parse_start(text, SPRING.astimezone(BERLIN.zone))) == start


def periods(text):
    found = expanded(text)
    assert found.problem is None
    return sorted(f"{one.start:%d %H}-{one.end:%d %H}{'*' * one.all_day}" for one in found.events.values())


def zone(offset):
    rule = f"DTSTART:19700101T000000 TZOFFSETFROM:{offset} TZOFFSETTO:{offset}"
    return f"BEGIN:VTIMEZONE TZID:Custom BEGIN:STANDARD {rule} END:STANDARD END:VTIMEZONE".replace(" ", "\n")


def test_each_calendar_has_its_own_time_zones():
    start = "DTSTART;TZID=Custom:20260328T120000"
    east, west = calendar(zone("+0300"), event(start, "East")), calendar(zone("-0500"), event(start, "West"))
    assert [periods(text) for text in (east, west)] == [["28 09-28 09"], ["28 17-28 17"]]
    assert ics.split(east + west) == ics.split(east) | ics.split(west)
    assert "unknown time zone" in expanded(source(start)).problem


CANCELLED = "RECURRENCE-ID;TZID=Europe/Berlin:20260329T080000 STATUS:CANCELLED"


@pytest.mark.parametrize(
    ("text", "expected"),
    [
        (calendar("X-WR-TIMEZONE:", event("DTSTART:20260328T080000")), ["28 07-28 07"]),
        (calendar(event(DAILY), event(CANCELLED)), ["28 07-28 07", "30 06-30 06"]),
        (ics.updated(source(DAILY), source(CANCELLED)), ["28 07-28 07", "30 06-30 06"]),
        (source("STATUS:CANCELLED"), []),
        (source("DTSTART;TZID=America/New_York:20260329"), ["28 23-29 22*"]),
        (source("DTSTART;VALUE=DATE;TZID=Nowhere:20260329"), ["28 23-29 22*"]),
        (source(f"{AT}20260328T220000 DURATION:PT8H"), ["28 21-29 05"]),
        (source(f"{AT}20260328T220000 DURATION:PT24H"), ["28 21-29 21"]),
        (source(f"{AT}20260328T220000 DURATION:P1D"), ["28 21-29 20"]),
        (source(f"{AT}20260321T220000 DURATION:PT8H RRULE:FREQ=WEEKLY"), ["28 21-29 05"]),
        (source(f"{AT}20260329T013000 DURATION:PT1H"), ["29 00-29 01"]),
    ],
)
def test_events_as_other_programs_write_them(text, expected):
    assert periods(text) == expected

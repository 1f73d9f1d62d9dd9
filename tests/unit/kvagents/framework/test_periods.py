"""Periods of the house's calendar."""

from datetime import UTC, datetime
from zoneinfo import ZoneInfo

import pytest

from kvagents.framework.past import period_of
from kvagents.framework.past.periods import name_of

BERLIN = ZoneInfo("Europe/Berlin")
NOW = datetime(2026, 12, 31, 23, 30, tzinfo=UTC)


@pytest.mark.parametrize(
    ("text", "start", "end", "by", "count"),
    [
        ("2026-03-29", "2026-03-28T23:00", "2026-03-29T22:00", "hour", 23),
        ("25.10.2026", "2026-10-24T22:00", "2026-10-25T23:00", "hour", 25),
        ("day", "2026-12-31T23:00", "2027-01-01T23:00", "hour", 24),
        ("Yesterday", "2026-12-30T23:00", "2026-12-31T23:00", "hour", 24),
        ("2026-W53", "2026-12-27T23:00", "2027-01-03T23:00", "day", 7),
        ("2024-2", "2024-01-31T23:00", "2024-02-29T23:00", "day", 29),
        ("2024", "2023-12-31T23:00", "2024-12-31T23:00", "month", 12),
        ("year", "2026-12-31T23:00", "2027-12-31T23:00", "month", 12),
        ("2016..2026", "2015-12-31T23:00", "2026-12-31T23:00", "year", 11),
        ("2026-07-01 .. 2026-07-03", "2026-06-30T22:00", "2026-07-03T22:00", "day", 3),
        ("2026-07-01T10:30..2026-07-01T12:15", "2026-07-01T08:30", "2026-07-01T10:15", "hour", 3),
        ("24h", "2026-12-30T23:30", "2026-12-31T23:30", "hour", 25),
    ],
)
def test_a_period_follows_the_local_calendar(text, start, end, by, count):
    period = period_of(text, NOW, BERLIN)
    assert (period.start, period.end) == (datetime.fromisoformat(f"{start}Z"), datetime.fromisoformat(f"{end}Z"))
    assert (period.by, len(period.edges()) - 1) == (by, count)


@pytest.mark.parametrize(
    "text", ["", "soon", "2026-13", "2025-W53", "2026-02-30", "2026..2025", "0001", "9999", "2026..", "99999999d"]
)
def test_anything_else_is_refused_by_name(text):
    with pytest.raises(ValueError, match=f"'{text}'"):
        period_of(text, NOW, BERLIN)


def test_the_hour_that_comes_twice_has_two_names():
    names = [name_of(edge, "hour", BERLIN) for edge in period_of("2026-10-25", NOW, BERLIN).edges()[2:4]]
    assert names == ["2026-10-25T02:00+02:00", "2026-10-25T02:00+01:00"]


@pytest.mark.parametrize("by", ["day", "week", "month", "year"])
@pytest.mark.parametrize("zone", ["Europe/Berlin", "America/Santiago", "Asia/Kolkata"])
def test_each_name_leads_back_to_its_period(by, zone):
    edges = period_of("2024..2026", NOW, ZoneInfo(zone)).edges(by)[1:-1]
    for edge in edges:
        assert period_of(name_of(edge, by, ZoneInfo(zone)), NOW, ZoneInfo(zone)).edges()[0] == edge

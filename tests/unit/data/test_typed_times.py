"""Points in time as people type them."""

from __future__ import annotations

from datetime import datetime
from zoneinfo import ZoneInfo

import pytest

from kvnode.data.text.typed_times import typed_time

BERLIN = ZoneInfo("Europe/Berlin")
NOW = datetime(2027, 3, 27, 12, 0, 30, tzinfo=BERLIN)  # the clocks go forward in the coming night


@pytest.mark.parametrize(
    ("text", "expected"),
    [
        ("9:30", "2027-03-27 09:30:00+01:00"),
        (" Tomorrow  9:30", "2027-03-28 09:30:00+02:00"),
        ("yesterday", "2027-03-26 00:00:00+01:00"),
        ("in 24 hours", "2027-03-28 13:00:30+02:00"),
        ("2h ago", "2027-03-27 10:00:30+01:00"),
        ("6 months", "2026-09-27 12:00:30+02:00"),
        ("2026-7", "2026-07-01 00:00:00+02:00"),
        ("31.1.2026 7:05 pm", "2026-01-31 19:05:00+01:00"),
        ("2026-01-31t12:00z", "2026-01-31 13:00:00+01:00"),
    ],
)
def test_forms(text: str, expected: str):
    assert str(typed_time(text, NOW, BERLIN)) == expected


@pytest.mark.parametrize(("text", "day"), [("11:59", 28), ("12:00", 27), ("12:01", 27), ("today 11:59", 27)])
def test_a_time_of_day_may_mean_its_next_occurrence(text: str, day: int):
    assert typed_time(text, NOW, BERLIN, looks_ahead=True).day == day


@pytest.mark.parametrize("text", ["", "t", "25:00", "01/02/2027", "in", "in 999999w", "2h", "2027-04"])
def test_what_is_refused_ahead(text: str):
    with pytest.raises(ValueError, match=r"must be|Invalid|not a duration|out of range"):
        typed_time(text, NOW, BERLIN, looks_ahead=True)

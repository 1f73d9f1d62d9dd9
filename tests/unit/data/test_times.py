"""Lengths of time as people write them. Points in time: tests/unit/cli/test_render.py."""

from __future__ import annotations

from datetime import UTC, datetime

import pytest

from kvnode.data.text.times import DurationError, aware_time, exact_duration, parse_duration


@pytest.mark.parametrize(
    ("text", "seconds"),
    [
        ("30", 30),
        ("30s", 30),
        ("500ms", 0.5),
        ("5min", 300),
        ("5 min", 300),
        (" 1.5h ", 5_400),
        ("7d", 604_800),
        ("2w", 1_209_600),
        ("5 minutes", 300),
        ("1 Hour", 3_600),
        ("1h 30min", 5_400),
        ("1h30m", 5_400),
        ("1,5 h", 5_400),
        ("00:05:00", 300),
        ("0", 0),
        (2.5, 2.5),
        (30, 30),
    ],
)
def test_a_length_of_time(text: str | float, seconds: float):
    assert parse_duration(text) == seconds


@pytest.mark.parametrize(
    "text", ["", "s", "05:00", "1h 30", "1M", "1,000 s", "-3s", "1e9", "٣s", -1, float("nan"), float("inf"), True]
)
def test_what_is_none(text: str | float):
    with pytest.raises(DurationError, match="is not a duration; write 30s"):
        parse_duration(text)


def test_a_duration_is_never_infinite():
    with pytest.raises(DurationError):
        parse_duration("9" * 400)


def test_only_times_with_an_offset_are_aware():
    noon = datetime(2026, 1, 2, 12, tzinfo=UTC)
    assert aware_time(noon) == aware_time("2026-01-02T13:00+01:00") == noon
    assert not any(map(aware_time, ("2026-01-02T12:00", noon.replace(tzinfo=None), "noon", 12, None)))


@pytest.mark.parametrize(
    ("seconds", "text"), [(0, "0 s"), (0.25, "0.25 s"), (90, "90 s"), (5400.0, "90 min"), (172_800, "48 h")]
)
def test_an_exact_duration_reads_back_the_same(seconds, text):
    assert exact_duration(seconds) == text
    assert parse_duration(text) == seconds

"""Times, days and conditions as people type them."""

from __future__ import annotations

from typing import Any

import pytest

from kvagents.rules.checking.meaning import meaning_of
from tests.agents.rules.house import House, plan, problems


def rule_with(key: str, given: Any) -> dict[str, Any]:
    return {"it": {"in": "home", key: given, "do": {"lamp": True}}}


@pytest.mark.parametrize(
    ("key", "typed", "read"),
    [
        ("at", "6am", "06:00"),
        ("at", "12:15 AM", "00:15"),
        ("at", "12\N{NARROW NO-BREAK SPACE}p.m. daily", "12:00"),
        ("at", 6.3, "06:30"),
        ("at", "Mo.-Fr. 06.00 Uhr", "06:00 mon-fri"),
        ("at", "7:00 on weekdays", "07:00 mon-fri"),
        ("at", "every Monday and Thursday at 24:00", "24:00 mon,thu"),
        ("at", "sun sunset-20min", "sunset - 20 min sun"),
        ("during", "22:00-6:00", "22:00..06:00"),
        ("during", "Sa\N{EN DASH}So 6\N{EN DASH}22", "06:00..22:00 sat-sun"),
        ("during", "from 10pm to 6am, fri-mon", "22:00..06:00 mon,fri-sun"),
        ("during", "sunset-23:00", "sunset..23:00"),
        ("during", "sunset - 1h - sunrise", "sunset - 60 min..sunrise"),
    ],
)
def test_the_plan_shows_a_time_as_it_was_read(key: str, typed: Any, read: str) -> None:
    (rule,) = plan(rule_with(key, typed)).bindings.values()
    assert next(meaning_of(rule)) == f"{key} {read}"


@pytest.mark.parametrize(
    ("key", "typed", "cause"),
    [
        ("at", 7, 'write "07:00" or "19:00"'),
        ("at", 7.5, 'may mean "07:30" or "07:50"'),
        ("at", "13pm", "the hour is 1 to 12"),
        ("at", "midnight fri", "may begin or end"),
        ("at", "weekdays", "the time of day is missing"),
        ("at", "every 5 min weekdays", "an interval takes no days"),
        ("at", "mon 07:00 fri", "is not a time of day"),
        ("during", "9-5", 'write "09:00" or "21:00"'),
        ("during", "6:30-8pm", "6:30 may be am or pm"),
    ],
)
def test_an_unclear_time_is_refused_with_its_cause(key: str, typed: Any, cause: str) -> None:
    (problem,) = problems(rule_with(key, typed))
    assert cause in problem


@pytest.mark.parametrize(
    ("name", "typed"),
    [("weekday", "weekday - 20 min mon-fri"), ("weekday", "weekday-20min"), ("alarm", "weekdays alarm - 20 min")],
)
def test_the_name_of_a_value_is_not_taken_for_days(name: str, typed: str) -> None:
    home = House(rule_with("at", typed), about={f"home.{name}": "time_of_day"}, **{name: "7am"})
    home.until("08:00")
    assert home.log() == ["06:40:00 home.lamp = True"]


@pytest.mark.parametrize(
    ("condition", "warning"),
    [
        ("hour > 22 and motion and hour < 6", "hour > 22 and hour < 6 is never true"),
        ("motion or 22 <= hour < 6", "join the two limits with or"),
        ("hour >= 24", "hour is a number from 0"),
        ("month_of_year >= 10 and month_of_year <= 3", "never true"),
        ("month_of_year in ('dec', 'jan')", "never the text 'dec'"),
        ("day_of_week == 'sat' and day_of_week == 'sun'", "never true"),
        ("home.out.temp < -5 and home.out.temp > -2", "never true"),
        ("since(door) > 1 h and since(door) < 5 min", "since(door) > 3600 and since(door) < 300"),
        ("motion and not motion", "never true"),
    ],
)
def test_a_condition_that_is_never_true_gets_a_warning(condition: str, warning: str) -> None:
    (problem,) = plan(rule_with("while", condition)).problems
    assert (problem.code, problem.is_warning) == ("never_true", True)
    assert warning in problem.message


@pytest.mark.parametrize(
    "condition",
    [
        "hour > 22 or hour < 6",
        "hour > 23 and sun < -6",
        "-5 < temp < -4.9",
        "temp > 22 and other < 6",
        "temp > 22 and temp - 20 < 6",
        "mode != 'eco' and mode != 'away'",
        "'a' in title and 'b' in title",
    ],
)
def test_a_condition_that_can_hold_gets_no_warning(condition: str) -> None:
    assert problems(rule_with("while", condition)) == []

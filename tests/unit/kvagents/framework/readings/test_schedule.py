"""When points are read: a line with one request after the other, in virtual time."""

from __future__ import annotations

import math
import re
import textwrap
from collections import defaultdict
from collections.abc import Callable, Mapping
from dataclasses import dataclass
from itertools import pairwise
from types import SimpleNamespace
from typing import Any

import anyio
import pytest
import trio.testing
from hypothesis import given
from hypothesis import strategies as st

from kvagents.framework.errors import Failed
from kvagents.framework.readings import polling as schedule_module
from kvagents.framework.readings.polling import REST, SPREAD_S, Schedule
from kvagents.framework.supervision.retry import RetryPolicy


def schedule_of(intervals: Mapping[str, float], *, random: float = 0.0, policy: RetryPolicy | None = None):
    schedule = Schedule[str](0.0, random=lambda: random, policy=policy or RetryPolicy())
    for key, interval_s in intervals.items():
        schedule.add(key, interval_s)
    return schedule


def served(
    schedule: Schedule[str],
    until: float,
    takes_s: Mapping[str, float] | None = None,
    fails: Callable[[str, float], bool] = lambda key, now: False,
) -> dict[str, list[float]]:
    """Read what is due, one after the other; when each reading of each point began."""
    times: dict[str, list[float]] = defaultdict(list)
    now = 0.0
    while (now := max(now, schedule.next_due)) < until:
        key = schedule.due(now)[0]
        times[key].append(round(now, 6))
        began, now = now, now + (takes_s or {}).get(key, 0.0)
        (schedule.failed if fails(key, began) else schedule.worked)([key], began, now)
    return times


def test_each_point_keeps_its_interval_and_points_meet_again():
    times = served(schedule_of({"a": 2, "b": 3, "c": 6}), 13)
    assert times == {"a": [0, 2, 4, 6, 8, 10, 12], "b": [0, 3, 6, 9, 12], "c": [0, 6, 12]}


def test_a_reading_that_takes_its_time_does_not_shift_the_next_ones():
    assert served(schedule_of({"a": 5}), 21, {"a": 1.3})["a"] == [0, 5, 10, 15, 20]


def test_missed_times_are_skipped():
    schedule = schedule_of({"a": 5})
    schedule.worked(["a"], 0.0, 33.0)
    assert schedule.next_due == 35


def test_the_first_reading_comes_at_once_and_the_next_at_a_random_time():
    schedules = [schedule_of({"a": 10, "b": 5}, random=random) for random in (0.0, 0.05, 0.77)]
    assert [served(schedule, 21)["a"] for schedule in schedules] == [[0, 10, 20], [0, 7, 17], [0, 3.8, 13.8]]
    assert [served(schedule_of({"a": 3600}, random=random), 4000)["a"][1] for random in (0.0, 1.0)] == [
        3600,
        3600 - SPREAD_S,
    ]


def test_a_point_that_is_added_later_joins_the_others():
    schedule = schedule_of({"a": 10})
    schedule.worked(["a"], 0.0, 0.1)
    schedule.add("b", 10)
    schedule.add("a", 10)
    assert schedule.due(4.0) == ["b"]
    schedule.worked(["b"], 4.0, 4.1)
    assert (schedule.due(9.9), schedule.due(10.0)) == ([], ["a", "b"])
    schedule.add("a", 3)
    assert schedule.due(4.2) == ["a"], "a new interval begins with a reading"


def test_what_is_dropped_is_not_read_any_more():
    schedule = schedule_of({"a": 1, "b": 2})
    schedule.drop("a")
    schedule.drop("never there")
    schedule.worked(["a", "b"], 0.0, 0.1)
    schedule.failed(["a"], 0.0, 0.1)
    schedule.soon(["a"], 0.2)
    assert ("a" in schedule, "b" in schedule, len(schedule), schedule.next_due) == (False, True, 1, 2)
    schedule.drop("b")
    assert (schedule.next_due, schedule.due(1e9)) == (math.inf, [])
    schedule.add("b", 2)
    assert schedule.due(0.0) == ["b"]


def test_a_point_that_fails_costs_only_itself():
    times = served(schedule_of({"bad": 5, "good": 5}), 21, fails=lambda key, now: key == "bad")
    assert times["good"] == [0, 5, 10, 15, 20]
    assert times["bad"][:5] == [0, 0.5, 1.2, 2.18, 3.552]
    assert len(times["bad"]) < 10


def test_what_fails_together_is_tried_again_together():
    randoms = iter([0.0, 0.3, 0.9, 0.1, 0.6])
    schedule = Schedule[str](0.0, random=lambda: next(randoms))
    for key in ("a", "b"):
        schedule.add(key, 5)
    for began in (0.0, 2.0, 4.0):
        schedule.failed(["a", "b"], began, began + 1.0)
        assert schedule.due(schedule.next_due) == ["a", "b"]
    schedule.worked(["a", "b"], 8.0, 8.0)
    assert schedule.next_due == 10


def test_a_point_counts_as_working_after_a_while_and_starts_over_with_short_delays():
    schedule = schedule_of({"a": 1, "hourly": 3600})
    schedule.failed(["a", "hourly"], 0.0, 0.0)
    schedule.worked(["hourly"], 1.0, 1.0)
    assert schedule.works("hourly"), "not only after the next hour"
    for now, works in [(1.0, False), (5.9, False), (6.0, True), (7.0, True)]:
        schedule.worked(["a"], now, now)
        assert schedule.works("a") == works
    schedule.failed(["a"], 8.0, 8.0)
    assert (schedule.works("a"), schedule.works("unknown")) == (False, False)
    assert schedule.next_due == 8.5


def test_a_slow_point_costs_the_others_a_quarter_of_the_line():
    quick = {f"quick{n}": 0.5 for n in range(10)}
    times = served(schedule_of({"slow": 0.5, **quick}), 300, {"slow": 2.0, **dict.fromkeys(quick, 0.01)})
    assert 300 / (2 * (REST + 1)) - 3 <= len(times["slow"]) <= 300 / (2 * (REST + 1)) + 1
    assert all(len(times[key]) > 0.7 * 300 / 0.5 for key in quick)


def test_nor_does_one_that_is_slow_to_fail():
    times = served(schedule_of({"dead": 1, "good": 1}), 100, {"dead": 3.0}, lambda key, now: key == "dead")
    assert sum(3.0 for _ in times["dead"]) < 30
    assert len(times["good"]) > 70


def test_what_is_read_hourly_and_is_slow_to_fail_is_not_put_off_for_an_hour():
    schedule = schedule_of({"meter": 3600, "other": 1})
    schedule.failed(["meter"], 0.0, 2.0)
    schedule.worked(["other"], 2.0, 2.0)
    assert schedule.due(2.0 + 2.0 * REST) == ["other", "meter"]


def test_a_slow_point_for_which_nobody_waits_is_read_as_often_as_wanted():
    assert len(served(schedule_of({"meter": 5}), 100, {"meter": 3.0})["meter"]) == 20


def test_what_is_wanted_soon():
    schedule = schedule_of({"a": 60, "b": 60})
    schedule.worked(["a", "b"], 0.0, 0.1)
    schedule.soon(["a"], 7.0)
    schedule.soon(["a"], 8.0)
    assert (schedule.next_due, schedule.due(8.0)) == (7.0, ["a"])
    schedule.worked(["a"], 8.0, 8.1)
    assert (schedule.next_due, len(schedule.due(60.0))) == (60, 2), "its turn comes as before"


@pytest.mark.parametrize("interval_s", [0.1, 0.3, 0.7, 5, 60])
def test_no_slot_is_served_twice_or_left_out(interval_s: float):
    """Where a slot is no exact float, too."""
    times = served(schedule_of({"a": interval_s}, random=0.123), 50 * interval_s)["a"][1:]
    assert all(b - a == pytest.approx(interval_s, abs=1e-5) for a, b in pairwise(times))


@dataclass(frozen=True)
class Register:
    register: int
    interval_s: float
    path: str


class Line:
    """Register 1 answers, the other one does not."""

    async def read(self, register: int) -> int:
        if register != 1:
            raise Failed("mute", "no answer")
        return 42


class Told(list[Any]):
    """Keeps what is told."""

    async def take(self, raw: int) -> None:
        self.append(raw)

    def failed(self, path: str, code: str, message: str) -> None:
        self.append((path, code))


@pytest.mark.anyio
@pytest.mark.parametrize("anyio_backend", [("trio", {"clock": trio.testing.MockClock(autojump_threshold=0)})])
async def test_the_loop_that_its_documentation_shows():
    shown = textwrap.dedent(re.findall(r"::\n\n(.*?)\n\n\*", schedule_module.__doc__ or "", re.DOTALL)[0])
    points, told = [Register(1, 10, "good"), Register(2, 10, "bad")], Told()
    link = SimpleNamespace(random=lambda: 0.0, policy=RetryPolicy(), failed=told.failed)
    names = {"anyio": anyio, "Schedule": Schedule, "Failed": Failed, "link": link, "points": points, "line": Line()}
    names["feeds"] = dict.fromkeys(points, told)
    exec(f"async def poll():\n{textwrap.indent(shown, '    ')}", names)
    with anyio.move_on_after(25):
        await names["poll"]()
    assert told.count(42) == 3
    assert told.count(("bad", "mute")) > 5


KEYS = st.sampled_from("abcd")
STEPS = st.tuples(
    st.sampled_from(["add", "drop", "worked", "failed", "soon"]), KEYS, st.floats(0, 10), st.sampled_from([0.1, 1, 7])
)


@given(st.lists(STEPS, max_size=60), st.floats(0, 1))
def test_whatever_happens_time_goes_on_and_no_point_is_forgotten(
    steps: list[tuple[str, str, float, float]], random: float
):
    schedule, known, now = schedule_of({}, random=random), set(), 0.0
    for what, key, pause, number in steps:
        now += pause
        if what == "add":
            schedule.add(key, number)
            known.add(key)
        elif what == "drop":
            schedule.drop(key)
            known.discard(key)
        elif what == "soon":
            schedule.soon([key], now)
            assert (key in schedule.due(now)) == (key in known)
        else:
            (schedule.worked if what == "worked" else schedule.failed)([key], now, now + number)
            now += number
            assert key not in schedule.due(now)
        due = schedule.due(now)
        assert len(due) == len(set(due))
        assert set(due) <= known
        assert bool(due) == (schedule.next_due <= now)
        assert set(schedule.due(now + 400)) == known, "each comes up within the longest delay"
    assert len(schedule) == len(known)

"""Presses, patterns, rates and entries, without time and chip."""

from __future__ import annotations

import math
from typing import Any

import pytest
from hypothesis import given
from hypothesis import strategies as st

from kvagents.framework.planning.config import Config
from kvagents.framework.toolbox.pulses import Rate
from kvagents.gpio.agent import Gpio
from kvagents.gpio.button import Presses
from kvagents.gpio.pattern import OFF, Pattern, share
from kvnode.core.path import Path

LONG_S, GAP_S = 0.6, 0.35
ROOT = Path.parse("agent.gpio.t")
TIMES = st.floats(0.01, 1000)
WHOLE = st.integers(1, 1000).map(float)
"""Sums of them are exact."""


def heard(holds: list[bool]) -> list[str]:
    """What one sequence of short (False) and long (True) presses is called."""
    presses, now, found = Presses(LONG_S, GAP_S), 100.0, []
    for is_long in holds:
        found += presses.edge(True, now)
        now += LONG_S + 0.1 if is_long else 0.1
        found += presses.at(now)
        found += presses.edge(False, now)
        now += 0.1
    return found + presses.at(now + GAP_S)


@pytest.mark.parametrize(
    ("holds", "wanted"),
    [
        ([False], ["short"]),
        ([False] * 2, ["double"]),
        ([False] * 3, ["triple"]),
        ([False] * 5, ["5 short"]),
        ([True], ["long"]),
        ([False, True], ["short long"]),
        ([False, False, True], ["double long"]),
        ([True, False], ["long", "short"]),
        ([True, True], ["long", "long"]),
    ],
)
def test_presses_have_names(holds: list[bool], wanted: list[str]):
    assert heard(holds) == wanted


@given(st.lists(st.booleans(), max_size=20))
def test_no_press_is_lost_or_told_twice(holds: list[bool]):
    numbers = {"short": 1, "double": 2, "triple": 3}
    told = 0
    for name in heard(holds):
        count, *_ = name.split()  # "double", "5 short", "short long", "5 short long"
        told += int(count) if count.isdecimal() else numbers.get(count, 0)
        told += name.endswith("long")
    assert told == len(holds)


@given(start=WHOLE, on_s=WHOLE, off_s=WHOLE, steps=st.integers(1, 50))
def test_a_pattern_changes_when_it_says_and_not_before(start: float, on_s: float, off_s: float, steps: int):
    pattern, now, on, off = Pattern(start, on_s, on_s + off_s), start, 0.0, 0.0
    for _ in range(steps):
        after = pattern.next_change(now)
        assert after > now
        assert pattern.level((now + after) / 2) == pattern.level(now)
        on, off = (on + after - now, off) if pattern.level(now) else (on, off + after - now)
        now = after
    periods = (steps + 1) // 2
    assert on <= periods * on_s * 1.001 + 1e-6
    assert off <= periods * off_s * 1.001 + 1e-6


@given(on_s=TIMES, after=st.floats(0, 2000))
def test_a_oneshot_is_on_once(on_s: float, after: float):
    pattern = Pattern(5.0, on_s, end=5.0 + on_s)
    assert pattern.level(5.0 + after) == (5.0 + after < 5.0 + on_s)
    assert math.isinf(pattern.next_change(5.0 + on_s))


@given(duties=st.lists(st.floats(0, 1), min_size=1, max_size=30))
def test_frequent_new_shares_do_not_keep_an_output_on(duties: list[float]):
    """A controller writes often: the period goes on all the same."""
    pattern, now, on = OFF, 0.0, 0
    for duty in duties:
        pattern = share(pattern, duty, 10.0, now)
        on += pattern.level(now + 0.5)
        now += 1.0
    assert on <= sum(math.ceil(max(duties) * 10) for _ in range(0, len(duties), 10))


@given(gaps=st.lists(st.floats(0.05, 50), min_size=2, max_size=40), every=st.integers(1, 5))
def test_a_rate_is_that_of_the_pulses(gaps: list[float], every: int):
    rate, now, seen, since, pulses = Rate(300.0), 0.0, [], 0.0, 0
    rate.pulse(now)
    for number, gap in enumerate(gaps, 1):
        now, pulses = now + gap, pulses + 1
        rate.pulse(now)
        if number % every == 0:
            seen.append((rate.take(now), pulses / (now - since)))
            since, pulses = now, 0
    assert all(found == pytest.approx(wanted) for found, wanted in seen)
    last = rate.take(now)
    assert last is not None
    assert rate.take(now + 100.0) == pytest.approx(min(last, 0.01))
    assert rate.take(now + 301.0) == 0.0


@pytest.mark.parametrize(
    ("entry", "message"),
    [
        ({"line": 1}, "line: a line needs a chip"),
        ({"chip": "c", "line": 1}, "mode: read needs dest"),
        ({"chip": "c", "line": 1, "mode": "oneshot"}, "mode: oneshot needs src"),
        (
            {"chip": "c", "line": 1, "mode": "count", "dest": "n", "digits": 0, "scale": 0.001},
            "digits: a counter continues",
        ),
        ({"chip": "c", "line": 1, "mode": "count", "dest": "n", "expr": "value * 2"}, "inverse: a counter continues"),
        ({"chip": "c", "line": 1, "dest": "n", "debounce": 100}, "debounce: expected seconds, from 0 to 10"),
        ({"chip": "c", "line": 1, "mode": "count", "dest": "n", "table": {"1": "a"}}, "table: a counter continues"),
        ({"chip": "c", "line": 1, "mode": "blink"}, "mode: expected read, count, button"),
    ],
)
def test_what_cannot_work_is_told(entry: dict[str, Any], message: str):
    plan = Gpio().plan(Config(ROOT, {ROOT: entry}))
    assert [str(problem).startswith(f"{ROOT}: {message}") for problem in plan.problems] == [True], plan.problems
    assert not plan.bindings

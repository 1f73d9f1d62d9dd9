"""PID, limiter chain and process image."""

import math
import random

import pytest
from hypothesis import given
from hypothesis import strategies as st

from kvagents.framework.control import Gains, Image, Limit, Pid, Sample, limit

ANYTHING = st.none() | st.floats() | st.integers(-5, 5)


@given(ANYTHING, st.lists(st.tuples(ANYTHING, ANYTHING), max_size=6))
def test_a_rule_holds_unless_earlier_rules_exclude_it(wish, ends):
    limits = [Limit(str(n), *pair) for n, pair in enumerate(ends)]
    value = limit(wish, limits).value
    assert math.isfinite(value)
    for n, one in enumerate(limits):
        (low, high), before = one.interval(), limit(wish, limits[:n])
        assert low <= value <= high or value == before.high < low or value == before.low > high


def test_the_chain_names_the_deciding_rule():
    limits = [Limit("bms", -4, 4), Limit("plan", high=1)]
    assert [limit(wish, limits)[:2] for wish in (-9, 0, 9)] == [(-4, "bms"), (0, None), (1, "plan")]
    assert limit(3, [Limit("bms", None, 4)])[:2] == (0, "bms")


def test_pid_settles_with_uneven_steps_and_does_not_wind_up():
    pid, temperature, highest, steps = Pid(Gains(8, 0.02)), 20.0, 0.0, random.Random(1)
    for _ in range(400):
        dt_s = steps.uniform(1, 20)
        temperature += (20 + 0.42 * pid.step(50, temperature, dt_s) - temperature) * dt_s / 300
        highest = max(highest, temperature)
    assert temperature == pytest.approx(50, abs=0.01)
    assert highest < 50.2


def test_the_derivative_is_filtered_and_ignores_the_goal():
    pid = Pid(Gains(0, 0, 10, filter_s=1), -100, 100)
    assert pid.step(0, 0, 1) == pid.step(50, 0, 1) == 0
    assert pid.step(50, 1, 1) == pytest.approx(-10 * (1 - 1 / math.e))


def test_take_over_retune_and_restore_are_bumpless():
    pid, restored = Pid(Gains(8)), Pid(Gains(1))
    pid.take_over(40, 22, 20)
    assert pid.step(22, 20, 1) == 40
    saved, pid = pid.saved(), Pid(Gains(3))
    assert pid.restore(saved)
    assert pid.step(22, 20, 1) == pid.step(22, 0, 0) == pid.step(22, math.nan, 1) == 40
    assert not restored.restore({"integral": "much"})
    assert restored.restore(pid.saved())
    assert restored.step(22, 20, 1) == 40


@pytest.mark.parametrize(
    "sample", [Sample(1, 16), Sample(1, 0, False), *map(Sample, (math.nan, 10**400, True, "1", 101))]
)
def test_a_bad_sample_is_unknown(sample):
    image = Image({"bad": sample, "good": Sample(0, 15)}, {"bad": 15, "good": 15})
    assert [image.number(name, 0, 100) for name in ("bad", "good", "absent")] == [None, 0, None]

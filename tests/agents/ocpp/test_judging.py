"""The pure judgements: clocks, strikes and loads."""

from datetime import UTC, datetime

import pytest
from hypothesis import given
from hypothesis import strategies as st

from kvagents.ocpp.judging import BoxClock, Referee
from kvagents.ocpp.messages import Load, dated, load_of, power_of


@given(st.lists(st.integers(0, 32), min_size=2, max_size=40), st.integers(0, 14))
def test_a_box_that_follows_within_the_grace_gets_no_strike(limits, delay_s):
    referee, every_second = Referee(), [limit for limit in limits for _ in range(3)]
    for now, limit in enumerate(every_second):
        referee.limited(limit, now)
        assert not referee.is_strike(every_second[max(now - delay_s, 0)] + 0.9, now)


def test_renewals_do_not_extend_the_grace():
    referee, struck = Referee(), []
    for now in range(50):
        referee.limited(8, now)
        if referee.is_strike(10, now):
            struck.append(now)
    assert struck == [15, 30, 45]


@given(st.sampled_from([0, 7200, -7200, 1.8e9]), st.integers(10, 900), st.floats(0.01, 5))
def test_a_queue_is_never_taken_for_the_present(behind_s, sample_s, send_s):
    clock = BoxClock()
    clock.is_present(behind_s, -10)
    assert clock.is_present(behind_s + 1, 0)
    for number in range(50):
        age_s = 3600 - number * (sample_s - send_s)
        if age_s > 32:
            assert not clock.is_present(behind_s + age_s, number * send_s)


@pytest.mark.parametrize(
    ("timestamp", "age_s"),
    [("2026-04-14T11:59:00.000Z", 60), ("2026-04-14T13:59:00+02:00", 60), ("2026-04-14T14:00:00", -7200), (None, 0)],
)
def test_timestamps(timestamp, age_s):
    assert dated([{"timestamp": timestamp}], datetime(2026, 4, 14, 12, tzinfo=UTC))[0][0] == age_s


@pytest.mark.parametrize(
    ("readings", "load"),
    [
        ({"current.l1": 16, "current.l2": 0.2, "power": 0}, Load(16, 1)),
        ({"power": 11040}, Load(16)),
        ({"current": 24}, Load(8)),
        ({"energy": 3}, None),
    ],
)
def test_loads(readings, load):
    assert load_of(readings, 3) == load


@pytest.mark.parametrize(
    ("readings", "watts"),
    [
        ({"current.l1": 10, "current.l2": 10, "voltage.l1": 220, "voltage.l2": 240}, 4600),
        ({"current": 10, "voltage": 240}, 2400),
        ({"current.l1": 10, "voltage.l1": 0}, 2300),
    ],
)
def test_power_from_current_and_voltage(readings, watts):
    assert power_of(readings) == watts

"""The judgement of a counter's drop, reading by reading."""

from __future__ import annotations

import pytest

from kvagents.framework.readings.drops import DAY_S, Drops


def judged(readings: list[float], *, kind: str = "energy", every_s: float = 5) -> list[float]:
    drops = Drops(kind)
    return [drops.take(value, at * every_s, is_zero=value == 0) for at, value in enumerate(readings)]


@pytest.mark.parametrize(
    ("readings", "values"),
    [
        pytest.param([900, 0, 0, 901], [900, 900, 900, 901], id="zero"),
        pytest.param([900, 3, 3, 0, 400, 901], [900, 900, 900, 900, 900, 901], id="garbage"),
        pytest.param([900, 0, 0.1, 0.2], [900, 900, 0.1, 0.2], id="reset"),
        pytest.param([900, 50, 50, 50.1], [900, 900, 900, 50.1], id="new meter"),
        pytest.param([9, 0, 2, 4], [9, 9, 9, 4], id="reset, then large steps"),
        pytest.param([900, 899, 898], [900, 899, 898], id="running backwards"),
        pytest.param([-5, -9, 0], [-5, -9, 0], id="below zero"),
        pytest.param([900, 9e6, 901, 902], [900, 9e6, 9e6, 902], id="after a spike"),
    ],
)
def test_low_readings_pass_only_if_they_count_on(readings: list[float], values: list[float]):
    assert judged(readings) == values


def test_an_inverter_that_is_added_at_night_keeps_its_total_in_the_next_nights():
    readings = [0] * 8 + [12_000 + hour for hour in range(8)] + [0] * 72 + [12_008]
    values = judged(readings, every_s=3600)
    assert values == sorted(values)


def test_a_daily_counter_shows_its_zero_after_a_minute():
    assert judged([*range(20), 0, 0, 0], every_s=30)[-3:] == [19, 19, 0]


@pytest.mark.parametrize(("kind", "low", "wait_s"), [("energy", 5, 900), ("rain", 0, 900), ("energy", 0, 7 * DAY_S)])
def test_a_low_reading_passes_in_the_end(kind: str, low: float, wait_s: float):
    assert judged([900, low, low, low], kind=kind, every_s=wait_s / 2) == [900, 900, 900, low]


def test_a_small_count_may_fall():
    assert judged([3, 2, 0], kind="count") == [3, 2, 0]

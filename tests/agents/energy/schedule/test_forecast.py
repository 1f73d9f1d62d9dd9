"""Sun, forecasts and curves."""

import math
from datetime import datetime
from zoneinfo import ZoneInfo

import numpy as np
import pytest

from kvagents.energy.schedule.curves import by_quarter
from kvagents.energy.schedule.forecast import Forecaster
from kvagents.energy.schedule.revisions import Revisions
from kvagents.energy.simulated.scenario import PLACE, ZONE, home_site
from kvagents.energy.sun import PERFORMANCE_RATIO, clear_sky, direction
from kvagents.framework.errors import Failed

# Computed with pvlib 0.16.1: get_solarposition, and get_total_irradiance for an Ineichen sky of turbidity 3.
PVLIB = [
    ("2026-06-21T11:00Z", (50.1, 8.7), 30, 180, 62.82, 166.34, 996),
    ("2026-12-21T11:00Z", (50.1, 8.7), 30, 180, 16.28, 174.45, 502),
    ("2026-03-20T08:00Z", (50.1, 8.7), 45, 90, 22.52, 119.94, 666),
    ("2030-09-01T15:00Z", (59.3, 18.1), 60, 250, 20.48, 250.48, 720),
    ("2026-01-15T03:00Z", (-33.9, 151.2), 20, 0, 72.30, 312.58, 1051),
    ("2026-10-05T22:00Z", (37.8, -122.4), 0, 180, 38.64, 220.39, 615),
    ("2026-06-21T23:00Z", (50.1, 8.7), 30, 180, -16.22, 353.52, 0),
]
SUNDAY = datetime(2026, 3, 29, tzinfo=ZoneInfo(ZONE))  # it has 23 hours
NOW = int(SUNDAY.timestamp() // 900)
UNKNOWN = by_quarter(None, NOW)


@pytest.mark.parametrize(("time", "place", "tilt", "facing", "elevation", "azimuth", "irradiance"), PVLIB)
def test_the_sun_agrees_with_pvlib(time, place, tilt, facing, elevation, azimuth, irradiance):
    seconds = datetime.fromisoformat(time).timestamp()
    east, north, up = direction(seconds, place)
    assert math.degrees(math.asin(up)) == pytest.approx(elevation, abs=0.05)
    assert math.degrees(math.atan2(east, north)) % 360 == pytest.approx(azimuth, abs=0.05)
    assert 1000 * clear_sky(seconds, place, tilt, facing) / PERFORMANCE_RATIO == pytest.approx(irradiance, rel=0.12)


def test_habits_follow_the_local_clock_and_the_type_of_day():
    forecaster = Forecaster(home_site(), PLACE)
    for quarter in range(NOW - 14 * 96, NOW):
        clock = datetime.fromtimestamp(quarter * 900, SUNDAY.tzinfo)
        forecaster.record("load", quarter, (clock.hour, clock.minute) == (9 if clock.weekday() >= 5 else 6, 0))
    assert list(np.flatnonzero(forecaster.load(NOW)) / 4) == [8, 23 + 6]


def test_a_dull_morning_lowers_today_more_than_tomorrow():
    forecaster, noon = Forecaster(home_site(), PLACE), NOW + 48
    for quarter, clear in enumerate(forecaster.clear(NOW - 960, noon), NOW - 960):
        forecaster.record("pv", quarter, clear * (0.8 if quarter < NOW else 0.1))
    today, tomorrow = forecaster.pv(noon, UNKNOWN)[[8, 104]] / forecaster.clear(noon, noon + 192)[[8, 104]]
    assert today < 0.2 < 0.5 < tomorrow < 0.7


@pytest.mark.parametrize(("today", "evening"), [(0.2, 0.2), (0.8, 0.8)], ids=["away", "at home"])
def test_an_empty_house_stays_at_its_base_load_until_midnight(today, evening):
    forecaster, tuesday = Forecaster(home_site(), PLACE), NOW - 5 * 96
    for quarter in range(tuesday - 14 * 96, tuesday + 48):
        forecaster.record("load", quarter, today if quarter >= tuesday else (0.2, 1.4)[(quarter + quarter // 96) % 2])
    assert forecaster.load(tuesday + 48)[[32, 128]] == pytest.approx([evening, 0.8], abs=0.05)


@pytest.mark.parametrize(
    ("evenings", "expected"),
    [
        ([1.2] * 14 + [0.2] * 7 + [1.2] * 7, 1.2),
        ([1.2] * 21 + [0.2] * 7, 0.95),
        ([0.2] + [1.2] * 26 + [0.2], 1.15),
        ([1.2] * 6 + [0.7] * 2 + [0.2] + [1.2] * 19, 1.15),
    ],
    ids=["back from a holiday", "still away", "away again", "quiet days at home"],
)
def test_an_absence_is_forgotten_once_it_is_over(evenings, expected):
    forecaster, tuesday = Forecaster(home_site(), PLACE), NOW - 5 * 96
    for n in range(28 * 96):
        forecaster.record("load", tuesday - 28 * 96 + n, evenings[n // 96] if n % 96 >= 72 else 0.2)
    assert forecaster.load(tuesday)[80] == pytest.approx(expected, abs=0.01)


def test_a_weather_forecast_is_corrected_by_its_errors_and_not_by_its_shape():
    for share, is_lowered in ((1, False), (0.5, True)):
        forecaster = Forecaster(home_site(), PLACE)
        fog_until_noon = forecaster.clear(NOW, NOW + 240) * np.where(np.arange(240) < 48, 0.3, 0.9)
        for n in range(48):
            forecaster.record("pv", NOW + n, share * forecaster.weather(NOW + n, fog_until_noon[n : n + 192])[0])
        assert (forecaster.pv(NOW + 48, fog_until_noon[48:])[0] < fog_until_noon[48] - 0.01) == is_lowered


@pytest.mark.parametrize(("issues", "expected"), [([4, 6] * 4, 5.14), (range(8), 7), ([4, 4, 9], 9)])
def test_only_a_forecast_that_swings_is_damped(issues, expected):
    revisions = Revisions(20)
    damped = [revisions.damp(NOW + n, np.full(20, issue, float)) for n, issue in enumerate(issues)]
    assert damped[-1][0] == pytest.approx(expected, abs=0.01)
    assert np.isnan(revisions.damp(NOW + 9, np.full(20, np.nan))).all()
    assert revisions.damp(NOW - 99, np.ones(20))[0] == 1


def test_unknown_prices_are_the_mean_of_their_hour():
    forecaster = Forecaster(home_site(), PLACE)
    with pytest.raises(Failed, match="no price is known"):
        forecaster.price("buy", NOW, UNKNOWN)
    for ago, price in ((96, 0.2), (192, 0.4), (95, 0.9)):
        forecaster.record("buy", NOW - ago, price)
    assert forecaster.price("buy", NOW, UNKNOWN)[:3] == pytest.approx([0.3, 0.9, 0.5])


@pytest.mark.parametrize("start", [SUNDAY, SUNDAY.timestamp(), "2026-03-28T23:00:00Z", "2026-03-29 00:00+01:00"])
def test_a_curve_is_resampled(start):
    curve = {"start": start, "step": 300, "values": [1, 2, 6, None, 1, 1, -4, -4, -4]}
    np.testing.assert_array_equal(by_quarter(curve, NOW - 1)[:5], [np.nan, 3, np.nan, -4, np.nan])


@pytest.mark.parametrize(("key", "value"), [("start", "2026-03-29 00:00"), ("step", 0), ("values", ["0,28"])])
def test_a_bad_curve_names_its_key(key, value):
    with pytest.raises(ValueError, match=f"^{key} must"):
        by_quarter({"start": SUNDAY, "step": 900, "values": [1], key: value}, NOW)

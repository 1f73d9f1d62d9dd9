"""Solar times agree with the height of the sun, also near the poles and far from a zone's meridian."""

from __future__ import annotations

from datetime import UTC, datetime, timedelta

import pytest

from kvagents.framework.planning.moments import Moment, Place, Span

OULU = Place("Europe/Helsinki", 65.0, 25.5)
PLACES = {
    "Oulu": OULU,
    "Reykjavik": Place("Atlantic/Reykjavik", 64.1, -21.9),
    "Tromso": Place("Europe/Oslo", 69.6, 19.0),
    "Nome": Place("America/Nome", 64.5, -165.4),
    "Apia": Place("Pacific/Apia", -13.8, -171.8),
    "Sydney in UTC": Place("UTC", -33.9, 151.2),
    "McMurdo": Place("Antarctica/McMurdo", -77.8, 166.7),
}


@pytest.mark.slow
@pytest.mark.parametrize("place", PLACES.values(), ids=PLACES)
def test_day_and_night_follow_the_sun_all_year(place: Place) -> None:
    day, night = Span.parse("sunrise..sunset"), Span.parse("sunset..sunrise")
    for hours in range(0, 365 * 24, 11):
        now = datetime(2027, 1, 1, tzinfo=UTC) + timedelta(hours=hours)
        is_day, height = day.look(now, place)[0], place.height(now)
        assert night.look(now, place)[0] != is_day, now
        assert is_day == (height > 0) or abs(height) < 1.5, now


def test_a_sunset_after_midnight_belongs_to_the_day_before() -> None:
    monday = datetime(2027, 6, 21, 10, tzinfo=UTC)
    sunset = Moment.parse("sunset mon").next(monday, OULU)
    assert sunset is not None
    assert f"{OULU.local(sunset):%a %H}" == "Tue 00"

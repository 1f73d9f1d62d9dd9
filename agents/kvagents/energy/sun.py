"""The output of a PV array under a clear sky. Pure.

The sun's position follows the low-precision formulas of the Astronomical Almanac, the beam Meinel's air mass model.
Forecasts scale the result by the measured yield, so its shape matters more than its level.
"""

from __future__ import annotations

from math import asin, atan2, cos, radians, sin
from typing import Final

from kvagents.energy.times import DAY_S

J2000: Final = 946728000
DIFFUSE: Final = 0.12
"""Light from the sky on a level surface, relative to the beam."""
PERFORMANCE_RATIO: Final = 0.85


def direction(time: float, place: tuple[float, float]) -> tuple[float, float, float]:
    """The unit vector towards the sun: east, north, up."""
    days = (time - J2000) / DAY_S
    anomaly = radians(357.528 + 0.9856003 * days)
    obliquity = radians(23.436)
    latitude = radians(place[0])
    ecliptic = radians(280.460 + 0.9856474 * days + 1.915 * sin(anomaly) + 0.020 * sin(2 * anomaly))
    declination = asin(sin(obliquity) * sin(ecliptic))
    ascension = atan2(cos(obliquity) * sin(ecliptic), cos(ecliptic))
    hour_angle = radians(280.46062 + 360.98564737 * days + place[1]) - ascension
    meridian = cos(declination) * cos(hour_angle)
    return (
        -cos(declination) * sin(hour_angle),
        cos(latitude) * sin(declination) - sin(latitude) * meridian,
        sin(latitude) * sin(declination) + cos(latitude) * meridian,
    )


def clear_sky(time: float, place: tuple[float, float], tilt: float, azimuth: float) -> float:
    """Output as a share of peak power. Angles are degrees; azimuth 180 faces south."""
    east, north, up = direction(time, place)
    if up <= 0:
        return 0.0
    tilt, azimuth = radians(tilt), radians(azimuth)
    beam: float = 1.353 * 0.7 ** (up**-0.678)
    incidence = sin(tilt) * (east * sin(azimuth) + north * cos(azimuth)) + cos(tilt) * up
    return PERFORMANCE_RATIO * beam * (max(incidence, 0) + DIFFUSE * (1 + cos(tilt)) / 2)

"""Converts numbers between units of the same quantity. Pure."""

from __future__ import annotations

from collections.abc import Callable
from functools import lru_cache
from typing import Any, Final

from .kinds import kinds

_FAMILIES: Final[tuple[dict[str, float], ...]] = (
    {"mW": 1e-3, "W": 1, "kW": 1e3, "MW": 1e6},
    {"Wh": 1, "kWh": 1e3, "MWh": 1e6, "MJ": 1e6 / 3600, "GJ": 1e9 / 3600},
    {"°C": 1, "°F": 5 / 9},
    {"mV": 1e-3, "V": 1, "kV": 1e3},
    {"mA": 1e-3, "A": 1},
    {"Pa": 1, "hPa": 100, "mbar": 100, "kPa": 1e3, "bar": 1e5, "psi": 6894.757, "inHg": 3386.389},
    {"mL": 1e-3, "L": 1, "l": 1, "m³": 1e3, "ft³": 28.316846592, "gal": 3.785411784},
    {"L/h": 1, "l/h": 1, "L/min": 60, "l/min": 60, "m³/h": 1e3},
    {"mm": 1e-3, "cm": 1e-2, "m": 1, "km": 1e3, "in": 0.0254},
    {"m/s": 1, "km/h": 1 / 3.6, "mph": 0.44704},
    {"ms": 1e-3, "s": 1, "min": 60, "h": 3600, "d": 86_400},
    {"lx": 1, "lux": 1, "klx": 1e3},
    {"g": 1e-3, "kg": 1, "lb": 0.45359237},
    {"Hz": 1, "kHz": 1e3},
    {"dB": 1, "dBA": 1},
)
CELSIUS: Final = "°C"
FAHRENHEIT: Final = "°F"
DEGREES: Final = (CELSIUS, FAHRENHEIT)
_ZERO: Final = {FAHRENHEIT: 32}

Convert = Callable[[Any], Any]


@lru_cache(256)
def scale_between(old: str | None, new: str | None) -> float | None:
    """Return the factor from one unit to another, or None unless they measure the same quantity."""
    if old is None or new is None:
        return None
    for family in _FAMILIES:
        if old in family and new in family:
            return float(f"{family[old] / family[new]:.15g}")
    return 1 if old == new else None


@lru_cache(256)
def conversion(old: str | None, new: str | None, *, is_difference: bool = False) -> Convert | None:
    """Return a function that converts between two units, or None if that is impossible or unnecessary.

    The function returns anything but a number unchanged. A difference of 10 °C is one of 18 °F.
    """
    family = next((family for family in _FAMILIES if old in family and new in family), None)
    if family is None or old is None or new is None or old == new:
        return None
    factor, before, after = family[old] / family[new], _ZERO.get(old, 0), _ZERO.get(new, 0)
    if is_difference:
        before = after = 0
    # Twelve digits drop the rounding noise, which would spoil compression.
    return lambda value: float(f"{(value - before) * factor + after:.12g}") if type(value) in (int, float) else value


@lru_cache(256)
def is_known_unit(unit: str) -> bool:
    """Return True for a unit that is spelled as the conversions and the kinds spell it."""
    return any(unit in family for family in _FAMILIES) or any(unit == kind.unit for kind in kinds().values())


def unit_in_force(of_kind: str | None, given: str | None) -> str | None:
    """Return the unit of a value. Its kind's unit applies, unless another unit of the same quantity is `given`."""
    return given if of_kind is None or conversion(given, of_kind) is not None else of_kind

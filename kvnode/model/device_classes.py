"""Finds the kind of a value from the device class and unit that Home Assistant or an announcement gives. Pure."""

from __future__ import annotations

from typing import Any, Final, NamedTuple

from .kinds import COUNTER, kinds
from .sources import ALWAYS_CHANGING
from .units import Convert, conversion

BINARY_KINDS: Final = {
    "door": "open", "garage_door": "open", "window": "open", "opening": "open", "motion": "motion",
    "presence": "presence", "occupancy": "presence", "moisture": "leak", "smoke": "smoke", "running": "running",
    "moving": "running", "battery": "problem", "carbon_monoxide": "problem", "cold": "problem", "gas": "problem",
    "heat": "problem", "problem": "problem", "safety": "problem", "tamper": "problem",
}  # fmt: skip
"""The kinds of binary sensors. Their ``battery`` is true when the battery is low."""
MEASUREMENT: Final = "measurement"
"""The state class of a sensor that measures something at present."""
HALF_OPEN: Final = 50
"""The position of a cover that reports none, while it moves or after it has stopped on its way. It is not closed."""
_MORE_KINDS: Final[dict[str, tuple[str, ...]]] = {"moisture": ("percent",), "volume": ("volume",)}
_AIR_UNITS: Final = frozenset({"hPa", "mbar", "inHg"})
_SPELLINGS: Final = {"lux": "lx", "ºC": "°C"}


def spelled(unit: str) -> str:
    """Return a unit as the kinds spell it."""
    return _SPELLINGS.get(unit, unit).replace("\N{GREEK SMALL LETTER MU}", "\N{MICRO SIGN}")


def _same(value: Any) -> Any:
    return value


class Meaning(NamedTuple):
    """A number's kind, or else its unit, and the conversions between the device's unit and the tree's."""

    kind: str | None
    unit: str | None = None
    to_tree: Convert = _same
    to_device: Convert = _same
    may_be_target: bool = False
    """True for a temperature or a humidity that is not announced as a measurement, so its silence means nothing."""


def meaning_of(device_class: str, unit: str, *, is_setting: bool = False, state_class: str = "") -> Meaning:
    """Return the meaning of a number. It has a kind only if it can be given in that kind's unit.

    A setting or a level, such as the energy in a battery, is never a meter.
    """
    unit = spelled(unit)
    for name in _candidates(device_class, unit, is_setting):
        kind = kinds()[name]
        to_tree, to_device = conversion(unit, kind.unit), conversion(kind.unit, unit)
        if not unit or unit == kind.unit or to_tree is not None:
            is_level = kind.record == COUNTER and (is_setting or state_class == MEASUREMENT)
            is_measured = state_class == MEASUREMENT and not is_setting
            may_be_target = name in ALWAYS_CHANGING and not is_measured
            meaning = Meaning(None, kind.unit) if is_level else Meaning(name, may_be_target=may_be_target)
            return meaning._replace(to_tree=to_tree or _same, to_device=to_device or _same)
    return Meaning(None, unit or None)


def _candidates(device_class: str, unit: str, is_setting: bool) -> tuple[str, ...]:
    if (device_class, unit) == ("power_factor", "%"):  # EMS-ESP gives every percentage this class
        return ("percent",)
    if device_class == "pressure":
        return ("air_pressure" if unit in _AIR_UNITS else "pressure",)
    if device_class == "temperature":  # a difference in kelvin fits neither
        return ("setpoint" if is_setting else "temperature",)
    numbers = (kind for kind in kinds().values() if kind.type == "number")
    found = tuple(kind.name for kind in numbers if kind.hass and kind.hass.device_class == device_class)
    return found or _MORE_KINDS.get(device_class, ())

"""Finds the kind of a value from Home Assistant's device class and unit."""

from __future__ import annotations

from typing import Any, Final, NamedTuple

from kvnode.data.kinds import kinds
from kvnode.data.units import Convert, conversion

BINARY_KINDS: Final = {
    "door": "open", "garage_door": "open", "window": "open", "opening": "open", "motion": "motion",
    "presence": "presence", "occupancy": "presence", "moisture": "leak", "smoke": "smoke", "running": "running",
    "moving": "running", "battery": "problem", "carbon_monoxide": "problem", "cold": "problem", "gas": "problem",
    "heat": "problem", "problem": "problem", "safety": "problem", "tamper": "problem",
}  # fmt: skip
"""The kinds of binary sensors. Their ``battery`` is true when the battery is low."""
_MORE_KINDS: Final[dict[str, tuple[str, ...]]] = {"moisture": ("percent",), "volume": ("volume",)}
_AIR_UNITS: Final = frozenset({"hPa", "mbar", "inHg"})
_SPELLINGS: Final = {"\N{GREEK SMALL LETTER MU}g/m³": "\N{MICRO SIGN}g/m³", "lux": "lx", "ºC": "°C"}
_LINEAR: Final[dict[tuple[str, str | None], tuple[float, float]]] = {
    ("d", "s"): (86_400, 0), ("g", "kg"): (0.001, 0),
    ("lb", "kg"): (0.45359237, 0), ("kHz", "Hz"): (1_000, 0), ("gal", "m³"): (0.003785411784, 0), ("dBA", "dB"): (1, 0),
}  # fmt: skip
"""Factor and offset for the units that :mod:`kvnode.data.units` does not convert."""


def _same(value: Any) -> Any:
    return value


class Meaning(NamedTuple):
    """A number's kind, or else its unit, and the conversions between the device's unit and the tree's."""

    kind: str | None
    unit: str | None = None
    to_tree: Convert = _same
    to_device: Convert = _same


def meaning_of(device_class: str, unit: str, *, is_setting: bool = False) -> Meaning:
    """Return the meaning of a number. It has a kind only if it can be given in that kind's unit."""
    unit = _SPELLINGS.get(unit, unit)
    if (device_class, unit) == ("power_factor", "%"):  # EMS-ESP gives every percentage this class
        names = ["percent"]
    elif (device_class, unit) == ("temperature", "K"):  # heating systems give differences in kelvin
        names = []
    elif device_class == "pressure":
        names = ["air_pressure" if unit in _AIR_UNITS else "pressure"]
    elif device_class == "temperature":
        names = ["setpoint" if is_setting else "temperature"]
    else:
        sensors = (kind for kind in kinds().values() if kind.type == "number" and kind.hass and device_class)
        names = [kind.name for kind in sensors if kind.hass and kind.hass.device_class == device_class]
    for name in names or _MORE_KINDS.get(device_class, ()):
        wanted = kinds()[name].unit
        if not unit or unit == wanted:
            return Meaning(name)
        if (to_tree := conversion(unit, wanted)) and (to_device := conversion(wanted, unit)):
            return Meaning(name, None, to_tree, to_device)
        if (unit, wanted) in _LINEAR:
            return _linear(name, *_LINEAR[unit, wanted])
    return Meaning(None, unit or None)


def _linear(kind: str, factor: float, offset: float) -> Meaning:
    return Meaning(
        kind, None, lambda value: round(value * factor + offset, 9), lambda value: round((value - offset) / factor, 9)
    )

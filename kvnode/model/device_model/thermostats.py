"""Decides which setpoint of a thermostat is meant, and which standard mode is nearest to one of its own.

A thermostat has one ``setpoint``, or a range: it heats up to ``setpoint_low``, and cools down to ``setpoint_high``.
Some have all three, and use the range only while they may both heat and cool.
"""

from __future__ import annotations

from collections.abc import Collection
from typing import TYPE_CHECKING, Final

if TYPE_CHECKING:
    from kvnode.model.point import Point

SETPOINT: Final = "setpoint"
HEATING: Final = "setpoint_low"
COOLING: Final = "setpoint_high"
RANGE: Final = (HEATING, COOLING)
LABELS: Final = {HEATING: "Heat to", COOLING: "Cool to"}
BY_MODE: Final = {"heat": (HEATING,), "cool": (COOLING,), "auto": RANGE, "heat_cool": RANGE}
USUAL_MODES: Final = ("off", "heat", "cool", "auto", "dry", "fan_only")
"""The modes of a thermostat that lists none."""
STANDARD_MODES: Final = (*USUAL_MODES, "heat_cool")
"""The modes that Home Assistant knows."""
HVAC_MODE: Final = "hvac_mode"
"""The device class of KNX's type 20.102. Such a point lists no options, since it also takes a mode's number."""
HVAC_MODES: Final = ("auto", "comfort", "standby", "economy", "building_protection")
NEAREST_MODES: Final = {
    **dict.fromkeys(("building_protection", "frost_protection"), "off"),
    **dict.fromkeys(("emergency_heat", "emergency_heating", "emergency_steam_mode"), "heat"),
    **dict.fromkeys(("heating", "maximum_heating_mode", "morning_warmup"), "heat"),
    **dict.fromkeys(("emergency_cool_mode", "precool", "precooling", "free_cool", "ice"), "cool"),
    **{mode: mode for mode in STANDARD_MODES},
    "cooling": "cool",
    "dehumidification": "dry",
    "night_purge": "fan_only",
    "fan": "fan_only",
}
"""The further names are mostly those of KNX and Zigbee."""


def modes_of(point: Point) -> tuple[str, ...]:
    """Return the modes that a point lists, or that follow from its class. It is empty if they are unknown."""
    is_hvac_mode = point.source is not None and point.source.device_class == HVAC_MODE
    return point.options or (HVAC_MODES if is_hvac_mode else ())


def has_range(parts: Collection[str]) -> bool:
    """Return True if both ends of a range are among the names of these parts."""
    return HEATING in parts and COOLING in parts


def setpoints_in(mode: object, parts: Collection[str]) -> tuple[str, ...]:
    """Return the names of the setpoints that count in a mode. A mode such as ``off`` favours neither end of a range."""
    of_mode = BY_MODE.get(str(mode))
    if not has_range(parts):
        return (SETPOINT,) if SETPOINT in parts else ()
    if SETPOINT in parts and of_mode != RANGE:
        return (SETPOINT,)
    return of_mode or RANGE


def standard_mode(mode: str, options: Collection[str]) -> str:
    """Return the standard mode that is nearest to one of a thermostat with these `options`.

    A mode such as ``eco`` says only that it runs. That is ``heat`` if it cannot cool, and otherwise ``auto``.
    """
    if mode.lower() in NEAREST_MODES:
        return NEAREST_MODES[mode.lower()]
    can_cool = any(NEAREST_MODES.get(option.lower()) in ("cool", "heat_cool") for option in options)
    return "auto" if can_cool else "heat"


def modes_by_standard(options: Collection[str]) -> dict[str, str]:
    """Return the option that each standard mode selects: its namesake, or else the first that is shown as it."""
    modes: dict[str, str] = {}
    for option in options:
        standard = standard_mode(option, options)
        if standard not in modes or option.lower() == standard:
            modes[standard] = option
    return modes

"""Decides which setpoint of a thermostat is meant.

A thermostat has one ``setpoint``, or a range: it heats up to ``setpoint_low``, and cools down to ``setpoint_high``.
Some have all three, and use the range only while they may both heat and cool.
"""

from __future__ import annotations

from collections.abc import Collection
from typing import Final

SETPOINT: Final = "setpoint"
HEATING: Final = "setpoint_low"
COOLING: Final = "setpoint_high"
RANGE: Final = (HEATING, COOLING)
LABELS: Final = {HEATING: "Heat to", COOLING: "Cool to"}
BY_MODE: Final = {"heat": (HEATING,), "cool": (COOLING,), "auto": RANGE, "heat_cool": RANGE}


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

"""Each mode of a thermostat, and how the clients that know fewer modes show it."""

from __future__ import annotations

from tests.family.things import rows
from tests.family.things.rows import Row

MODES = ("off", "heat", "cool", "auto", "heat_cool", "dry", "fan_only", "emergency_heating", "sleep")
"""The standard ones, and two of Zigbee's."""
_IN_APPLE_HOME = {"heat_cool": "auto", "dry": "cool", "fan_only": "cool", "emergency_heating": "heat", "sleep": "auto"}
_IN_HOME_ASSISTANT = {"emergency_heating": "heat", "sleep": "auto"}
POINT = "home.shed_climate"


def shown_by(client: str, mode: str) -> str:
    nearest = {rows.APPLE: _IN_APPLE_HOME, rows.HASS: _IN_HOME_ASSISTANT}
    return nearest.get(client, {}).get(mode, mode)


def chosen_by(client: str, shown: str) -> str:
    """Return the mode that the device gets. Apple's auto means heating and cooling."""
    return "heat_cool" if (client, shown) == (rows.APPLE, "auto") else shown


ROW = Row(
    "mode",
    "Shed climate",
    POINT,
    POINT,
    values=MODES,
    words=tuple(f"^{mode.replace('_', ' ')}(?! cool)" for mode in MODES),
    apple=("HEATING_COOLING_TARGET",) * 2,
    apple_values=(0, 1, 2, 3),
    outputs=(POINT,),
)

"""Holds a command back while a thermostat is in frost or heat protection."""

from __future__ import annotations

from typing import Final

from kvagents.framework import Failed
from kvagents.knx.thermostat_point import FROST_CELSIUS, PROTECTION, ThermostatPoint, is_protective
from kvnode.data.errors import Severity

NEARBY_K: Final = 3.0
"""A goal this close to such a setpoint is tried anyway: a garage may be kept at 8 °C."""


class Protection:
    """Judges by the setpoint whether a thermostat protects the building."""

    def __init__(self, device: ThermostatPoint) -> None:
        self._device: Final = device

    def may_be_protecting(self, goal: float) -> bool:
        """Return True if the setpoint looks like protection, and the goal does not."""
        return (
            is_protective(self._device.setpoint)
            and not is_protective(goal)
            and abs(goal - self._device.setpoint) > NEARBY_K
        )

    def has_jumped_to_protection(self, goal: float) -> bool:
        """Return True if there is evidence of protection beyond the setpoint itself."""
        device = self._device
        is_known = device.point.path in device.link.outputs.absent
        has_jumped = device.former_setpoint is not None and self.may_be_protecting(device.former_setpoint)
        return (is_known or has_jumped) and self.may_be_protecting(goal)

    def await_end_of_protection(self, goal: float) -> Failed:
        """Count the thermostat as away, so that it gets the wish or hold in force when the window is shut."""
        device = self._device
        danger = "frost" if device.setpoint <= FROST_CELSIUS else "heat"
        message = (
            f"the thermostat is in {danger} protection at {device.setpoint:g} °C, and cannot be set to {goal:g} °C: "
            "shut the window, or change its mode"
        )
        device.link.outputs.away(device.point.path, message)
        device.link.failed(device.point.path / PROTECTION, "unavailable", message, Severity.WARNING)
        return Failed("unavailable", message)

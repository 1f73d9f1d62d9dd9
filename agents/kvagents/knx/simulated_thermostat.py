"""A simulated room thermostat. Pure.

Its habits are parameters of real ones, as described in the manuals of MDT's heating actuator AKH and Gira's 2139 00.
"""

from __future__ import annotations

from dataclasses import dataclass
from typing import Final

from kvagents.knx.datapoints import Datapoint, Payload, address_number

SETPOINT: Final = address_number("3/0/2")
COMMAND: Final = address_number("3/0/3")
SHIFT: Final = address_number("3/0/4")
_CELSIUS: Final = Datapoint("9.001")


@dataclass
class Thermostat:
    """It reports its present setpoint at `SETPOINT`, and its shift at `SHIFT`.

    `dpt` says what it takes at `COMMAND`: one step (1.007), a count of steps (6.010), a shift in kelvin (9.002), or
    its comfort setpoint (9.001).
    """

    dpt: str = "6.010"
    step_k: float = 0.5
    limit_k: float = 5.0
    night_reduction_k: float = 3.0
    frost_celsius: float = 7.0
    reports_shift: bool = True
    sends_changes: bool = True
    """If False, it only answers read requests."""
    keeps_shift: bool = True
    """If False, a change of mode clears the shift."""
    night_celsius: float | None = None
    """If set, the night has a setpoint of its own, which follows neither the comfort setpoint nor the shift."""
    wakes: bool = False
    """If True, any write ends the night mode."""
    range_celsius: tuple[float, float] = (7, 35)

    comfort: float = 21.0
    shift_k: float = 0.0
    mode: str = "comfort"

    @property
    def setpoint(self) -> float:
        """The temperature to which it heats."""
        if self.mode == "frost":
            return self.frost_celsius
        if self.mode == "night" and self.night_celsius is not None:
            return self.night_celsius
        reduction_k = self.night_reduction_k if self.mode == "night" else 0.0
        return round(self.comfort - reduction_k + self.shift_k, 2)

    def change_mode(self, mode: str) -> None:
        """Switch to ``comfort``, ``night``, or ``frost`` as an open window does."""
        self.mode = mode
        if not self.keeps_shift:
            self.shift_k = 0.0

    def states(self) -> dict[int, Payload]:
        """Return the values at its status addresses."""
        states = {SETPOINT: _CELSIUS.encode(self.setpoint)}
        if self.reports_shift and self.dpt == "6.010":
            states[SHIFT] = Datapoint("6.010").encode(round(self.shift_k / self.step_k))
        elif self.reports_shift:
            states[SHIFT] = Datapoint("9.002").encode(self.shift_k)
        return states

    def obey(self, payload: Payload) -> dict[int, Payload]:
        """Take a write to `COMMAND`, in any mode, and return the reports that it causes."""
        before = self.states()
        try:
            value = Datapoint(self.dpt).decode(payload)
        except ValueError:
            return {}
        if self.wakes and self.mode == "night":
            self.mode = "comfort"
        if self.dpt == "9.001":
            lowest, highest = self.range_celsius
            self.comfort = min(max(value, lowest), highest)
            shift_k = 0.0
        elif self.dpt == "1.007":
            shift_k = self.shift_k + (self.step_k if value else -self.step_k)
        else:
            shift_k = value * self.step_k if self.dpt == "6.010" else value
        self.shift_k = round(min(max(shift_k, -self.limit_k), self.limit_k), 2)
        if not self.sends_changes:
            return {}
        return {address: state for address, state in self.states().items() if state != before[address]}

"""A heating circuit: room target, supply temperature, pump and mixer. Pure."""

from __future__ import annotations

import math
from typing import Final

from kvagents.energy.heat.config import FROST, Circuit
from kvagents.energy.heat.inputs import Readings, Setpoints
from kvagents.energy.heat.manual import Manual
from kvagents.energy.times import HOUR_S
from kvagents.framework.control import Gains, Pid, clamp

RADIATOR_EXPONENT: Final = 1.3
ROOM_GAIN: Final = 6
INTEGRAL_PER_H: Final = 0.4
INTEGRAL_RANGE: Final = (-8, 8)
SLOPE_RANGE: Final = (0.1, 2)
PREHEAT_BOOST: Final = 3
SMOOTHING_S: Final = 600
FROST_SUPPLY: Final = 35


def curve(room: float, outside: float, highest: float, coldest: float) -> float:
    """The supply temperature that holds `room`. It reaches `highest` when it is `coldest` outside."""
    if outside >= room:
        return room
    return room + (highest - room) * math.pow((room - outside) / (room - coldest), 1 / RADIATOR_EXPONENT)


class CircuitControl:
    """Controls a circuit. `target` is the room setpoint, `supply` the mixer's, and `demand` the smoothed `supply`.

    It learns `integral`, the error of the curve, and `slope`, how many kelvins an hour the rooms gain in the morning.
    """

    def __init__(self, circuit: Circuit) -> None:
        self.circuit = circuit
        self.manual: Final = Manual()
        self.integral = 0.0
        self.slope = 0.25
        self.target = self.supply = self.demand = 0.0
        self.deficit: float | None = None
        self.is_on = self.is_preheating = self.is_frost = False
        self._mixer: Final = Pid(Gains(kp=1, ki=1 / 60))

    def configure(self, circuit: Circuit) -> None:
        """Go on with edited attributes. A lower `max` applies at once."""
        self.circuit = circuit
        self.demand = min(self.demand, circuit.max)

    def step(self, room: float | None, outside: float, mode: str, reserve: float, local: float, dt: float) -> None:
        """Update the heat demand. `reserve`, up to 1, is the share of the usual slope that the source can deliver."""
        circuit = self.circuit
        self.target = target = self._target(room, mode, reserve, local)
        supply = curve(target, outside, circuit.max, circuit.min)
        if room is None:
            self.deficit = None
            self.is_frost = False
            self.is_on = outside < target - (3 if self.is_on else 4)
        else:
            self.deficit = deficit = target - room
            if self.is_on and -1 < deficit < 1 and not self.is_preheating and mode != "off":
                self.integral = clamp(self.integral + INTEGRAL_PER_H * deficit * dt / HOUR_S, *INTEGRAL_RANGE)
            supply += ROOM_GAIN * deficit + self.integral
            if self.is_preheating and deficit > -0.1:
                supply += PREHEAT_BOOST
            self.is_frost = room < (FROST + 0.5 if self.is_frost else FROST)
            lift, excess = (1, 0.6) if self.is_on else (3, 0.3)
            self.is_on = self.is_frost or (supply > target + lift and room < target + excess)
        self.supply = supply = min(max(supply, FROST_SUPPLY if self.is_frost else 20), circuit.max)
        self.demand += (supply - self.demand) * (dt / SMOOTHING_S if self.demand else 1)

    def _target(self, room: float | None, mode: str, reserve: float, local: float) -> float:
        targets = self.circuit.targets
        was_preheating = self.is_preheating
        self.is_preheating = False
        if mode != "auto":
            return targets[mode]
        if wait_s := self.circuit.times.until_day_s(local):
            ramp = targets["day"] - self.slope * reserve * wait_s / HOUR_S
            self.is_preheating = ramp > targets["night"]
            return max(ramp, targets["night"])
        if was_preheating and room is not None:
            self.slope = clamp(self.slope * (0.85 if room < targets["day"] - 0.3 else 1.03), *SLOPE_RANGE)
        return targets["day"]

    def setpoints(self, readings: Readings, hot: float | None, must_flow: bool, dt: float) -> Setpoints:
        """Set pump and mixer. `hot` is the temperature before the mixer; `must_flow` runs the pump for a source."""
        self.manual.command = is_pumping = self.is_on or must_flow
        supply, back = readings.get("supply"), readings.get("return")
        goal = self.supply if self.is_on else self.circuit.max
        if not is_pumping and not self.manual.is_active:
            position = 0.0
        else:
            goal = goal if is_pumping else self.supply
            back = goal - 8 if back is None else back
            position = 30 if hot is None else clamp(100 * (goal - back) / max(2, hot - back), 0, 100)
            if supply is not None:
                position = self._mixer.step(goal, supply, dt, position)
        mixer: Setpoints = {"mixer": round(position)}
        return mixer if self.manual.is_active and not must_flow else {"pump": is_pumping, **mixer}

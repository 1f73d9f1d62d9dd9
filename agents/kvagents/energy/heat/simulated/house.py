"""A house with one circuit of radiators, plumbed as its configuration says."""

from __future__ import annotations

import math
from collections import deque
from collections.abc import Mapping
from typing import Any, Final

from kvagents.energy.heat.config import Plant, Source, read_plant
from kvagents.energy.heat.inputs import Setpoints
from kvagents.energy.heat.simulated.devices import STEP_H, STEP_S, WATER, Boiler, Heater, HeatPump, Tank
from kvagents.energy.heat.simulated.winter import Winter
from kvagents.framework import Config
from kvagents.framework.control import clamp
from kvnode.core.path import Path

LOSS: Final = 0.22
"""kW per kelvin."""
MASS: Final = 10
RADIATORS: Final = 16.2
"""kW at 50 K above the room."""
CIRCUIT_FLOW: Final = 0.8
FAIL_SAFE: Final[Setpoints] = {"on": False, "pump": 100, "water": False, "mixer": 30}
ROOT: Final = "agent.heat.home"
_HOME: Final[Mapping[str, Mapping[str, Any]]] = {
    "agent": {"dest": "home.heating", "outside": "home.outside.temp", "plan": "home.energy.plan"},
    "pump": {"type": "heat_pump", "at": "home.heat_pump", "max": 60},
    "pellet": {"type": "boiler", "at": "home.pellet", "max": 75, "below": 1},
    "buffer": {"type": "buffer", "at": "home.buffer"},
    "water": {"type": "water", "target": 55, "hygiene": "7d"},
    "rooms": {
        "type": "circuit",
        "at": "home.radiators",
        "room": "home.living.temp",
        "times": {"mon-fri": "05:30-21:30", "sat-sun": "07:00-23:00"},
    },
}


def home_entries(**changes: Mapping[str, Any] | None) -> dict[str, Any]:
    """The configuration of the example plant, with attributes changed by part. None removes a part."""
    return {
        ROOT if name == "agent" else f"{ROOT}.{name}": {**_HOME.get(name, {}), **given}
        for name, given in {**_HOME, **changes}.items()
        if given is not None
    }


def plant_of(entries: Mapping[str, Any]) -> Plant:
    """The plant that these entries describe. Raises ValueError."""
    plant, problems = read_plant(Config(Path.parse(ROOT), {Path.parse(path): one for path, one in entries.items()}))
    if plant is None:
        raise ValueError("; ".join(map(str, problems)))
    return plant


class House:
    """Outputs without a setpoint take :data:`FAIL_SAFE`, and those in `by_hand` ignore theirs.

    Without a buffer, sources feed the radiators directly, and the top of the tank serves as the hot water cylinder.
    """

    def __init__(self, plant: Plant, winter: Winter, time: float = 0) -> None:
        self.winter: Final = winter
        self.time = time
        self.heaters: Final[dict[str, Heater]] = {
            one.name: Boiler(one.fuel == "pellets") if one.fuel else HeatPump() for one in plant.all(Source)
        }
        self.tank: Final = Tank()
        self.by_hand: Final[dict[str, Setpoints]] = {name: {} for name in (*self.heaters, "rooms")}
        self.air, self.forecast, self._gains = winter.at(time)
        self.room = 20.5
        self.radiators = 30.0
        self._mixer = 0.0
        self.electricity = self.water_kwh = self.cold_water_s = 0.0
        self._has_buffer: Final = any(part.type == "buffer" for part in plant.parts)
        self._draws: Final = deque(draw for draw in winter.draws if draw[0] >= time)

    def step(self, setpoints: Mapping[str, Setpoints]) -> dict[str, dict[str, Any]]:
        """Advance by one step and return the readings of each part."""
        self.time += STEP_S
        if self.time % 300 == 0:
            self.air, self.forecast, self._gains = self.winter.at(self.time)
        outputs = {name: {**FAIL_SAFE, **setpoints.get(name, {}), **hand} for name, hand in self.by_hand.items()}
        readings = {name: self._source(one, outputs[name], outputs["rooms"]) for name, one in self.heaters.items()}
        readings["rooms"] = self._rooms(outputs["rooms"])
        if self._draws and self.time >= self._draws[0][0]:
            self._tap()
        self.tank.settle()
        water, heat, mid, low = map(_measure, self.tank.layers)
        readings["buffer"] = {"water": water, "heat": heat, "mid": mid, "low": low}
        readings["water"] = {} if self._has_buffer else {"temp": water}
        return readings

    def _source(self, heater: Heater, outputs: Setpoints, circuit: Setpoints) -> dict[str, Any]:
        is_boiler = type(heater) is Boiler
        if self._has_buffer or outputs["water"]:
            if is_boiler and self._has_buffer:
                inlet, outlet = 0, 3
            elif outputs["water"]:
                inlet, outlet = 0, 1
            else:
                inlet, outlet = 1, 3
            temp, flow = heater.step(outputs, self.tank.layers[outlet], self.air)
            if flow:
                self.tank.flush(inlet, outlet, temp, flow)
        else:
            temp, flow = heater.step({**outputs, "pump": 100 if circuit["pump"] else 0}, self.radiators, self.air)
            self.radiators += STEP_H * flow * WATER * (temp - self.radiators) / 0.25
        readings = {
            "out": _measure(heater.out),
            "in": _measure(heater.inlet),
            "flow": _measure(heater.flow),
            "power": int(1000 * heater.power),
            "on": outputs["on"],
            "pump": outputs["pump"],
        }
        if not is_boiler:
            readings["ice"] = heater.defrost_s > 0 and heater.on_s > 0
        return readings

    def _rooms(self, outputs: Setpoints) -> dict[str, Any]:
        self._mixer += clamp(outputs["mixer"] / 100 - self._mixer, -STEP_S / 120, STEP_S / 120)
        supply = back = mean = self.radiators
        if outputs["pump"] and self._has_buffer:
            supply += (self.tank.layers[1] - mean) * self._mixer / (2 - self._mixer)
            back = 2 * mean - supply
            self.tank.flush(inlet=3, outlet=1, temp=back, flow=CIRCUIT_FLOW * self._mixer)
        emitted = RADIATORS * math.pow(max(0, mean - self.room) / 50, 1.3)
        self.radiators += STEP_H * (CIRCUIT_FLOW * WATER * (supply - back) - emitted) / 0.25
        self.room += STEP_H * (emitted + self._gains - LOSS * (self.room - self.air)) / MASS
        self.electricity += STEP_H * (0.045 if outputs["pump"] else 0.015)
        pump = bool(outputs["pump"])
        return {"room": _measure(self.room), "supply": _measure(supply), "return": _measure(back), "pump": pump}

    def _tap(self) -> None:
        """Mains water at 10 °C is heated to 45 °C, or to 4 K below the top layer."""
        (_, end, litres) = self._draws[0]
        top = self.tank.layers[0]
        power = litres * 0.06 * WATER * clamp(top - 14, 0, 35)
        self.tank.flush(inlet=3, outlet=0, temp=22, flow=power / WATER / max(10, top - 22))
        self.water_kwh += power * STEP_H
        if top - 4 < 45:
            self.cold_water_s += STEP_S
        if self.time >= end:
            self._draws.popleft()


def _measure(value: float) -> float:
    return (value * 10 + 0.5) // 1 / 10  # much faster than round()

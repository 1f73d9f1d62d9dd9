"""Runs the controller and the simulated house in a closed loop, and measures comfort and cost."""

from __future__ import annotations

import math
from typing import Any, Final, NamedTuple

from kvagents.energy.heat.config import Circuit, Plant
from kvagents.energy.heat.controller import HeatController
from kvagents.energy.heat.inputs import Inputs, Setpoints
from kvagents.energy.heat.simulated.devices import BOILER_EFFICIENCY, STEP_S, WATER, capacity, cop, icing
from kvagents.energy.heat.simulated.house import CIRCUIT_FLOW, LOSS, MASS, RADIATORS, House
from kvagents.energy.heat.simulated.winter import START, Winter
from kvagents.energy.times import DAY_S, HOUR_S

POWER_PRICE: Final = 0.28
FUEL_PRICE: Final = 0.08


class Result(NamedTuple):
    """`cold_room_h` is the time more than 0.5 K below target, `cold_water_min` the time drawn below 45 °C."""

    cold_room_h: float
    cold_water_min: float
    starts_a_day: dict[str, float]
    cost: float
    ideal_cost: float
    dry_s: float
    hottest: dict[str, float]


class Simulation:
    """Begins on `day` of the winter. Rooms are judged from the second day on, since the house starts out cool."""

    def __init__(self, plant: Plant, winter: Winter, day: float = 0) -> None:
        self._began: Final = round(day * 24) * HOUR_S
        self._rooms: Final = plant.all(Circuit)[0]
        self.house: Final = House(plant, winter, self._began)
        self.controller = HeatController(plant, self._began, START + self._began)
        self.setpoints: dict[str, Setpoints] = {}
        self.inputs = Inputs({})
        self._cold_s = 0

    def run(self, seconds: float) -> None:
        """Advance the simulation."""
        house = self.house
        inputs = self.inputs
        for _ in range(round(seconds / STEP_S)):
            readings = house.step(self.setpoints)
            inputs.outside = house.air
            inputs.forecast = house.forecast
            self.setpoints = self.control(readings)
            is_sampled = house.time % 60 == 0 and house.time > self._began + DAY_S
            if is_sampled and house.room < self._target(house.time) - 0.5:
                self._cold_s += 60

    def control(self, readings: dict[str, dict[str, Any]]) -> dict[str, Setpoints]:
        """One step of the controller. Override it to inject faults."""
        self.inputs.parts = readings
        return self.controller.step(self.inputs, self.house.time, START + self.house.time)

    def result(self) -> Result:
        """The figures so far."""
        house = self.house
        heaters = self.house.heaters
        days = (house.time - self._began) / DAY_S
        electricity = house.electricity + sum(one.electricity for one in heaters.values())
        return Result(
            round(self._cold_s / HOUR_S, 1),
            round(house.cold_water_s / 60),
            {name: round(one.starts / days, 2) for name, one in heaters.items()},
            round(electricity * POWER_PRICE + sum(one.fuel for one in heaters.values()) * FUEL_PRICE, 2),
            round(self._ideal_cost(), 2),
            sum(one.dry_s for one in heaters.values()),
            {name: round(one.hottest, 1) for name, one in heaters.items()},
        )

    def _target(self, time: float) -> float:
        return self._rooms.targets["night" if self._rooms.times.until_day_s(START + time) else "day"]

    def _ideal_cost(self) -> float:
        """The cost with exact room temperatures, the cheaper source in each hour, and no losses except defrosting."""
        winter = self.house.winter
        hours = range(self._began // HOUR_S, int(self.house.time // HOUR_S))
        room = 20.5
        cost = 0.0
        by_boiler = FUEL_PRICE / BOILER_EFFICIENCY
        for hour in hours:
            air = winter.air[hour]
            room += (winter.gains[hour] - LOSS * (room - air)) / MASS
            goal = max(self._target((hour + 1 + ahead) * HOUR_S) - 0.25 * ahead for ahead in range(12))
            heat = max(0, goal - room) * MASS
            room = max(goal, room)
            supply = room + 50 * math.pow(heat / RADIATORS, 1 / 1.3) + heat / (2 * CIRCUIT_FLOW * WATER)
            by_pump = POWER_PRICE / cop(air, supply + 1) / (1 - 0.07 * icing(air))
            cost += heat * (min(by_pump, by_boiler) if heat <= capacity(air, supply) else by_boiler)
            cost += self.house.water_kwh / len(hours) * min(POWER_PRICE / cop(air, 51), by_boiler)
        return cost

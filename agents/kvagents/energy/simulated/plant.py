"""The hardware of the simulated home: cells, relay, hybrid inverter, meter and wallbox. Pure."""

from __future__ import annotations

import math
from bisect import bisect_right
from collections.abc import Iterator
from random import Random
from typing import Any, Final

from kvagents.energy.plan import Losses
from kvagents.energy.simulated.cars import MIN_CURRENT, SimulatedCar
from kvagents.energy.simulated.scenario import HOME, Scenario
from kvagents.energy.times import HOUR_S
from kvagents.framework.control import clamp

CELLS: Final = 16
AMP_HOURS: Final = 190.0
CELL_OHMS: Final = 0.0008
OPEN_CIRCUIT: Final = ((-2, 2.0), (0, 2.6), (5, 3.0), (10, 3.2), (50, 3.29), (96, 3.35), (100, 3.5), (102, 3.9))
"""State of charge and voltage of a LiFePO4 cell."""
RATING: Final = 5000.0
OWN_RESERVE: Final = 7.0
REVERT_S: Final = 60.0
CAR_KWH: Final = 50.0
CAR_DRIVING_KW: Final = 1.0
CAR_SLEEPS_AFTER_S: Final = 1800.0
LOSSES: Final = Losses()
INVERTER_SETPOINTS: Final = ("battery.set.charge", "battery.set.discharge", "battery.set.power", "grid.set")
OTHER_SETPOINTS: Final = ("battery.set.relay", "pv.set.limit", "car.set.current", "car.set.phases")


def _open_circuit_voltage(soc: float) -> float:
    place = bisect_right(OPEN_CIRCUIT, (soc,), 1, len(OPEN_CIRCUIT) - 1)
    (left, low), (right, high) = OPEN_CIRCUIT[place - 1 : place + 1]
    return low + (high - low) * (soc - left) / (right - left)


class Plant:
    """Setpoints and readings are named by their paths below ``home``.

    A closed battery protects itself. An open pack has only sensors and a relay, and relies on the ``battery`` agent.
    `has_car` adds a commuter named ``car``, which is away on working days.
    """

    def __init__(self, scenario: Scenario, *, has_car: bool = False, is_open_pack: bool = False) -> None:
        self.scenario: Final = scenario
        self.setpoints: Final[dict[str, Any]] = {}
        self.soc = 55.0
        self.temperature = 20.0
        self.grid = self.pv = self.battery = self.current = self.cost = 0.0
        self._random: Final = Random(f"plant {scenario.seed}")
        self.imbalance: Final = [-self._random.uniform(0, 0.5) for _ in range(CELLS)]
        """Each cell's offset from `soc`."""
        self.cars: Final[dict[str, SimulatedCar]] = {}
        """The cars, by name. They need steps of a few seconds after each change of an offer."""
        self._commuter: Final = SimulatedCar(
            capacity=CAR_KWH, sleeps_after_s=CAR_SLEEPS_AFTER_S, safe_current=MIN_CURRENT, is_plugged=has_car
        )
        if has_car:
            self.cars["car"] = self._commuter
        self.feed_max = self.inverter_max = math.inf
        """The inverter clips PV by itself to keep these limits."""
        self._has_car: Final = has_car
        self._is_open_pack: Final = is_open_pack
        self._silent_s = 0.0

    def set(self, name: str, value: Any) -> None:
        """Apply a setpoint, or release it with None."""
        self.setpoints.pop(name, None)
        if value is not None:
            self.setpoints[name] = value
        if name in INVERTER_SETPOINTS:
            self._silent_s = 0

    @property
    def car(self) -> float:
        """The commuter's charging power."""
        return self._commuter.power - self._commuter.standby

    @property
    def car_soc(self) -> float:
        """The commuter's state of charge."""
        return self._commuter.soc

    @car_soc.setter
    def car_soc(self, soc: float) -> None:
        self._commuter.soc = soc

    @property
    def is_connected(self) -> bool:
        """True if the battery's relay is closed."""
        return not self._is_open_pack or bool(self.setpoints.get("battery.set.relay"))

    def advance(self, time: float, dt_s: float) -> None:
        """Run for `dt_s` with the weather and the household of `time`."""
        if self._silent_s >= REVERT_S:
            for name in INVERTER_SETPOINTS:
                self.setpoints.pop(name, None)
        self._silent_s += dt_s
        scenario = self.scenario
        given = self.setpoints.get
        index = scenario.index(time)
        hours = dt_s / HOUR_S
        self._advance_cars(time, dt_s)
        load = scenario.load[index] + sum(car.power for car in self.cars.values())
        self.pv = min(scenario.pv[index], given("pv.set.limit", math.inf))
        wish = given("battery.set.power", LOSSES.to_dc(load - given("grid.set", 0)) - self.pv)
        wish = clamp(wish, -given("battery.set.charge", RATING), given("battery.set.discharge", RATING))
        charge, discharge = self._own_limits()
        self.battery = clamp(wish, -charge, discharge) if self.is_connected else 0
        most = LOSSES.to_dc(min(self.inverter_max, load + self.feed_max))
        self.pv = clamp(most - self.battery, 0, self.pv)
        self.current = self.battery / CELLS / (_open_circuit_voltage(self.soc) - self.current * CELL_OHMS)
        self.soc -= 100 * self.current * hours / AMP_HOURS
        self.grid = load - LOSSES.to_ac(self.pv + self.battery)
        price = scenario.buy[index] if self.grid > 0 else scenario.sell[index]
        self.cost += (self.grid * price + max(self.battery, 0) * LOSSES.wear) * hours / 1000

    def readings(self) -> dict[str, Any]:
        """The sensor readings, before faults are applied."""
        found: dict[str, Any] = {
            "grid.power": round(self.grid + self._random.gauss(0, 3), 1),
            "pv.power": round(self.pv),
        }
        if self._is_open_pack:
            found |= {f"pack.cell.{n}": round(self._voltage(offset), 3) for n, offset in enumerate(self.imbalance, 1)}
            found |= {"pack.current": round(self.current, 1), "pack.temperature.1": self.temperature}
        else:
            found |= {"battery.power": round(self.battery), "battery.soc": round(clamp(self.soc, 0, 100), 1)}
            found["battery.limit.charge"], found["battery.limit.discharge"] = map(round, self._own_limits())
        for name, car in self.cars.items():
            found |= {f"{name}.{signal}": value for signal, value in car.readings().items()}
        return found

    def exceeded(self) -> Iterator[str]:
        """The physical limits that are exceeded now."""
        if not -HOME["grid"]["feed_max"] - 100 <= self.grid <= HOME["grid"]["import_max"] + 100:
            yield "grid connection"
        if self._voltage(max(self.imbalance)) > 3.65 or self._voltage(min(self.imbalance)) < 2.5:
            yield "cell voltage"

    def _voltage(self, offset: float) -> float:
        return _open_circuit_voltage(self.soc + offset) - self.current * CELL_OHMS

    def _own_limits(self) -> tuple[float, float]:
        if self._is_open_pack:
            return RATING, RATING
        return RATING * clamp((100 - self.soc) / 2, 0, 1), RATING * clamp((self.soc - OWN_RESERVE) / 2, 0, 1)

    def _advance_cars(self, time: float, dt_s: float) -> None:
        if self._has_car:
            self._commuter.is_plugged = self.scenario.has_car(time)
            if not self._commuter.is_plugged:
                self._commuter.drive(CAR_DRIVING_KW * dt_s / HOUR_S)
        for name, car in self.cars.items():
            offer = self.setpoints.get(f"{name}.set.current", car.safe_current)
            car.advance(time, dt_s, offer, box_phases=self.setpoints.get(f"{name}.set.phases", 3))

"""Models of a layered tank, a heat pump and boilers. They have no protection that could hide controller bugs."""

from __future__ import annotations

from abc import ABC, abstractmethod
from typing import Final

from kvagents.energy.heat.inputs import Setpoints
from kvagents.energy.times import HOUR_S
from kvagents.framework.control import clamp

STEP_S: Final = 10
STEP_H: Final = STEP_S / HOUR_S
WATER: Final = 1.163
"""kWh per m³ and kelvin."""
CELLAR: Final = 15
IGNITION_S: Final = 480
BOILER_EFFICIENCY: Final = 0.9
_VOLUMES: Final = (0.3, 0.2, 0.25, 0.25)


def capacity(air: float, outlet: float) -> float:
    """The heat pump's highest output."""
    return clamp(9.5 + 0.18 * (air - 7) - 0.04 * (outlet - 35), 3, 11)


def cop(air: float, outlet: float, load: float = 0.5) -> float:
    """The heat pump's coefficient of performance."""
    return max(1, 0.53 * (outlet + 276) / max(15, outlet + 10 - air) * (1.06 - 0.12 * abs(load - 0.5)))


def icing(air: float) -> float:
    """The rate at which the heat pump ices up, from 0 to 1."""
    return max(0.2, 1 - abs(air - 1) / 10) if air < 5 else 0


class Tank:
    """1000 litres in four layers, from the top."""

    def __init__(self) -> None:
        self.layers = [52.0, 40.0, 36.0, 32.0]

    def flush(self, inlet: int, outlet: int, temp: float, flow: float) -> None:
        """Water of `temp` enters one layer and pushes as much out of another."""
        layers = self.layers
        way = 1 if outlet > inlet else -1
        for n in range(inlet, outlet + way, way):
            layers[n], temp = layers[n] + flow * STEP_H / _VOLUMES[n] * (temp - layers[n]), layers[n]

    def settle(self) -> None:
        """Apply one step of standing loss, conduction and convection."""
        layers = self.layers
        for n, volume in enumerate(_VOLUMES):
            layers[n] -= STEP_H * 0.00075 / WATER * (layers[n] - CELLAR) / volume
            if n:
                gap = layers[n - 1] - layers[n]
                above = _VOLUMES[n - 1]
                moved = gap * (STEP_H * 0.006 / WATER if gap > 0 else above * volume / (above + volume))
                layers[n - 1] -= moved / above
                layers[n] += moved / volume


class Heater(ABC):
    """A source. Set `is_blocked` to stop its water, and `is_broken` to keep it from starting."""

    full_flow = 0.9

    def __init__(self) -> None:
        self.out = self.inlet = 30.0
        self.flow = self.power = self.on_s = self.defrost_s = 0.0
        self.electricity = self.fuel = self.dry_s = self.hottest = 0.0
        self.starts = 0
        self.is_blocked = self.is_broken = False

    def step(self, setpoints: Setpoints, back: float, air: float) -> tuple[float, float]:
        """Take in water at the temperature `back`. Returns the temperature and flow of what it delivers."""
        self.flow = 0 if self.is_blocked else self.full_flow * setpoints["pump"] / 100
        self.on_s = self.on_s + STEP_S if setpoints["on"] and not self.is_broken else 0
        if self.on_s:
            if self.on_s == STEP_S:
                self.starts += 1
            if self.flow < 0.3:
                self.dry_s += STEP_S
        if self.out > self.hottest:
            self.hottest = self.out
        return self._heat(clamp(setpoints.get("load", 100) / 100, 0.3, 1), back, air)

    @abstractmethod
    def _heat(self, load: float, back: float, air: float) -> tuple[float, float]: ...


class HeatPump(Heater):
    """Air to water, behind a heat exchanger. It defrosts with heat from the water."""

    full_flow = 1.4
    ice = 0.0

    def _heat(self, load: float, back: float, air: float) -> tuple[float, float]:
        heat = self.power = 0.0
        if self.on_s and self.defrost_s > 0:
            self.defrost_s -= STEP_S
            heat, self.power = -5, 0.9
        elif self.on_s > 90:
            full = capacity(air, self.out) * load
            heat, self.power = full * min(1, (self.on_s - 90) / 180), full / cop(air, self.out, load)
            self.ice += heat * STEP_H / 7 * icing(air)
            if self.ice > 1:
                self.ice = 0
                self.defrost_s = 300
        elif self.on_s:
            self.power = 0.3
        exchanged = 0.85 * (self.out - back) if self.flow else 0
        self.inlet = self.out - exchanged
        self.out += STEP_H * (heat - self.flow * WATER * exchanged - 0.004 * (self.out - CELLAR)) / 0.04
        self.electricity += STEP_H * (self.power + 0.05 * self.flow / self.full_flow)
        return back + exchanged, self.flow


class Boiler(Heater):
    """15 kW. With pellets it takes 8 min to light, its embers fade slowly, and a valve keeps it above 57 °C."""

    def __init__(self, has_pellets: bool) -> None:
        super().__init__()
        self._has_pellets: Final = has_pellets

    def _heat(self, load: float, back: float, air: float) -> tuple[float, float]:
        flow = self.flow
        mass = 0.05
        if self._has_pellets:
            fire = 15 * load if self.on_s >= IGNITION_S else 0
            self.power += (fire - self.power) * STEP_S / (300 if self.on_s else 360)
            if 0 < self.on_s < IGNITION_S:
                self.electricity += STEP_H * 0.4
            flow = flow * clamp((self.out - 57) / 8, 0, 1)
            mass = 0.17
        else:
            self.power = 15 * load if self.on_s else 0
        self.inlet, out = back, self.out
        self.out += STEP_H * (self.power - flow * WATER * (out - back) - 0.003 * (out - CELLAR)) / mass
        self.fuel += STEP_H * self.power / BOILER_EFFICIENCY
        if self.flow > 0:
            self.electricity += STEP_H * 0.04
        return out, flow

"""The buffer's layers, and hot water with its hygiene cycle. Pure."""

from __future__ import annotations

from typing import Final

from kvagents.energy.heat.config import LAYERS, Water
from kvagents.energy.heat.inputs import Readings
from kvagents.energy.times import DAY_S, HOUR_S

STUCK_S: Final = 4 * HOUR_S
HYGIENE: Final = 60
HYGIENE_HOLD_S: Final = 1800
HYGIENE_HOURS: Final = (11, 17)
WATER_BAND: Final = 2
TOP, HEAT, MID, LOW = range(4)
"""The position of each layer in the result of :meth:`Layers.step`."""


class Layers:
    """The buffer's temperatures. A sensor that never moves while heat is drawn is `stuck`, and counts as unknown."""

    def __init__(self) -> None:
        self.stuck: list[str] = []
        self._last: list[float | None] = [None] * len(LAYERS)
        self._drawn_s = 0.0
        self._moved: Final = [0.0] * len(LAYERS)

    def step(self, readings: Readings, drawn_s: float) -> list[float]:
        """The four temperatures from the top. The coldest replaces unknown ones; the list is empty if none is known."""
        self._drawn_s += drawn_s
        self.stuck = []
        known = {}
        for n, name in enumerate(LAYERS):
            value = readings.get(name)
            if value != self._last[n]:
                self._last[n] = value
                self._moved[n] = self._drawn_s
            if value is not None:
                if self._drawn_s - self._moved[n] > STUCK_S:
                    self.stuck.append(name)
                else:
                    known[name] = value
        if len(known) in (0, len(LAYERS)):
            return list(known.values())
        return [known.get(name, min(known.values())) for name in LAYERS]


class WaterControl:
    """Heats water from `start` up to `goal`. `disinfected` is the local time of the last completed hygiene cycle."""

    def __init__(self, water: Water, can_disinfect: bool, local: float) -> None:
        self.water = water
        self.can_disinfect = can_disinfect
        self.disinfected = local
        self.temp: float | None = None
        self.start = self.goal = water.target
        self.is_wanted = self.is_hygiene = self.is_short = False
        self._hot_s = 0.0

    def step(self, temp: float | None, mode: str, local: float, dt: float) -> None:
        """Decide whether to heat."""
        self.temp = temp
        water = self.water
        self._hot_s = self._hot_s + dt if temp is not None and temp >= HYGIENE else 0
        if self._hot_s >= HYGIENE_HOLD_S or local < self.disinfected:
            self.disinfected = local
        # Today's window is the last one if tomorrow's could end too late.
        first, last = HYGIENE_HOURS
        midnight = local - local % DAY_S
        is_due = self.disinfected < midnight and self.disinfected + water.hygiene_s < midnight + (24 + last) * HOUR_S
        self.is_hygiene = is_due and self.can_disinfect and mode != "off" and first <= local % DAY_S / HOUR_S < last
        self.start, self.goal = water.target - WATER_BAND, water.target
        if self.is_hygiene:
            self.start, self.goal = max(self.start, HYGIENE + 1), max(self.goal, HYGIENE + 2)
        elif mode in ("away", "off"):
            self.start, self.goal = 5, 10
        self.is_wanted = temp is not None and temp < (self.goal if self.is_wanted else self.start)
        self.is_short = self.is_wanted and (temp or 0) < water.target - 9

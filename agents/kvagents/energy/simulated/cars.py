"""Simulated cars at their wallboxes, with the habits of real ones. Pure."""

from __future__ import annotations

import math
from collections import deque
from dataclasses import dataclass, field
from typing import Any, Final

from kvagents.energy.site import PHASES, VOLTAGE
from kvagents.energy.times import HOUR_S
from kvagents.framework.control import clamp

MIN_CURRENT: Final = 6.0
EFFICIENCY: Final = 0.9
TAPER_FROM: Final = 95.0
TAPER_TO_A: Final = 2.0


@dataclass(slots=True)
class SimulatedCar:
    """A car and its wallbox. It follows an offer after `delay_s`, and rises by `ramp` A per second.

    After `sleeps_after_s` without an offer it falls asleep, and wakes only when an offer is withdrawn. The wallbox
    offers `safe_current` while it has no setpoint.
    """

    phases: int = 3
    capacity: float = 50.0
    soc: float = 40.0
    delay_s: float = 2.0
    ramp: float = 1.0
    standby: float = 5.0
    sleeps_after_s: float = math.inf
    reports_currents: bool = True
    safe_current: float = 0.0
    can_switch_phases: bool = True
    is_plugged: bool = True
    current: float = 0.0
    active_phases: int = 0
    is_asleep: bool = False
    _offered_at: float | None = None
    _offers: deque[tuple[float, float]] = field(default_factory=deque)

    @property
    def power(self) -> float:
        """The power at the wallbox's meter."""
        return self.standby + VOLTAGE * self.current * self.active_phases

    def advance(self, time: float, dt_s: float, offer: float, box_phases: int) -> None:
        """Run for `dt_s` with this current on offer."""
        offers = self._offers
        if offers and offers[-1][1] and not offer:
            self.is_asleep = False
        if offer or self._offered_at is None:
            self._offered_at = time
        self.is_asleep |= time - self._offered_at >= self.sleeps_after_s
        offers.append((time, offer))
        while len(offers) > 1 and offers[1][0] <= time - self.delay_s:
            offers.popleft()
        allowed = offers[0][1]
        if allowed < MIN_CURRENT or self.is_asleep or not self.is_plugged or self.soc >= 100:
            allowed = 0
        elif self.soc > TAPER_FROM:
            allowed = min(allowed, TAPER_TO_A + 3 * (100 - self.soc))
        self.current = min(allowed, self.current + self.ramp * dt_s)
        self.active_phases = min(self.phases, box_phases) if self.can_switch_phases else self.phases
        kwh = EFFICIENCY * (self.power - self.standby) / 1000 * dt_s / HOUR_S
        self.soc = clamp(self.soc + 100 * kwh / self.capacity, 0, 100)

    def drive(self, kwh: float) -> None:
        """Use up energy on the road."""
        self.soc = max(self.soc - 100 * kwh / self.capacity, 0)

    def readings(self) -> dict[str, Any]:
        """Return the readings of the wallbox."""
        found = {"power": round(self.power), "connected": self.is_plugged, "soc": math.floor(self.soc)}
        if not self.reports_currents:
            return found
        currents = (round(self.current, 1) if index < self.active_phases else 0 for index in range(len(PHASES)))
        return found | {f"current.{phase}": current for phase, current in zip(PHASES, currents, strict=True)}

"""Infers the state of the plugged-in car from the readings of its wallbox. Pure."""

from __future__ import annotations

import math
from typing import Final

from kvagents.energy.ems.estimate import MAX_PERIOD_S, Commands, DrawSpan, reading_age_s
from kvagents.energy.ems.situation import Situation, Timer
from kvagents.energy.site import PHASES, Car

CHARGING_W: Final = 200.0
"""Less than this is the standby power of wallbox and car."""
ACTIVE_A: Final = 1.0
SPARE_A: Final = 2.0
"""A car that takes less than it is offered keeps this much in reserve."""
REACTION_S: Final = 30.0
"""The time that a car may take to start, or to follow a new current."""
FEWER_PHASES_S: Final = 10.0
"""Some cars start one phase after the other."""
PHASE_TOLERANCE: Final = 0.15
OVERDRAW_FACTOR: Final = 1.15
OVERDRAW_W: Final = 500.0
"""A car may exceed its offer by that factor and this power, to allow for a high voltage and a coarse meter."""
MAX_POWER_W: Final = 1e6


class Vehicle:
    """One car, from plugging in to unplugging."""

    def __init__(self, part: Car) -> None:
        self._part = part
        self.phases = part.phases
        """The phases that the car uses if the wallbox offers all."""
        self.is_counted = False
        """True once it has charged long enough for its phases to be known."""
        self.forced_phases: int | None = None
        """The phases in use, if they are more than the wallbox was meant to offer."""
        self.excess = 0.0
        """The power that it keeps drawing beyond its offer, as under a hold or with a wallbox that does not obey."""
        self.most_power = math.inf
        """The most that it may draw on its present offer."""
        self.power: float | None = None
        self.soc: float | None = None
        """The last known charge level."""
        self.span = DrawSpan.exactly(0)
        self.is_idle = self.is_holding_back = False
        self._commands: Final = Commands(REACTION_S)
        self._counting_timer: Final = Timer()
        self._idle_timer: Final = Timer()
        self._holding_back_timer: Final = Timer()
        self._overdrawing_timer: Final = Timer()
        self._fewer_phases_timer: Final = Timer()
        self._more_phases_timer: Final = Timer()
        self._recent_a, self._recent_at = 0.0, -math.inf
        """The highest offer that the car may still be following."""

    def configure(self, part: Car) -> None:
        """Go on with edited attributes."""
        self._part = part

    @property
    def is_charging(self) -> bool:
        """True if it draws more than standby power."""
        return (self.power or 0) > CHARGING_W

    def unplug(self) -> None:
        """Forget the car, since the next one may be another."""
        self.phases = self._part.phases
        self.soc = self.forced_phases = None
        self.is_idle = self.is_counted = False

    def phases_on(self, box_phases: int) -> int:
        """The phases that it uses while the wallbox is set to this many."""
        return self.forced_phases or min(self.phases, box_phases)

    def observe(self, now: Situation, offered_a: float, box_phases: int) -> None:
        """Take the readings of this cycle."""
        part = self._part
        image = now.image
        self.power = power = image.number(part.key("power"), -CHARGING_W, MAX_POWER_W)
        if (soc := image.number(part.key("soc"), 0, 100)) is not None:
            self.soc = soc
        if offered_a >= self._recent_a or now.now - self._recent_at > REACTION_S + MAX_PERIOD_S:
            self._recent_a, self._recent_at = offered_a, now.now
        can_count = self.is_charging and box_phases == part.phases
        self.is_counted |= self._counting_timer.held_s(can_count, now.now) >= 3 * REACTION_S
        if can_count:
            self._count_phases(now, offered_a)
        self._notice_forced_phases(now, box_phases)
        watts_per_amp = part.voltage * self.phases_on(box_phases)
        offered = offered_a * watts_per_amp
        self.most_power = OVERDRAW_FACTOR * offered + OVERDRAW_W
        age_s = reading_age_s(image, part.key("power"))
        if power is None:
            self.span = DrawSpan(measured=0, low=0, high=self._recent_a * watts_per_amp)
            self.is_holding_back = False
            self.excess = 0.0
            return
        self.span = self._commands.span(power, age_s, 0 if self.is_idle else offered, now.now)
        is_unused = self._idle_timer.held_s(offered > 0 and not self.is_charging, now.now) >= REACTION_S + age_s
        self.is_idle = (self.is_idle or is_unused) and not self.is_charging
        is_below = power < offered - SPARE_A * watts_per_amp
        self.is_holding_back = self._holding_back_timer.held_s(is_below, now.now) >= REACTION_S + age_s
        is_above = power > self.most_power
        is_overdrawing = self._overdrawing_timer.held_s(is_above, now.now) >= REACTION_S + age_s
        self.excess = power - offered if is_overdrawing else 0.0

    def share(self, offered: float, watts_per_amp: float) -> float:
        """The part of an offer, in W, that other consumers cannot have."""
        if self.is_idle:
            return 0
        return min(offered, (self.power or 0) + SPARE_A * watts_per_amp) if self.is_holding_back else offered

    def _active_phases(self, now: Situation) -> int | None:
        """The number of phases that carry current, if the wallbox measures that."""
        currents = [now.image.number(self._part.key(f"current.{phase}")) for phase in PHASES]
        if None in currents:
            return None
        return sum(abs(current or 0) > ACTIVE_A for current in currents)

    def _notice_forced_phases(self, now: Situation, box_phases: int) -> None:
        """Notice a wallbox that does not switch, or a car with more phases than configured."""
        count = self._active_phases(now)
        wait_s = FEWER_PHASES_S
        if count is None:
            multiple = (self.power or 0) / self._part.voltage / self._recent_a if self._recent_a else 0
            count = min(math.ceil(multiple - 2 * PHASE_TOLERANCE), len(PHASES))
            wait_s = REACTION_S
        is_more = self.is_charging and count > (self.forced_phases or box_phases)
        if self._more_phases_timer.held_s(is_more, now.now) >= wait_s:
            self.forced_phases = count

    def _count_phases(self, now: Situation, offered_a: float) -> None:
        """Count by the measured currents, or else by how many times the offered current the power is."""
        part = self._part
        count = self.phases
        wait_s = FEWER_PHASES_S
        if (active := self._active_phases(now)) is not None:
            count = active or count
        elif offered_a:
            amps = (self.power or 0) / part.voltage
            wait_s = 2 * REACTION_S
            if amps / self._recent_a > count + PHASE_TOLERANCE * count:
                count = math.ceil(amps / self._recent_a - PHASE_TOLERANCE)
            elif 0 < (nearest := round(amps / offered_a)) < count and abs(amps / offered_a - nearest) < PHASE_TOLERANCE:
                count = nearest
        if self._fewer_phases_timer.held_s(count < self.phases, now.now) >= wait_s or count > self.phases:
            self.phases = min(count, part.phases)

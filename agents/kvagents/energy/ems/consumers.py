"""Charging points and deferrable loads. Pure.

Each has a *need*: its remaining demand and its deadline. That entry is both the input of ``schedule`` and the state
from which a restarted ``ems`` continues.
"""

from __future__ import annotations

import math
from dataclasses import dataclass
from datetime import tzinfo
from typing import Any, Final, NamedTuple, Self

from kvagents.energy.ems.situation import Order, Situation
from kvagents.energy.site import Car, Load
from kvagents.energy.times import DAY_S, HOUR_S, QUARTER_S, moment, next_time, timestamp
from kvagents.energy.words import CAR_MODES
from kvagents.framework.control import Image, finite
from kvagents.framework.errors import shown

START_AFTER_S: Final = 60.0
STOP_AFTER_S: Final = 180.0
PHASES_AFTER_S: Final = 300.0
PHASES_EVERY_S: Final = 600.0
PHASES_PAUSE_S: Final = 30.0
"""The contactor is switched in the middle of a pause this long, never under load."""
CHARGING_W: Final = 200.0
CHARGING_EFFICIENCY: Final = 0.9
DEADLINE_MARGIN: Final = 1.1


class Need(NamedTuple):
    """A deadline, with the kWh that a car lacks or the time at which a load started."""

    by: float
    energy: float = 0.0
    started: float | None = None

    def value(self) -> dict[str, Any]:
        """The entry. Energy is rounded up to half a kWh, so that it seldom changes."""
        started = None if self.started is None else moment(self.started)
        return {"by": moment(self.by), "energy": math.ceil(self.energy * 2) / 2, "started": started}

    @classmethod
    def from_value(cls, value: Any, now: float) -> Self | None:
        """Parse an entry. Returns None if it is invalid or more than a day overdue."""
        if not isinstance(value, dict) or (by := timestamp(value.get("by"))) is None or by < now - DAY_S:
            return None
        return cls(by, finite(value.get("energy")) or 0.0, timestamp(value.get("started")))


@dataclass(slots=True)
class Budget:
    """The power still available to consumers, in W: `room` below the import limit, and PV `surplus`."""

    room: float
    surplus: float

    def take(self, power: float) -> None:
        """Allocate power to a consumer."""
        self.room -= power
        self.surplus -= power


class _Timer:
    def __init__(self) -> None:
        self._since = math.inf

    def held_s(self, condition: bool, now: float) -> float:
        """The time since the condition became true; negative while it is false."""
        self._since = min(self._since, now) if condition else math.inf
        return now - self._since


class CarControl:
    """Controls one charging point."""

    def __init__(self, part: Car, zone: tzinfo | None, need: Need | None) -> None:
        self.part: Final = part
        self.need = need
        self._zone: Final = zone
        self._phases = 1 if part.switch_phases else part.phases
        self._wanted_phases = self._phases
        self._switched_at = -math.inf
        self._granted: float | None = None
        self._on_surplus = self._are_phases_unknown = False
        self._surplus_timer, self._phases_timer = _Timer(), _Timer()

    def power(self, image: Image) -> float:
        """The measured power. Without a meter it is 0, which underestimates the room below the import limit."""
        return image.number(self.part.key("power"), 0) or 0.0

    def decide(self, now: Situation, budget: Budget) -> Order:
        """Choose current and phases. `budget` does not count what any car draws at present."""
        part, image = self.part, now.image
        self._resume(now)
        given = image.value(part.key("mode"))
        mode = part.mode if given is None else str(given or "off").lower()
        is_connected = image.flag(part.key("connected")) is not False
        self.need = self._need(now) if mode == "target" and is_connected else None
        if mode not in CAR_MODES:
            return self._order(0, f"unknown mode {shown(given)}; use {', '.join(CAR_MODES)}", problem=True)
        if mode == "off" or not is_connected:
            return self._order(0, "mode off" if is_connected else "no car")
        if self._are_phases_unknown:
            return self._order(0, "switching phases")
        if now.demand is None:
            wish, reason = part.power_range(self._phases)[0], f"minimum current: {now.blind}"
        else:
            wish, reason = self._wish(mode, now, budget.surplus)
            is_urgent = wish > max(budget.surplus, part.power_range(self._phases)[0])
            if self._switches_phases(now, min(wish if is_urgent else budget.surplus, budget.room), is_urgent):
                return self._order(0, "switching phases")
        lowest, highest = part.power_range(self._phases)
        power = min(max(wish, lowest), highest) if wish > 0 else 0
        if power and power > budget.room:
            power, reason = budget.room if budget.room >= lowest else 0, "limited by import limit"
        budget.take(power)
        return self._order(power, reason)

    def _resume(self, now: Situation) -> None:
        """Continue a session after a restart. If its power fits either number of phases, set them during a pause."""
        part, power = self.part, self.power(now.image)
        if self._granted is None and power > CHARGING_W:
            self._on_surplus = True
            fits_one = power <= 1.05 * part.power_range(1)[1]
            fits_all = power >= 0.95 * part.power_range(part.phases)[0]
            if fits_all or not fits_one:
                self._are_phases_unknown = fits_one and self._phases != part.phases
                self._phases = self._wanted_phases = part.phases
        elif self._are_phases_unknown and power < CHARGING_W:
            self._are_phases_unknown, self._switched_at = False, now.now - PHASES_PAUSE_S / 2

    def _need(self, now: Situation) -> Need:
        part = self.part
        need = self.need or Need(next_time(part.by, now.wall, self._zone), part.energy)
        soc = now.image.number(part.key("soc"), 0, 100)
        if soc is not None and part.capacity is not None:
            energy = (part.target - soc) / 100 * part.capacity / CHARGING_EFFICIENCY
        else:
            energy = need.energy - self.power(now.image) / 1000 * now.dt_s / HOUR_S
        return need._replace(energy=max(energy, 0))

    def _wish(self, mode: str, now: Situation, surplus: float) -> tuple[float, str]:
        part, need = self.part, self.need
        lowest, fastest = part.power_range(self._phases)[0], part.power_range(part.phases)[1]
        if mode == "fast":
            return fastest, "mode fast"
        if mode == "min+pv":
            return max(surplus, lowest), "mode min+pv"
        if need is not None:
            if not need.energy:
                return 0, "target reached"
            if need.energy * 1000 / fastest * HOUR_S * DEADLINE_MARGIN + PHASES_EVERY_S >= need.by - now.wall:
                return fastest, "the deadline is near"
            if now.slot and (planned := now.slot.loads.get(part.name, 0)) > max(surplus, 0):
                return planned, "planned"
        delay_s = STOP_AFTER_S if self._on_surplus else START_AFTER_S
        is_enough = surplus >= part.power_range(1 if part.switch_phases else part.phases)[0]
        if self._surplus_timer.held_s(is_enough != self._on_surplus, now.now) >= delay_s:
            self._on_surplus, self._surplus_timer = is_enough, _Timer()
        return (max(surplus, lowest), "PV surplus") if self._on_surplus else (0, "waiting for PV surplus")

    def _switches_phases(self, now: Situation, available: float, is_urgent: bool) -> bool:
        part = self.part
        best = part.phases if not part.switch_phases or available >= part.power_range(part.phases)[0] else 1
        held_s = self._phases_timer.held_s(best != self._wanted_phases, now.now)
        if held_s >= (0 if is_urgent else PHASES_AFTER_S) and now.now - self._switched_at >= PHASES_EVERY_S:
            self._wanted_phases, self._switched_at = best, now.now
        paused_s = now.now - self._switched_at
        if paused_s >= PHASES_PAUSE_S / 2 and not self._granted and self.power(now.image) < CHARGING_W:
            self._phases = self._wanted_phases
        return paused_s < PHASES_PAUSE_S or self._phases != self._wanted_phases

    def _order(self, power: float, reason: str, *, problem: bool = False) -> Order:
        part, self._granted = self.part, power
        current = math.floor(round(power / part.voltage / self._phases * 10, 6)) / 10
        setpoints = {part.paths["set.current"]: current}
        if part.switch_phases and not self._are_phases_unknown:
            setpoints[part.paths["set.phases"]] = self._phases
        state = f"charging at {self._phases} x {current:g} A" if power else "paused"
        return Order(part, state, reason, setpoints, problem=problem)


class LoadControl:
    """Controls one appliance. It runs once each time ``request`` turns true, and a run is never interrupted."""

    def __init__(self, part: Load, zone: tzinfo | None, need: Need | None) -> None:
        self.part: Final = part
        self.need = need
        self._zone: Final = zone
        self._surplus_timer: Final = _Timer()

    def decide(self, now: Situation, budget: Budget) -> Order:
        """Start the run when planned, or on PV surplus if there is no plan, and at the latest to meet the deadline."""
        part, need = self.part, self.need
        length_s, peak, request = len(part.profile) * QUARTER_S, max(part.profile), now.image.flag(part.key("request"))
        if need and need.started is not None and now.wall < need.started + length_s:
            return self._order("running", "a run is not interrupted")
        if request is False or not (request or need):
            self.need = None
            return self._order("idle", "no request")
        self.need = need = need or Need(next_time(part.by, now.wall, self._zone))
        if need.started is not None:
            self.need = need._replace(by=next_time(part.by, now.wall, self._zone))  # keeps the entry from expiring
            return self._order("idle", "done")
        has_surplus = self._surplus_timer.held_s(budget.surplus >= peak, now.now) >= START_AFTER_S
        is_planned = now.slot is not None and now.slot.loads.get(part.name, 0) > 0
        is_due = now.wall + length_s >= need.by
        if not (is_due or is_planned or (has_surplus and now.slot is None)):
            return self._order("waiting", "planned for later" if now.slot else "waiting for PV surplus")
        if now.blind or peak > budget.room:
            return self._order("waiting", now.blind or "limited by import limit")
        self.need = need._replace(started=now.wall)
        budget.take(peak)
        return self._order("running", "the deadline is near" if is_due else "planned" if is_planned else "PV surplus")

    def _order(self, state: str, reason: str) -> Order:
        return Order(self.part, state, reason, {self.part.paths["set.on"]: state == "running"})

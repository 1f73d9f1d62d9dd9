"""Charging points: whether a car charges, on how many phases, and at which current. Pure.

Each cycle, the mode gives a *wish*. The circuits then limit it, and a lost reading keeps it from rising.
"""

from __future__ import annotations

import math
from collections.abc import Mapping
from dataclasses import replace
from datetime import tzinfo
from typing import Any, Final

from kvagents.energy.ems.circuits import Budget
from kvagents.energy.ems.expectations import TAKES_COMMANDS, age_of
from kvagents.energy.ems.loads import START_AFTER_S, Need
from kvagents.energy.ems.situation import Order, Situation, Timer, fault_of
from kvagents.energy.ems.vehicle import CHARGING_W, MAX_POWER_W, OVERDRAW_W, Vehicle
from kvagents.energy.ems.wishes import Goal, Wishes, read_wishes
from kvagents.energy.site import Car
from kvagents.energy.times import HOUR_S, moment
from kvagents.energy.tracking import Comparison
from kvagents.framework.control import Image, clamp, finite

STOP_AFTER_S: Final = 180.0
TRIAL_STOP_AFTER_S: Final = 30.0
TRIAL_PAUSES_S: Final = (600.0, 1200.0, 2400.0)
"""The pauses after starts on throttled PV that found too little sun."""
RESTART_AFTER_S: Final = 60.0
"""The shortest pause after a limit has stopped a car."""
SMALLEST_RISE_A: Final = 0.3
SOME_W: Final = 1.0
"""A wish for the minimum current."""
MORE_PHASES_AFTER_S: Final = 60.0
ONE_PHASE_AFTER_S: Final = 180.0
PHASES_EVERY_S: Final = 90.0
PHASES_PAUSE_S: Final = 30.0
"""The contactor is switched in the middle of a pause this long, never under load."""
WAKE_UPS: Final = 6
WAKE_EVERY_S: Final = 30.0
WAKE_PAUSE_S: Final = 10.0
CHARGING_EFFICIENCY: Final = 0.85
DEADLINE_MARGIN: Final = 1.1
DEADLINE_RESERVE_S: Final = 600.0
SHORTEST_PAUSE_S: Final = 840.0
LOWEST_OWN_LIMIT: Final = 50.0
"""From this state of charge on, a car that takes nothing may have reached a limit of its own."""


class CarControl:
    """Controls one charging point. In each cycle, call :meth:`observe`, :meth:`check_deadline` and :meth:`decide`."""

    def __init__(self, part: Car, zone: tzinfo | None, need: Need | None) -> None:
        self.part = part
        self.vehicle: Final = Vehicle(part)
        self.need = need
        self.is_connected: bool | None = None
        self.is_late = False
        """True if only charging at full power still meets the deadline."""
        self._zone = zone
        self._wishes = Wishes(part)
        self._phases = self._wanted_phases = 1 if part.switch_phases else part.phases
        self._current = 0.0
        self._switched_at = self._stopped_at = -math.inf
        self._has_started = False
        self._has_meter = False
        self._has_drawn = False
        self._on_surplus = False
        self._is_restored = False
        """True until the surplus has been seen after a restart."""
        self._is_on_trial = False
        self._failed_trials = 0
        self._next_trial_at = -math.inf
        self._are_phases_unknown = False
        self._surplus_timer = Timer()
        self._phases_timer = Timer()
        self._asleep_timer = Timer()
        self._is_past_waking = False
        """True if it has drawn power on this offer, or has had all its wake-ups."""

    def edited(self, part: Car, zone: tzinfo | None) -> CarControl:
        """Return the control after an edit. With other wiring, it begins as after a restart."""
        if (part.paths, part.phases, part.switch_phases) != (
            self.part.paths,
            self.part.phases,
            self.part.switch_phases,
        ):
            rewired = CarControl(part, zone, self.need)
            rewired.restore(self.saved())
            return rewired
        self.part = part
        self._zone = zone
        self.vehicle.configure(part)
        return self

    def saved(self) -> dict[str, Any]:
        """Return the decisions that outlive a restart."""
        return {"surplus": self._on_surplus, "late": self.is_late, "phases": self._phases}

    def restore(self, saved: Mapping[str, Any]) -> None:
        """Go on from :meth:`saved`. The car's power says nothing about that, as its wallbox has been on its own."""
        self._is_restored = "surplus" in saved
        self._on_surplus = saved.get("surplus") is True
        self.is_late = saved.get("late") is True
        if saved.get("phases") == self.part.phases:
            self._phases = self._wanted_phases = self.part.phases

    @property
    def watts_per_amp(self) -> float:
        """The power of one ampere on the phases in use."""
        return self.part.voltage * self.vehicle.phases_on(self._phases)

    @property
    def rank(self) -> tuple[float, int]:
        """Cars are served in this order: pressing deadlines first, then by priority."""
        deadline = self.need.by if self.need and self.is_late else math.inf
        return deadline, -self.part.priority

    def power(self, image: Image) -> float:
        """The charging power. Standby power and an unknown one count as 0."""
        return image.number(self.part.key("power"), CHARGING_W, MAX_POWER_W) or 0.0

    def not_from_battery(self, now: Situation) -> float:
        """The power that the house battery must not supply. If a charging car's reading is lost, that is its offer."""
        if self.part.from_battery or (self._on_surplus and now.battery_keeps_car and not self.is_late):
            return 0.0
        if self._lost_reading(now) and not self.vehicle.is_idle:
            return self._current * self.watts_per_amp
        return self.power(now.image)

    def observe(self, now: Situation, *, is_owed: bool = False) -> None:
        """Take the readings and settings of this cycle. A jump of the clock passes no deadline, unless it `is_owed`."""
        part = self.part
        image = now.image
        self._wishes = read_wishes(part, image)
        if (connected := image.last(part.key("connected"))) in (0, 1):
            self.is_connected = bool(connected)
        self.vehicle.observe(now, self._current, self._phases)
        if not self._has_started and self.vehicle.soc is None:  # a restart must not lift max_soc
            self.vehicle.soc = finite(image.last(part.key("soc")))
        self._has_meter |= part.key("power") in image
        self._has_drawn |= self.vehicle.is_charging
        self._resume(now)
        if self.is_connected is False:
            self.vehicle.unplug()
            self._on_surplus = False
            self._surplus_timer = Timer()
        is_planning = self._wishes.car.mode == "target" and self.is_connected is not False
        self.need = self._need(now, is_owed or not now.jump_s) if is_planning else None

    def check_deadline(self, now: Situation, budget: Budget, others_kwh: float) -> None:
        """Find out whether time is running out. `others_kwh` is what other cars must get by the same deadline."""
        if self.need is None or not self.need.energy:
            self.is_late = False
            return
        # A car that has not charged yet may use only one phase. Start it early enough for that case.
        phases = 1 if self._has_meter and not self.vehicle.is_counted else self.vehicle.phases_on(self.part.phases)
        lowest, highest = self.part.power_range(phases)
        room = max(budget.most(self.part.voltage * phases)[0], lowest)
        hours = 1000 * max(self.need.energy / min(highest, room), (self.need.energy + others_kwh) / room)
        spare_s = self.need.by - now.wall - hours * HOUR_S * DEADLINE_MARGIN - DEADLINE_RESERVE_S
        self.is_late = spare_s <= (SHORTEST_PAUSE_S if self.is_late else 0)

    def decide(self, now: Situation, budget: Budget) -> Order:
        """Choose current and phases. `budget` does not count what this car or later ones draw at present."""
        comparison = self._compare(now)
        if obstacle := self._obstacle():
            return replace(self._pause(obstacle), comparison=comparison)
        lost = budget.blind or now.blind or self._lost_reading(now)
        return replace(self._follow_wish(now, budget, lost), fault=lost, comparison=comparison)

    def _compare(self, now: Situation) -> Comparison | None:
        """Compare the car's power with the offer in force. It may take less, and nothing if it may be full."""
        vehicle = self.vehicle
        if vehicle.power is None:
            return None
        soc = now.image.number(self.part.key("soc"), 0, 100)
        has_room = self.is_connected and soc is not None and soc < LOWEST_OWN_LIMIT
        ignores_offer = self._current and vehicle.is_idle and self._is_past_waking
        should_charge = has_room and ignores_offer
        offer = f"{vehicle.phases_on(self._phases)} x {self._current:g} A"
        remedy = f"enable the wallbox's remote control, {TAKES_COMMANDS}"
        return Comparison(
            reading=vehicle.power,
            low=CHARGING_W if should_charge else -math.inf,
            high=vehicle.most_power,
            decided=f"charge at {offer}" if self._current else "pause",
            measured=f"measured {vehicle.power:.0f} W",
            remedy=f"turn off the car's own timer, {remedy}" if should_charge else remedy,
            age_s=age_of(now, self.part, "power"),
            progress=OVERDRAW_W,
        )

    def _follow_wish(self, now: Situation, budget: Budget, lost: str) -> Order:
        wish, reason = self._wish(now, budget.surplus)
        is_at_most = wish > 0 and self._current >= self.part.max_current  # only more phases can find more sun
        if self._switches_phases(now, 0 if lost else wish + (now.hidden.power if is_at_most else 0), budget):
            return self._pause("switching phases")
        if not wish:
            return self._pause(lost or reason)
        return self._offer(now, budget, *self._allowed(now, budget, wish, reason, lost))

    def _obstacle(self) -> str:
        """The reason not to charge whatever the surplus, or an empty string."""
        if self.is_connected is False:
            return "no car"
        if self._wishes.car.mode == "off":
            return "mode off"
        return "switching phases" if self._are_phases_unknown else ""

    def _allowed(self, now: Situation, budget: Budget, wish: float, reason: str, lost: str) -> tuple[float, str]:
        """The current nearest to the wish that is safe, and the reason for it."""
        part = self.part
        current = clamp(wish / self.watts_per_amp, part.min_current, part.max_current)
        if self.vehicle.is_idle:
            current, reason = part.min_current, "the car takes no power"
        if budget.blind and self._current:
            current, reason = min(self._current, part.min_current), f"minimum current: {lost}"
        elif lost:
            current, reason = min(current, self._current), f"not raised: {lost}"
        most, limit = budget.most(self.watts_per_amp)
        is_resting = now.now - self._stopped_at < RESTART_AFTER_S
        if is_resting or current * self.watts_per_amp > most:
            current = 0 if is_resting else most / self.watts_per_amp
            reason = budget.blind or f"limited by {limit}"
        return current, reason

    def _offer(self, now: Situation, budget: Budget, current: float, reason: str) -> Order:
        """Offer a current and take it from the budget, or pause if it is too low."""
        if current < self.part.min_current:
            if self._current:
                self._stopped_at = now.now
            return self._pause(reason)
        if self._is_waking(now):
            return self._order(0, "waking the car")
        if 0 < current - self._current < SMALLEST_RISE_A and current < self.part.max_current:
            current = self._current
        budget.take(self.vehicle.share(current * self.watts_per_amp, self.watts_per_amp), self.watts_per_amp)
        return self._order(current, reason)

    def _lost_reading(self, now: Situation) -> str:
        if self._has_meter and self.vehicle.power is None:
            return fault_of(self.part, "power", now.image)
        return ""

    def _resume(self, now: Situation) -> None:
        """Continue a session after a restart. If its power fits either number of phases, set them during a pause."""
        part = self.part
        power = self.vehicle.power or 0
        if not self._has_started and self.vehicle.is_charging:
            if not self._is_restored:
                self._on_surplus = True
            self._phases = self._wanted_phases = 1 if part.switch_phases else part.phases
            fits_one = power <= 1.05 * part.power_range(1)[1]
            fits_all = power >= 0.95 * part.power_range(part.phases)[0]
            if fits_all or not fits_one:
                self._are_phases_unknown = fits_one and self._phases != part.phases
                self._phases = self._wanted_phases = part.phases
            self._current = min(max(power / self.watts_per_amp, part.min_current), part.max_current)
        elif self._are_phases_unknown and not self.vehicle.is_charging:
            self._are_phases_unknown = False
            self._switched_at = now.now - PHASES_PAUSE_S / 2

    def _need(self, now: Situation, is_time_real: bool) -> Need:
        """The present goal, and what is missing. An unmet goal stays in force after its deadline."""
        car = self._wishes.car
        need = self.need
        goal = self._wishes.next_goal(now.wall, self._zone)
        if need is not None and need.by <= now.wall and is_time_real:
            missed = self._wishes.next_goal(need.by - 1, self._zone)
            if need.energy and missed.by == need.by and not self.vehicle.is_idle:
                goal = missed
            elif car.plans or not (self.is_connected and self._has_started):
                need = None  # otherwise it is the same session, whose energy counts only once
        if need is None:
            energy = goal.energy
        else:
            energy = need.energy - self.power(now.image) / 1000 * now.dt_s / HOUR_S
            if need.goal is not None:
                energy += goal.energy - need.goal
        by_level = self._energy_to_level(now, goal)
        return Need(goal.by, max(energy if by_level is None else by_level, 0), goal=goal.energy)

    def _energy_to_level(self, now: Situation, goal: Goal) -> float | None:
        car = self._wishes.car
        soc = now.image.number(self.part.key("soc"), 0, 100)
        if soc is None or goal.target is None or car.capacity is None:
            return None
        return (min(goal.target, car.max_soc) - soc) / 100 * car.capacity / CHARGING_EFFICIENCY

    def _wish(self, now: Situation, surplus: float) -> tuple[float, str]:
        """The power that the mode asks for. Anything above 0 means at least the minimum current."""
        car = self._wishes.car
        soc = self.vehicle.soc
        if soc is not None and car.max_soc < 100 and soc >= car.max_soc:
            return 0, f"charged to {car.max_soc:g} %"
        if hurry := self._reason_to_hurry(now):
            return math.inf, hurry
        if self._is_target_reached:
            return 0, "target reached"
        if car.mode == "min+pv":
            return max(surplus + now.hidden.car_step, SOME_W), "mode min+pv"
        return self._wish_on_surplus(now, surplus)

    @property
    def _is_target_reached(self) -> bool:
        return self.need is not None and not self.need.energy

    def _reason_to_hurry(self, now: Situation) -> str:
        """The reason to charge at full power, or an empty string."""
        car = self._wishes.car
        soc = now.image.number(car.key("soc"), 0, 100)
        is_cheap = now.buy is not None and car.price_limit is not None and now.buy <= car.price_limit
        if car.mode == "fast":
            reason = "mode fast"
        elif soc is not None and soc < car.min_soc:
            reason = f"below {car.min_soc:g} %"
        elif self.is_late:
            reason = "the deadline is near"
        elif is_cheap and not self._is_target_reached:
            reason = f"the price is at most {car.price_limit:g}"
        else:
            reason = ""
        return reason

    def _wish_on_surplus(self, now: Situation, surplus: float) -> tuple[float, str]:
        is_on = self._follow_surplus(now, surplus)
        planned = now.slot.loads.get(self.part.name, 0) if self.need is not None and now.slot else 0
        if planned > max(surplus, 0):
            return planned, "planned"
        if not is_on:
            return 0, "waiting for PV surplus"
        is_on_battery = surplus <= 0 and now.battery_keeps_car
        reason = "trying throttled PV" if self._is_on_trial else "PV surplus"
        return max(surplus + now.hidden.car_step, SOME_W), "on the house battery" if is_on_battery else reason

    def _follow_surplus(self, now: Situation, surplus: float) -> bool:
        fewest_phases = self.vehicle.phases_on(1 if self.part.switch_phases else self.part.phases)
        lowest, _ = self.part.power_range(fewest_phases)
        has_battery = now.battery_keeps_car if self._on_surplus else now.battery_starts_car
        is_certain = surplus >= lowest or has_battery
        is_enough = is_certain or (surplus + now.hidden.power >= lowest and now.now >= self._next_trial_at)
        if self._is_restored and math.isfinite(surplus):  # the sun may have set since
            self._is_restored = False
            self._on_surplus &= is_enough or self.vehicle.is_charging
        if is_certain:
            self._is_on_trial = False
            self._failed_trials = 0
        stop_after_s = TRIAL_STOP_AFTER_S if self._is_on_trial else STOP_AFTER_S
        delay_s = stop_after_s if self._on_surplus else START_AFTER_S
        if self._surplus_timer.held_s(is_enough != self._on_surplus, now.now) >= delay_s:
            self._on_surplus = is_enough
            self._surplus_timer = Timer()
            if self._is_on_trial and not is_enough:
                self._next_trial_at = now.now + TRIAL_PAUSES_S[min(self._failed_trials, len(TRIAL_PAUSES_S) - 1)]
                self._failed_trials += 1
            self._is_on_trial = is_enough and not is_certain
        return self._on_surplus

    def _switches_phases(self, now: Situation, wish: float, budget: Budget) -> bool:
        part = self.part
        vehicle = self.vehicle
        if not part.switch_phases or vehicle.forced_phases:
            return False
        available = min(wish, budget.most(part.voltage * vehicle.phases)[0])
        best = part.phases if available >= part.power_range(vehicle.phases)[0] else 1
        if not wish or vehicle.phases == 1 or budget.most(part.voltage)[0] < part.power_range(1)[0]:
            best = self._wanted_phases  # switching would change nothing
        is_paused = not self._current and not vehicle.is_charging
        if is_paused or (best > 1 and wish == math.inf):
            delay_s = 0.0
        else:
            delay_s = ONE_PHASE_AFTER_S if best == 1 else MORE_PHASES_AFTER_S
        held_s = self._phases_timer.held_s(best != self._wanted_phases, now.now)
        if held_s >= delay_s and now.now - self._switched_at >= PHASES_EVERY_S:
            self._wanted_phases = best
            self._switched_at = now.now
        paused_s = now.now - self._switched_at
        if paused_s >= PHASES_PAUSE_S / 2 and is_paused:
            self._phases = self._wanted_phases
        return paused_s < PHASES_PAUSE_S or self._phases != self._wanted_phases

    def _is_waking(self, now: Situation) -> bool:
        """A car that fell asleep during a pause ignores the offer, but notices when it is withdrawn and made anew."""
        asleep_s = self._asleep_timer.held_s(self.vehicle.is_idle and not self._has_drawn, now.now)
        period_s = WAKE_EVERY_S + WAKE_PAUSE_S
        self._is_past_waking = self._has_drawn or asleep_s >= WAKE_UPS * period_s
        return 0 <= asleep_s < WAKE_UPS * period_s and asleep_s % period_s >= WAKE_EVERY_S

    def _pause(self, reason: str) -> Order:
        self._has_drawn = False
        self._is_past_waking = False
        self._asleep_timer = Timer()
        return self._order(0, reason)

    def _order(self, current: float, reason: str) -> Order:
        part = self.part
        problem = self._wishes.problem or self._wallbox_problem()
        if self.vehicle.excess:
            reason = f"{reason}; the car draws more than it is offered"
        self._current = math.floor(round(current * 10, 6)) / 10
        self._has_started = True
        setpoints = {part.paths["set.current"]: self._current}
        if part.switch_phases and not self._are_phases_unknown:
            setpoints[part.paths["set.phases"]] = self._phases
        verb = "ready" if self.vehicle.is_idle else "charging"
        phases = self.vehicle.phases_on(self._phases)
        state = f"{verb} at {phases} x {self._current:g} A" if current else "paused"
        details = {"car": self._details(phases)}
        rests = {part.paths["set.current"]: 0}
        return Order(part, state, problem or reason, setpoints, details, problem=bool(problem), rests=rests)

    def _wallbox_problem(self) -> str:
        if self.part.switch_phases and self.vehicle.forced_phases:
            return "the wallbox does not switch to one phase"
        return ""

    def _details(self, phases: int) -> dict[str, Any]:
        car = self._wishes.car
        power = self.vehicle.power
        return {
            "at": str(car.paths["mode"].parent),
            "mode": car.mode,
            "connected": self.is_connected,
            "power": None if power is None else round(power),
            "current": self._current,
            "phases": phases,
            "soc": self.vehicle.soc,
            "max_soc": car.max_soc,
            "target": car.target,
            "by": f"{car.by:%H:%M}",
            "deadline": self.need and moment(self.need.by),
        }

"""One cycle of the energy manager: from a process image to setpoints and the reasons for them. Pure."""

from __future__ import annotations

import math
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import replace
from datetime import timedelta
from types import MappingProxyType
from typing import Any, Final, NamedTuple

from kvagents.energy.ems.accounts import Accounts, as_map
from kvagents.energy.ems.balance import Balance
from kvagents.energy.ems.cars import CarControl
from kvagents.energy.ems.circuits import IMPORT_LIMIT, Budget, CircuitControl, Room
from kvagents.energy.ems.deadlines import StoredDeadlines
from kvagents.energy.ems.estimate import MAX_METER_PERIOD_S, DrawSpan, Rest, reading_age_s
from kvagents.energy.ems.expectations import compare_pv
from kvagents.energy.ems.loads import LoadControl, Need
from kvagents.energy.ems.quarters import THROTTLED, Quarters
from kvagents.energy.ems.safe_states import SITE, is_lost, safe_states
from kvagents.energy.ems.situation import BootClock, HiddenSun, Order, Situation, fault_of
from kvagents.energy.ems.storage import StorageControl
from kvagents.energy.ems.throttling import PROBE_W, SunForHeat, Throttling
from kvagents.energy.plan import SUN_FOR_HEAT, Advice, EnergyPlan, Slot
from kvagents.energy.site import Car, Circuit, HeatPump, Load, Pv, Site, SiteDevice, Storage
from kvagents.energy.times import QUARTER_S, moment
from kvagents.energy.tracking import Tracker
from kvagents.energy.words import MODES, mode_of
from kvagents.framework import shown
from kvagents.framework.control import Image, clamp, finite
from kvagents.framework.past.energy.tariff import SIDES, Side
from kvagents.framework.planning.stored_times import StoredTimes

CLOCK_JUMP_S: Final = 60.0
BALANCED_W: Final = 50.0
STUCK_S: Final = 60.0
STUCK_W: Final = 500.0
"""A meter is stuck if it repeats a reading that is not near 0 for STUCK_S while battery and PV move by this much."""
CLIPPING_STEP: Final = 0.25
"""While PV is being clipped, the batteries try this share of their power on top."""
CLIPPING_S: Final = 60.0
CAUGHT_UP: Final = 0.1
"""The tolerance within which a meter reading counts as up to date; see :class:`Rest`."""
MAX_SLACK_S: Final = 5.0
_ACTIONS: Final = {"hold": "holds", "charge": "charges from the grid", "feed": "feeds in", "sell": "sells"}


class Decision(NamedTuple):
    """Everything that a cycle writes. `quarter` is empty unless a quarter hour has just ended."""

    orders: Sequence[Order]
    why: Mapping[str, Any]
    needs: Mapping[str, Need | None]
    quarter: Mapping[str, float | None]
    safe_states: Mapping[str, str]
    """The errors, by the name of their part."""
    saved: Mapping[str, Any]
    """The decisions about each car that outlive a restart."""
    given_up: frozenset[str] = frozenset()
    """The cars and loads whose deadlines have passed in a long outage."""
    imbalance: str = ""
    """The error for readings that contradict each other."""
    not_followed: Mapping[str, str] = MappingProxyType({})
    """The errors of the devices that do not follow their orders, by name."""


class SiteController:
    """Controls a site. `image` is its first process image, which has the needs of an earlier run.

    The parts that are `on_trial` follow the old controller, so their behaviour raises no error. Nor does that of
    stand-ins, whose readings do not react to setpoints.
    """

    def __init__(
        self,
        site: Site,
        image: Image,
        wall: float,
        on_trial: frozenset[str] = frozenset(),
        *,
        has_stand_ins: bool = False,
    ) -> None:
        self.on_trial: Final = on_trial
        self._has_stand_ins: Final = has_stand_ins
        self._batteries: list[StorageControl] = []
        self._cars: list[CarControl] = []
        self._loads: list[LoadControl] = []
        self._circuits: list[CircuitControl] = []
        self._root = CircuitControl(site.grid, IMPORT_LIMIT)
        self._times: Final = StoredTimes(moment(wall))
        parts = (*site.all(Car), *site.all(Load))
        stored = {part.name: Need.from_value(image.value(part.key("need")), 0.0) for part in parts}
        self._deadlines: Final = StoredDeadlines(stored, wall)
        for need in stored.values():
            if need is not None and need.started is not None:
                self._times.recall(moment(need.started))
        self._demand: Final = Rest(CAUGHT_UP)
        self._house: Final = Rest(CAUGHT_UP)
        self._without_cars: Final = Rest()
        self._balance: Final = Balance()
        self._supply = DrawSpan.exactly(0)
        self._clipped_at = -math.inf
        self._throttling: Final = Throttling(sum(array.peak for array in site.all(Pv)))
        self._sun_for_heat: Final = SunForHeat(site.all(HeatPump))
        self.accounts: Final = Accounts(site, image.last("ongoing"))
        _, self._is_dimmed = self.accounts.open_records
        self._quarters: Final = Quarters()
        self._clocks: tuple[float, float] | None = None
        self._plan_value: Any = None
        self._plan: EnergyPlan | None = None
        self._why_no_plan = "no plan"
        self._repeated_reading = (math.nan, 0.0, 0.0)
        """The meter's last reading, when it first appeared, and the power of battery and PV at that time."""
        self._meter_should_move = False
        self._operator_limits: Final[dict[str, float]] = {}
        self._trackers: dict[str, Tracker] = {}
        self.configure(site, image, wall)

    def configure(self, site: Site, image: Image, wall: float) -> None:
        """Go on with an edited site. Each part keeps the state that it had under its name."""
        self._site = site
        self._losses = site.losses
        self._arrays = site.all(Pv)
        self._batteries = [self._battery_for(part) for part in site.all(Storage)]
        self._cars = [self._car_for(part, image, wall) for part in site.all(Car)]
        self._loads = [self._load_for(part, image, wall) for part in site.all(Load)]
        self._circuits = [self._circuit_for(part) for part in site.all(Circuit)]
        self._trackers = {part.name: self._trackers.get(part.name) or Tracker() for part in site.parts}
        self._root = self._root.edited(site.grid)
        self._chains = {part.name: site.circuits_of(part) for part in site.parts if isinstance(part, (Car, Load))}
        self._throttling.configure(sum(array.peak for array in self._arrays))
        self._sun_for_heat.configure(site.all(HeatPump))
        self.accounts.configure(site)

    def _battery_for(self, part: Storage) -> StorageControl:
        for battery in self._batteries:
            if battery.part.name == part.name:
                return battery.edited(part, self._site.grid)
        return StorageControl(part, self._site.grid)

    def _car_for(self, part: Car, image: Image, wall: float) -> CarControl:
        for car in self._cars:
            if car.part.name == part.name:
                return car.edited(part, self._site.zone)
        car = CarControl(part, self._site.zone, Need.from_value(image.value(part.key("need")), wall))
        car.restore(as_map(as_map(image.last("saved")).get(part.name)))
        return car

    def _load_for(self, part: Load, image: Image, wall: float) -> LoadControl:
        for load in self._loads:
            if load.part.name == part.name:
                load.configure(part, self._site.zone)
                return load
        return LoadControl(part, self._site.zone, Need.from_value(image.value(part.key("need")), wall))

    def _circuit_for(self, part: Circuit) -> CircuitControl:
        for circuit in self._circuits:
            if circuit.part.name == part.name:
                return circuit.edited(part)
        return CircuitControl(part, f"circuit {part.name}")

    def take_need(self, name: str, need: Need | None) -> None:
        """Go on from a need in which another host has made progress."""
        consumers: list[CarControl | LoadControl] = [*self._cars, *self._loads]
        for consumer in consumers:
            if consumer.part.name == name:
                consumer.need = need

    def step(self, image: Image, now: float, wall: float, clock: BootClock = BootClock.ACCEPTED) -> Decision:
        """Run one cycle. `now` is monotonic time and `wall` Unix time, both in seconds."""
        situation = self._situation(image, now, wall, clock)
        owed = self._follow_jump(situation) if situation.jump_s else {}
        for car in self._cars:
            car.observe(situation, is_owed=car.part.name in owed)
        for load in self._loads:
            load.observe(situation)
        cars_w = sum(min(car.vehicle.span.low, car.power(image) or 0) for car in self._cars)
        self._balance.update(self._site, situation, cars_w)
        orders = list(self._drive_batteries(situation))
        if situation.mode != "off":
            orders += [*self._drive_consumers(situation), *self._curtail(situation)]
        orders = [_held_back(order) if order.part.name in self.on_trial else order for order in orders]
        not_followed = self._track(situation, orders)
        flows = self._flows(situation)
        self.accounts.add(situation, {car.part.name: (car.power(image), car.is_connected) for car in self._cars})
        for order in orders:
            if "car" in order.details:
                order.details["car"]["charged"] = self.accounts.charged(order.part.name)
        why = {
            "time": moment(wall),
            "mode": situation.mode,
            "currency": self._site.currency,
            "plan": self._plan and {"made": moment(self._plan.made), "until": moment(self._plan.until)},
            "flows": {name: None if value is None else round(value) for name, value in flows.items()},
            "parts": {order.part.name: _explained(order, image, not_followed) for order in orders},
        }
        if self._sun_for_heat.is_offered(situation):
            why[SUN_FOR_HEAT] = True
        needs = {one.part.name: one.need for one in self._cars} | {one.part.name: one.need for one in self._loads}
        slot = self._plan.slot_at(wall) if self._plan else None
        prices = {str(side): self._quarter_price(situation, side, slot) for side in SIDES}
        measured = {**flows, **prices, THROTTLED: 100.0 if situation.hidden.power else 0.0}
        self._deadlines.follow(needs)
        quarter = self._quarters.add(wall, situation.dt_s, measured)
        return Decision(
            orders=orders,
            why=why,
            needs=needs,
            quarter=quarter,
            safe_states=safe_states(self._site, situation, orders) | {SITE: self._plan_fault(situation)},
            saved={car.part.name: car.saved() for car in self._cars},
            given_up=frozenset(self._deadlines.given_up),
            imbalance=self._balance.fault,
            not_followed=not_followed,
        )

    def _track(self, now: Situation, orders: Sequence[Order]) -> dict[str, str]:
        """Return the errors of the devices that do not follow their orders."""
        comparisons = {order.part.name: order.comparison for order in orders if self._can_judge(order.part, now)}
        errors = {}
        for name, tracker in self._trackers.items():
            if problem := tracker.step(comparisons.get(name), now.now):
                errors[name] = f"{name} {problem}"
        return errors

    def _can_judge(self, part: SiteDevice, now: Situation) -> bool:
        """Return False if the order rests on a reading that has an error of its own, or does not reach the device."""
        if self._has_stand_ins or part.name in self.on_trial:
            return False
        if isinstance(part, Storage) and part.dc_pv and any(is_lost(array, now) for array in self._arrays):
            return False
        return not (isinstance(part, (Storage, Pv)) and self._balance.is_doubtful)

    def _plan_fault(self, now: Situation) -> str:
        """Say why the site has fallen back to self-consumption, if it has."""
        mode = mode_of(now.image.value("mode"))
        if mode not in MODES:
            return f"{now.advice_reason}; use {', '.join(MODES)}"
        if mode != "auto" or now.slot is not None or self._plan_value is None:
            return ""
        return f"{now.advice_reason}; check the schedule agent, or delete {self._site.dest / 'plan'} if there is none"

    def _follow_jump(self, now: Situation) -> dict[str, float]:
        """Go on after a jump of the clock. Return the stored deadlines that its first setting shows to have passed."""
        step = self._times.step(timedelta(seconds=now.jump_s), moment(now.wall))
        for load in self._loads:
            load.follow_jump(now, step)
        owed = self._deadlines.owed(now.wall) if step.is_first_setting else {}
        consumers: list[CarControl | LoadControl] = [*self._cars, *self._loads]
        for consumer in consumers:
            if consumer.need is not None and consumer.part.name in owed:
                consumer.need = consumer.need._replace(by=owed[consumer.part.name])
        return owed

    def _situation(self, image: Image, now: float, wall: float, clock: BootClock) -> Situation:
        site = self._site
        meter = self._site.grid
        before, wall_before = self._clocks or (now - site.cycle_s, wall - site.cycle_s)
        self._clocks = now, wall
        jump_s = (wall - wall_before) - (now - before)
        has_jumped = abs(jump_s) > CLOCK_JUMP_S
        self._read_plan(image, wall, has_jumped=has_jumped)
        pv = sum(self._pv(array, image) or 0 for array in self._arrays)
        self._supply = DrawSpan.total(one.span(image, now) for one in self._batteries)
        battery = self._supply.measured
        grid, blind = self._read_grid(image, sources=pv + battery, now=now)
        mode = mode_of(image.value("mode"))
        priced = self._plan.slot_at(wall) if self._plan else None
        slot = priced if mode == "auto" else None
        advice, reason = self._advice(mode, slot)
        ages = (reading_age_s(image, one.part.key("power")) for one in self._batteries)
        slack_s = min(now - before, MAX_SLACK_S) + max(ages, default=0)
        demand = None
        if grid is not None and not blind:
            demand = self._demand.update(grid, self._supply.times(-1), now, self._window_s(image, slack_s))
        if (dimmed := image.last(meter.key("dimmed"))) in (0, 1):
            self._is_dimmed = bool(dimmed)
        feed_limit = min(meter.feed_max, self._operator_limit(image, "limit.feed", meter.feed_fallback))
        feed_wanted = 0 if slot and slot.sell < 0 else feed_limit
        dt_s = min(now - before, 3 * site.cycle_s)
        hidden = HiddenSun()
        if grid is not None and not blind:
            room = self._charge_room(image)
            hidden = self._throttling.step(now, dt_s, pv=pv, unsold=grid + feed_wanted, battery=battery, room=room)
        levels = [(one.part, _soc(one.part, image)) for one in self._batteries]
        return Situation(
            image=image,
            now=now,
            wall=wall,
            dt_s=dt_s,
            mode=mode if mode in MODES else "self",
            grid=grid,
            demand=demand,
            blind=blind,
            pv=pv,
            import_limit=self._import_limit(image),
            feed_limit=feed_limit,
            slot=slot,
            advice=advice,
            advice_reason=reason,
            battery=battery,
            slack_s=slack_s,
            clipped=self._clipped(demand, grid, pv, feed_wanted, now),
            buy=self._price(image, wall, "buy", priced.buy if priced else None),
            sell=self._price(image, wall, "sell", priced.sell if priced else None),
            is_dimmed=self._is_dimmed,
            on_trial=self.on_trial,
            jump_s=jump_s if has_jumped else 0.0,
            battery_keeps_car=not blind and any(soc >= part.buffer_soc for part, soc in levels),
            battery_starts_car=not blind and any(soc >= part.start_soc for part, soc in levels),
            hidden=hidden,
            clock=clock,
        )

    def _charge_room(self, image: Image) -> float:
        return sum(one.charge_room(image) for one in self._batteries)

    def _read_grid(self, image: Image, sources: float, now: float) -> tuple[float | None, str]:
        """The grid power, and the fault of the first lost reading that the balance needs."""
        meter = self._site.grid
        plausible = 10 * max(meter.import_max, meter.feed_max if math.isfinite(meter.feed_max) else 0, 10_000)
        grid = image.number(meter.key("power"), -plausible, plausible)
        if grid is None:
            return None, fault_of(meter, "power", image)
        if self._is_stuck(grid, sources, now):
            return None, f"{meter.paths['power']} is stuck"
        faults = (fault_of(one.part, "power", image) for one in self._batteries if one.power(image) is None)
        return grid, next(faults, "")

    def _window_s(self, image: Image, slack_s: float) -> float:
        """How long ago the grid meter may have been read."""
        meter = self._site.grid
        return reading_age_s(image, meter.key("power"), MAX_METER_PERIOD_S) + meter.lag + slack_s

    def _import_limit(self, image: Image) -> float:
        meter = self._site.grid
        return min(
            meter.import_max,
            meter.max_current * meter.voltage * 3,
            meter.dim_limit if self._is_dimmed else math.inf,
            self._operator_limit(image, "limit.import", meter.import_fallback),
        )

    def _quarter_price(self, now: Situation, side: Side, slot: Slot | None) -> float | None:
        """The price from which forecasts and bills are made. Without a tariff, the plan's is the most detailed."""
        has_tariff = self._site.tariffs.price_at(side, int(now.wall // QUARTER_S), self._site.zone) is not None
        price: float | None = getattr(now if has_tariff or slot is None else slot, side)
        return price

    def _price(self, image: Image, wall: float, name: Side, planned: float | None) -> float | None:
        if (stated := self._site.tariff_price(name, image, wall)) is not None:
            return stated
        given = self._site.prices.get(name)
        if given is None:
            return planned
        return given if isinstance(given, float) else image.number(f"price.{name}")

    def _clipped(self, demand: float | None, grid: float | None, pv: float, feed_limit: float, now: float) -> float:
        """The battery power that keeps the output just below the feed-in limit and the inverter's maximum.

        An inverter that clips by itself hides the surplus, so at a limit the batteries try a large step.
        """
        if demand is None or grid is None or not self._batteries:
            return math.inf
        inverter_max = sum(one.part.inverter_max for one in self._batteries)
        if min(grid + feed_limit, inverter_max - pv - self._supply.measured) < PROBE_W / 2:
            self._clipped_at = now
        is_clipping = now - self._clipped_at < CLIPPING_S
        step = CLIPPING_STEP * sum(one.part.max_power for one in self._batteries)
        return min(demand + feed_limit, inverter_max - pv) - (max(step, PROBE_W) if is_clipping else PROBE_W)

    def _pv(self, array: Pv, image: Image) -> float | None:
        power = array.power(image)
        return None if power is None else max(power, 0)

    def _read_plan(self, image: Image, wall: float, *, has_jumped: bool) -> None:
        value = image.last("plan")
        if value is not self._plan_value and value != self._plan_value:
            self._plan_value = value
            self._plan = EnergyPlan.from_value(value)
            if self._plan is not None:
                self._why_no_plan = "the plan has expired"
            else:
                self._why_no_plan = "no plan" if value is None else "invalid plan"
        is_of_new_time = self._plan is not None and abs(wall - self._plan.made) < CLOCK_JUMP_S / 2
        if has_jumped and not is_of_new_time:
            self._plan, self._why_no_plan = None, "the clock jumped"

    def _is_stuck(self, grid: float, sources: float, now: float) -> bool:
        reading, since, sources_then = self._repeated_reading
        if grid != reading or abs(grid) < BALANCED_W:
            self._repeated_reading = (grid, now, sources)
            self._meter_should_move = False
            return False
        self._meter_should_move |= abs(sources - sources_then) > STUCK_W
        return self._meter_should_move and now - since >= STUCK_S

    def _operator_limit(self, image: Image, signal: str, fallback: float) -> float:
        key = self._site.grid.key(signal)
        if (last := finite(image.last(key))) is not None and last >= 0:
            self._operator_limits[key] = last
        fresh = image.number(key, 0)
        if fresh is None and key not in image and fallback == math.inf:
            return math.inf  # without a fallback, a missing entry means no limit
        return min(self._operator_limits.get(key, math.inf), fallback) if fresh is None else fresh

    def _advice(self, mode: str, slot: Slot | None) -> tuple[Advice, str]:
        if mode not in MODES:
            return Advice(), f"self-consumption (unknown mode {shown(mode)})"
        if mode != "auto":
            most = sum(one.part.max_power for one in self._batteries)
            manual = {"charge": Advice(mode, high=-most), "hold": Advice(mode, high=0), "sell": Advice(mode, low=most)}
            return manual.get(mode, Advice()), f"mode {mode}"
        if slot is None:
            return Advice(), f"self-consumption ({self._why_no_plan})"
        advice = slot.advice(self._losses)
        if advice.action not in _ACTIONS:
            return advice, "self-consumption, as planned"
        price = slot.buy if advice.action in ("hold", "charge") else slot.sell
        return advice, f"plan {_ACTIONS[advice.action]} (stored {slot.value:.2f}, grid {price:.2f} per kWh)"

    def _drive_batteries(self, now: Situation) -> Iterator[Order]:
        """Split the power by each battery's headroom in the needed direction, so that none charges another."""
        direction = clamp(now.demand or 0, now.advice.low, now.advice.high)
        weights = [max(one.headroom(now.image, direction), 1) for one in self._batteries]
        spared = sum(car.not_from_battery(now) for car in self._cars)
        for battery, weight in zip(self._batteries, weights, strict=True):
            yield battery.decide(now, weight / sum(weights), spared)

    def _drive_consumers(self, now: Situation) -> Iterator[Order]:
        """Serve the loads, and then the cars by rank. Each gets what the earlier ones have left."""
        rooms, surplus = self._rooms(now)

        def budget_of(name: str) -> Budget:
            return Budget([rooms[self._root.part.name], *(rooms[one] for one in self._chains[name])], surplus)

        for car in self._cars:  # power that cannot be controlled comes first
            budget = budget_of(car.part.name)
            budget.take(car.vehicle.excess, car.watts_per_amp)
            surplus = budget.surplus
        for load in self._loads:
            is_starting = any(other.is_starting(now) for other in self._loads)
            budget = budget_of(load.part.name)
            yield load.decide(now, budget, is_another_starting=is_starting)
            surplus = budget.surplus
        for car in self._cars:
            by = car.need.by if car.need else -math.inf
            needs = (one.need for one in self._cars if one is not car and not one.vehicle.is_idle)
            car.check_deadline(now, budget_of(car.part.name), sum(one.energy for one in needs if one and one.by <= by))
        for car in sorted(self._cars, key=lambda car: car.rank):
            budget = budget_of(car.part.name)
            yield car.decide(now, budget)
            surplus = budget.surplus

    def _rooms(self, now: Situation) -> tuple[dict[str, Room], float]:
        """The room in each circuit and the PV surplus, as they would be if no car were charging."""
        cars_w, cars_a = _draw(self._cars)
        rest = None
        surplus = -math.inf
        if now.grid is not None and now.demand is not None:
            devices = DrawSpan.total((cars_w, self._supply.times(-1)))
            rest = self._without_cars.update(now.grid, devices, now.now, self._window_s(now.image, now.slack_s))
            first = (one for one in self._batteries if _soc(one.part, now.image) < one.part.priority_soc)
            surplus = -rest - sum(max(one.headroom(now.image, -1), -(one.power(now.image) or 0)) for one in first)
            if self._balance.is_doubtful:
                surplus = min(surplus, now.pv)
        rooms = {self._root.part.name: self._root.room(now, now.import_limit, cars_w, cars_a, rest)}
        for circuit in self._circuits:
            part = circuit.part
            assert isinstance(part, Circuit)
            cars = [car for car in self._cars if part.name in self._chains[car.part.name]]
            rooms[part.name] = room = circuit.room(now, part.max_power, *_draw(cars))
            for load in self._loads:
                is_running_here = part.name in self._chains[load.part.name] and load.running_s(now) is not None
                if is_running_here and not part.is_metered:
                    Budget([room], surplus=0).take(max(load.part.profile))
        return rooms, surplus

    def _curtail(self, now: Situation) -> list[Order]:
        feed, reason = now.feed_limit, "feed-in limit"
        if now.slot and now.slot.sell < 0:
            feed, reason = 0, "negative price"
        if feed == math.inf:
            return []
        powers = [self._pv(array, now.image) for array in self._arrays]
        is_blind = now.demand is None or None in powers
        if is_blind or now.grid is None:
            powers, spare = [0] * len(powers), feed  # safe whatever the house draws
        else:
            battery = now.battery
            sources = DrawSpan.total((self._supply, DrawSpan.exactly(now.pv)))
            house = self._house.update(now.grid, sources.times(-1), now.now, self._window_s(now.image, now.slack_s))
            spare = house - now.pv + feed + max(-battery, 0) + min(self._charge_room(now.image), PROBE_W)
        orders = []
        peak = sum(array.peak for array in self._arrays)
        for array, power in zip(self._arrays, powers, strict=True):
            watts = int(clamp((power or 0) + spare * array.peak / peak, 0, array.peak))
            setpoints = {array.paths["set.limit"]: watts}
            # A blind limit is far too low, and an inverter that keeps the feed-in limit by itself need not take it.
            comparison = None if is_blind else compare_pv(array, now, watts, power or 0)
            rests = dict.fromkeys(setpoints, int(min(array.peak, self._site.grid.feed_max * array.peak / peak)))
            state = f"up to {watts} W"
            orders.append(Order(array, state, reason, setpoints, fault=now.blind, comparison=comparison, rests=rests))
        return orders

    def _flows(self, now: Situation) -> dict[str, float | None]:
        """The present flows. `load` excludes the `flexible` consumers, which are planned individually."""
        image = now.image
        grid = now.grid
        consumers = (part for part in self._site.parts if isinstance(part, (Car, Load, HeatPump)))
        flexible = sum(image.number(part.key("power"), 0) or 0 for part in consumers)
        battery = None if now.demand is None else now.battery
        load = None
        if grid is not None and battery is not None and not self._balance.fault:
            load = max(grid + self._losses.to_ac(now.pv + battery) - flexible, 0)
        return {
            "import": None if grid is None else max(grid, 0),
            "export": None if grid is None else max(-grid, 0),
            "pv": now.pv,
            "battery": battery,
            "load": load,
            "flexible": flexible,
            "soc": self._site.soc(image),
        }


def _soc(battery: Storage, image: Image) -> float:
    """An unknown charge level counts as empty, so that losing it gives the cars no more."""
    return image.number(battery.key("soc"), 0, 100) or 0.0


def _draw(cars: Sequence[CarControl]) -> tuple[DrawSpan, DrawSpan]:
    """The total draw of these cars, in W and in A per phase."""
    amps = (car.vehicle.span.times(1 / car.watts_per_amp) for car in cars)
    return DrawSpan.total(car.vehicle.span for car in cars), DrawSpan.total(amps)


def _explained(order: Order, image: Image, not_followed: Mapping[str, str]) -> dict[str, Any]:
    """Return a device's row in the entry ``why``. An appliance needs no meter, and has `measured` only with one."""
    part = order.part
    row: dict[str, Any] = {"state": order.state, "reason": order.reason, **order.details}
    if part.key("power") in image or not isinstance(part, Load):
        power = image.number(part.key("power"))
        row["measured"] = None if power is None else round(power)
    if part.name in not_followed:
        row["problem"] = not_followed[part.name]
    return row


def _held_back(order: Order) -> Order:
    return replace(order, reason="on trial, so left to the old controller", problem=False, fault="")

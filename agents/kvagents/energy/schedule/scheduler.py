"""Turns a process image into the plan to publish. No I/O and no clock."""

from __future__ import annotations

from collections.abc import Iterator, Mapping
from dataclasses import replace
from datetime import time
from typing import Any, Final

import numpy as np

from kvagents.energy.ems.loads import Need
from kvagents.energy.ems.quarters import ENERGIES
from kvagents.energy.plan import VALID_S, EnergyPlan, Slot
from kvagents.energy.schedule.config import DEFAULTS, ScheduleSettings
from kvagents.energy.schedule.curves import by_quarter
from kvagents.energy.schedule.forecast import HORIZON, RECORDED
from kvagents.energy.schedule.milp import Array
from kvagents.energy.schedule.planner import OFFSETS, QUARTERS, Outlook, Planner, by_slot
from kvagents.energy.schedule.problem import Charge, DeferrableLoad, Heating, Problem, Solution
from kvagents.energy.site import Car, HeatPump, Load, Storage
from kvagents.energy.times import HOUR_S, QUARTER_S, QUARTERS_A_DAY, moment, next_time
from kvagents.framework import Failed
from kvagents.framework.control import Image, finite
from kvagents.framework.past.energy.tariff import SIDES, Side, stretches

FULL_CHARGE_AT: Final = time(15)
"""The deadline for a full charge, late enough to use most of the day's PV."""
RUNNING_W: Final = 200.0


class Scheduler:
    """Plans for one site. After an edit, it goes on with what the `earlier` one has learned."""

    def __init__(self, settings: ScheduleSettings, earlier: Scheduler | None = None) -> None:
        self._settings: Final = settings
        self._site: Final = settings.site
        self._planner: Final = Planner(settings.site, settings.place, settings.time_limit_s)
        if earlier is not None:
            self._planner.take_over(earlier._planner)

    def record(self, quarter: int, totals: Mapping[str, Any]) -> None:
        """Learn from a quarter hour, as ``ems`` reports it."""
        for name in RECORDED:
            if (total := finite(totals.get(name))) is not None:
                self._planner.forecaster.record(name, quarter, total * 4 if name in ENERGIES else total)

    def plan(self, image: Image, wall: float) -> dict[str, Any]:
        """Make a plan, in the form in which the tree stores it. Raises :class:`Failed`."""
        site = self._site
        planner = self._planner
        now = int(wall // QUARTER_S)
        soc = site.soc(image)
        batteries = site.all(Storage)
        if batteries and soc is None:
            paths = " or ".join(str(one.paths["soc"]) for one in batteries)
            raise Failed("stale_input", f"{paths} is missing or stale")
        if planner.end_value is None and isinstance(before := image.last("plan"), dict):
            planner.end_value = finite(before.get("end_value"))
        buy, sell = (self._prices(side, image, now) for side in SIDES)
        pv, clearness = (self._series(name, image, now) for name in ("pv", "clearness"))
        pv = np.where(np.isnan(pv), clearness / 100 * planner.forecaster.clear(now, now + HORIZON), pv / 1000)
        stored = (soc or 0) / 100 * sum(one.capacity for one in batteries)
        problem = replace(
            planner.problem(now, stored, Outlook(buy, sell, pv)), consumers=list(self._consumers(image, now))
        )
        if any(image.flag(one.key("full_charge")) for one in batteries):
            problem = replace(problem, full_within=next_time(FULL_CHARGE_AT, wall, site.zone) / HOUR_S - now / 4)
        if self._settings.demand_charge:
            month = moment(wall).astimezone(site.zone).replace(day=1, hour=0, minute=0)
            imports = planner.forecaster.past("import", int(month.timestamp() // QUARTER_S), now)
            problem = replace(
                problem, demand_charge=self._settings.demand_charge, peak=np.nan_to_num(imports).max(initial=0)
            )
        return self._value(problem, planner.solve(problem), wall)

    def _prices(self, side: Side, image: Image, now: int) -> Array:
        """The house's tariffs, and before them the agent's own prices.

        A recorded price has no future. The agent's own path provides that, or else the forecast does.
        """
        zone = self._site.zone
        prices = self._series(side, image, now)
        for first, end, price in stretches(self._site.tariffs.timeline(side, zone), now, now + HORIZON):
            if price.fixed is not None:
                prices[first - now : end - now] = price.by_quarter(first, end, zone)
            elif price.recorded and side not in self._settings.paths:
                prices[first - now : end - now] = np.nan
        return prices

    def _series(self, name: str, image: Image, now: int) -> Array:
        if timetable := self._settings.timetables.get(name):
            clock = self._planner.forecaster.local(now, now + HORIZON) % QUARTERS_A_DAY
            return np.array(list(timetable.values()), float)[np.searchsorted(list(timetable), clock, "right") - 1]
        total = np.zeros(HORIZON)
        inputs = self._settings.inputs(name)
        for key in inputs or (name,):  # simulations fill the image without paths
            value = image.last(key)  # a curve carries its own times, so it stays valid while its source is away
            try:
                total += by_quarter(value if isinstance(value, dict) else image.value(key), now)
            except ValueError as error:
                raise Failed("bad_curve", f"{inputs.get(key, key)}: {error}") from None
        return total

    def _consumers(self, image: Image, now: int) -> Iterator[Charge | DeferrableLoad | Heating]:
        start = now * QUARTER_S
        for part in self._site.parts:
            need = Need.from_value(image.value(part.key("need")), start)
            if isinstance(part, Car) and need and need.energy > 0:
                yield Charge(part, need.energy, max(need.by - start, QUARTER_S) / HOUR_S)
            elif isinstance(part, Load) and need and not need.is_done:
                done = round(need.run_time_s(start) / QUARTER_S)
                if rest := [power / 1000 for power in part.profile[done:]]:
                    yield DeferrableLoad(part.name, rest, (need.by - start) / HOUR_S, need.started is not None)
            elif isinstance(part, HeatPump):
                outside = self._series("temperature", image, now)
                level = image.number(part.key("level"), 0, 100)
                usual = DEFAULTS["temperature"] if np.isnan(outside).all() else np.nanmean(outside)
                stored = part.capacity * (50 if level is None else level) / 100
                is_on = (image.number(part.key("power")) or 0) > RUNNING_W
                yield Heating(part, stored, is_on, by_slot(np.nan_to_num(outside, nan=float(usual))))

    def _value(self, problem: Problem, solution: Solution, wall: float) -> dict[str, Any]:
        hardware = problem.hardware
        pumps = self._site.all(HeatPump)

        def slot(index: int) -> Slot:
            grid, battery, pv, load = (
                round(1000 * float(kw[index])) for kw in (solution.grid, solution.battery, problem.pv, problem.load)
            )
            value, buy, sell = (round(float(price[index]), 4) for price in (solution.value, problem.buy, problem.sell))
            loads = {name: round(1000 * float(kw[index])) for name, kw in solution.loads.items()}
            soc = round(100 * float(solution.stored[index]) / (hardware.capacity or 1), 1)
            start, step = (problem.first + int(OFFSETS[index])) * QUARTER_S, int(QUARTERS[index]) * QUARTER_S
            heat = sum(loads[pump.name] for pump in pumps)
            return Slot(start, step, grid, battery, soc, value, buy, sell, pv, load, heat, loads)

        plan = EnergyPlan(wall, wall + VALID_S, [slot(index) for index in range(len(QUARTERS))])
        prices = np.where(solution.grid > 0, problem.buy, problem.sell)
        cost = (solution.grid * prices + np.maximum(solution.battery, 0) * hardware.losses.wear) @ problem.hours
        return plan.value(hardware.losses) | {
            "breaches": solution.breaches,
            "cost": round(float(cost), 2),
            "cost_self": round(_self_consumption_cost(problem, solution), 2),
            "end_value": self._planner.end_value,
        }


def _self_consumption_cost(problem: Problem, solution: Solution) -> float:
    """The cost of self-consumption with the same consumers, adjusted to the same final state of charge."""
    hardware = problem.hardware
    stored = problem.stored
    total = 0.0
    loads = problem.load + sum(solution.loads.values())
    for hours, *step in zip(problem.hours, problem.pv, loads, problem.buy, problem.sell, strict=True):
        cost, stored = hardware.run(hardware.losses.to_dc(step[1]) - step[0], stored, step, hours)
        total += cost
    return float(total + (solution.stored[-1] - stored) * problem.end_value)

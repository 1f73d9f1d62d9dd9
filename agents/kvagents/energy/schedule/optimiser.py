"""Minimises a site's cost as a mixed-integer program. Requirements are soft constraints, so it is always feasible."""

from __future__ import annotations

from collections.abc import Callable
from typing import Final

import numpy as np

from kvagents.energy.schedule.milp import Array, Model, Numbers, Solver, earlier
from kvagents.energy.schedule.problem import Charge, DeferrableLoad, Heating, Problem, Solution

EXACT_HOURS: Final = 12
"""On/off decisions further ahead are relaxed to fractions: they will be planned again many times."""
RESERVE_TOLERANCE: Final = 0.02
"""A battery that has drifted this share below its reserve is not recharged from the grid."""
SMALLEST_BREACH: Final = 0.01

# Costs, in multiples of the highest price of a kWh, so that they rank the same in any currency.
OVERLOAD: Final = 300.0
SHORTFALL: Final = 30.0
UNFINISHED: Final = 5.0
NEGLIGIBLE: Final = 0.5
CAR_START: Final = 0.03
PUMP_START: Final = 0.15

HEATING_LIMIT: Final = 18.0
COP_PER_KELVIN: Final = 0.08
TANK_LOSS_PER_HOUR: Final = 0.008
MIN_RUN_SLOTS: Final = 3


def optimise(problem: Problem, solver: Solver) -> Solution:
    """Find the cheapest schedule. Raises :class:`Failed` if the solver finds none."""
    return _Program(problem).solve(solver)


class _Program:
    """PV and battery meet on a DC bus; an inverter joins that to the AC bus with the grid and the consumers."""

    def __init__(self, problem: Problem) -> None:
        self.problem = problem
        self.model = Model()
        hardware = problem.hardware
        model = self.model
        hours = problem.hours
        self.size = size = len(hours)
        self.ends = np.cumsum(hours)
        self.starts = self.ends - hours
        self.is_first = np.arange(size) == 0
        self.price = max(np.abs(problem.buy).max(), np.abs(problem.sell).max(), 0.1)
        model.gap = NEGLIGIBLE * self.price
        self.breaches: dict[str, Callable[[Array], float]] = {}
        self.loads: dict[str, Array] = {}
        self.most_load = problem.load + hardware.power / hardware.losses.inverter

        self.pv = model.columns(size, high=problem.pv)
        self.charge = model.columns(size, high=hardware.power)
        self.discharge = model.columns(size, high=hardware.power, cost=hardware.losses.wear * hours)
        self.to_ac, self.to_dc = (model.columns(size, high=hardware.inverter) for _ in range(2))
        self.buy = model.columns(size, high=hardware.import_max, cost=problem.buy * hours)
        self.sell = model.columns(size, high=hardware.feed_max, cost=-problem.sell * hours)
        self.overload = self.slack("connection", size, OVERLOAD, hours)
        inverter = hardware.losses.inverter
        dc = [(self.pv, 1), (self.discharge, 1), (self.to_dc, inverter), (self.charge, -1), (self.to_ac, -1)]
        model.rows(dc, low=0, high=0)
        ac = [(self.buy, 1), (self.overload, 1), (self.to_ac, inverter), (self.sell, -1), (self.to_dc, -1)]
        self.ac_bus = model.rows(ac, problem.load, problem.load)
        self.add_battery()
        for consumer in problem.consumers:
            match consumer:
                case Charge():
                    self.add_car(consumer)
                case DeferrableLoad():
                    self.add_run(consumer)
                case Heating():
                    self.add_heating(consumer)
        self.forbid_round_trips()
        if problem.demand_charge:
            peak = model.columns(1, low=problem.peak, cost=problem.demand_charge)
            model.rows([(self.buy, 1), (self.overload, 1), (peak.repeat(size), -1)], high=0)

    def solve(self, solver: Solver) -> Solution:
        values, duals, objective = solver.solve(self.model)
        missing = {name: float(measure(values)) for name, measure in self.breaches.items()}
        return Solution(
            grid=values[self.buy] + values[self.overload] - values[self.sell],
            battery=(values[self.discharge] - values[self.charge]).round(6),
            stored=values[self.stored],
            value=-duals[self.battery_balance],
            loads={name: values[columns] for name, columns in self.loads.items()},
            breaches={name: round(energy, 2) for name, energy in missing.items() if energy >= SMALLEST_BREACH},
            objective=objective,
        )

    def slack(self, name: str, size: int, penalty: float, kwh: Numbers = 1.0) -> Array:
        columns = self.model.columns(size, cost=penalty * self.price * kwh)
        self.breaches[name] = lambda values: (values[columns] * kwh).sum()
        return columns

    def switches(self, name: str, slots: Array) -> Array:
        columns = self.model.columns(len(slots), high=1)
        starts = self.starts[slots]
        is_exact = starts < EXACT_HOURS
        self.model.make_binary(columns[is_exact], ((name, self.problem.first + 4 * at) for at in starts[is_exact]))
        return columns

    def consumer(self, name: str, high: Numbers) -> Array:
        self.loads[name] = self.model.columns(self.size, high=high)
        self.model.add(self.ac_bus, (self.loads[name], -1))
        self.most_load = self.most_load + high
        return self.loads[name]

    def add_battery(self) -> None:
        problem = self.problem
        model = self.model
        hardware = problem.hardware
        hours = problem.hours
        reward = problem.eagerness * hours
        reward[-1] = problem.end_value
        top = max(hardware.full if problem.full_within is None else hardware.capacity, problem.stored)
        self.stored = stored = model.columns(self.size, min(hardware.reserve, problem.stored), top, -reward)
        efficiency = hardware.losses.battery
        start = problem.stored * self.is_first
        flows = [(self.charge, -efficiency * hours), (self.discharge, hours / efficiency)]
        self.battery_balance = model.rows([(stored, 1), earlier(stored, -1), *flows], start, start)
        if problem.stored < hardware.reserve - RESERVE_TOLERANCE * hardware.capacity:
            lacking = model.columns(self.size, cost=SHORTFALL * self.price * hours)
            model.rows([(stored, 1), (lacking, 1)], low=hardware.reserve)
            self.breaches["reserve"] = lambda _: hardware.reserve - problem.stored
        if problem.full_within is not None:
            then = stored[self.ends >= problem.full_within][:1]
            model.rows([(then, 1), (self.slack("full charge", 1, UNFINISHED), 1)], low=hardware.capacity)

    def forbid_round_trips(self) -> None:
        """Flows in both directions at once are ruled out only where prices would reward them."""
        problem = self.problem
        power = np.full(self.size, self.problem.hardware.power)
        for name, is_rewarded, one, one_max, other, other_max in (
            ("buying", problem.sell >= problem.buy, self.buy, self.most_load, self.sell, problem.pv + power),
            ("charging", problem.buy <= 0, self.charge, power, self.discharge, power),
            ("rectifying", problem.buy <= 0, self.to_dc, self.most_load, self.to_ac, problem.pv + power),
        ):
            if len(slots := np.flatnonzero(is_rewarded)):
                switch = self.switches(name, slots)
                self.model.rows([(one[slots], 1), (switch, -one_max[slots])], high=0)
                self.model.rows([(other[slots], 1), (switch, other_max[slots])], high=other_max[slots])

    def add_car(self, need: Charge) -> None:
        model = self.model
        car = need.car
        hours = self.problem.hours
        choices = sorted({1, car.phases}) if car.switch_phases else [car.phases]
        ranges = np.array([car.power_range(phases) for phases in choices]) / 1000
        share = np.clip((need.within - self.starts) / hours, 0, 1)
        slots = np.flatnonzero(share)
        power = self.consumer(car.name, ranges.max() * share)[slots]
        modes = [self.switches(car.key(str(phases)), slots) for phases in choices]
        model.rows([(mode, 1) for mode in modes], high=1)
        model.rows([(power, -1), *zip(modes, ranges[:, 0], strict=True)], high=0)
        model.rows([(power, -1), *zip(modes, ranges[:, 1], strict=True)], low=0)
        starts = model.columns(len(slots), cost=CAR_START * self.price * (slots > 0))
        model.rows([(starts, 1), *((mode, -1) for mode in modes), *(earlier(mode, 1) for mode in modes)], low=0)
        # The last slot may overshoot, since a car cannot charge below its minimum.
        total = model.rows([(self.slack(car.name, 1, UNFINISHED), 1)], need.energy, need.energy + ranges.min() / 4)
        model.add(total, (power, hours[slots]))
        if not car.from_battery:
            model.rows([(power, 1), (self.buy[slots], -1), (self.pv[slots], -1)], high=0)

    def add_run(self, run: DeferrableLoad) -> None:
        model = self.model
        times = np.arange(len(run.profile) + 1) / 4
        used = np.concatenate([[0], np.cumsum(run.profile) / 4])
        fits = self.starts + times[-1] <= min(run.within, self.ends[-1])
        slots = np.flatnonzero(self.is_first if run.has_begun or not fits.any() else fits)
        shape = model.rows([(self.consumer(run.name, max(run.profile)), -self.problem.hours)], low=0, high=0)
        if run.has_begun:
            starts = model.columns(size=1, low=1, high=1)
        else:
            starts = self.switches(f"{run.name}/start", slots)
            unfinished = self.slack(run.name, 1, UNFINISHED, used[-1])
            model.add(model.rows([(unfinished, 1)], low=1, high=1), (starts, 1))
            if not fits.any():
                self.breaches[f"{run.name} late"] = lambda _: used[-1] - np.interp(run.within, times, used)
        for column, begin in zip(starts, self.starts[slots], strict=True):
            energy = np.diff(np.interp(self.ends - begin, times, used), prepend=0)
            model.add(shape, (np.full(self.size, column), energy))

    def add_heating(self, heating: Heating) -> None:
        model = self.model
        pump = heating.pump
        hours = self.problem.hours
        size = self.size
        cop = np.maximum(pump.cop + COP_PER_KELVIN * (heating.outside - 7), 1)
        demand = np.maximum(HEATING_LIMIT - heating.outside, 0) * pump.heat_loss / 1000
        power = self.consumer(pump.name, pump.max_power / 1000)
        on = self.switches(pump.key("on"), np.arange(size))
        model.rows([(power, 1), (on, -pump.max_power / 1000)], high=0)
        model.rows([(power, 1), (on, -pump.min_power / 1000)], low=0)
        starts = model.columns(size, high=1, cost=PUMP_START * self.price)
        model.rows([(starts, 1), (on, -1), earlier(on, 1)], low=-float(heating.is_on) * self.is_first)
        model.rows([(on, -1), *(earlier(starts, 1.0 * (hours < 1), by) for by in range(MIN_RUN_SLOTS))], high=0)
        tank = model.columns(size, high=pump.capacity, cost=-self.problem.end_value / cop[-1] * self.is_first[::-1])
        kept = 1 - TANK_LOSS_PER_HOUR * hours
        cold = self.slack(pump.name, size, SHORTFALL)
        balance = heating.stored * kept * self.is_first - demand * hours
        model.rows([(tank, 1), earlier(tank, -kept), (power, -cop * hours), (cold, -1)], balance, balance)

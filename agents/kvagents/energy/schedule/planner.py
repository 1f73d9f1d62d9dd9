"""Receding-horizon planning, shared by the agent and the backtest."""

from __future__ import annotations

from collections.abc import Mapping
from itertools import islice
from typing import Final, NamedTuple

import numpy as np

from kvagents.energy.schedule.forecast import Forecaster
from kvagents.energy.schedule.hedge import Hedge
from kvagents.energy.schedule.milp import Array, Solver
from kvagents.energy.schedule.optimiser import RESERVE_TOLERANCE, optimise
from kvagents.energy.schedule.problem import Charge, Hardware, Problem, Solution
from kvagents.energy.site import Site
from kvagents.energy.times import QUARTERS_A_DAY
from kvagents.framework.control import clamp

QUARTERS: Final = np.array([1] * 48 + [4] * 36)
"""The length of each slot, in quarter hours."""
OFFSETS: Final = np.cumsum(QUARTERS) - QUARTERS
END_VALUE_QUARTERS: Final = 3 * QUARTERS_A_DAY


class Outlook(NamedTuple):
    """External prices and forecasts for each coming quarter hour; NaN where there are none."""

    buy: Array
    sell: Array
    pv: Array


def by_slot(quarters: Array) -> Array:
    """Average quarter-hour values over each slot."""
    return np.asarray(np.add.reduceat(quarters, OFFSETS) / QUARTERS)


def _can_hedge(problem: Problem) -> bool:
    """True if only energy prices matter to the battery. Any other constraint on it needs the optimiser."""
    hardware = problem.hardware
    return bool(
        hardware.capacity
        and problem.stored >= hardware.reserve - RESERVE_TOLERANCE * hardware.capacity
        and problem.load.max() <= hardware.import_max
        and (problem.buy > np.maximum(problem.sell, 0)).all()
        and problem.full_within is None
        and not problem.demand_charge
        and not any(isinstance(consumer, Charge) for consumer in problem.consumers)
    )


def _hedged(problem: Problem, loads: Mapping[str, Array], slots: int | None) -> Solution:
    grid, battery, stored, value = np.array(list(islice(Hedge(problem, sum(loads.values())).steps(), slots))).T
    return Solution(grid, battery, stored, value, loads, {}, np.nan)


class Planner:
    """Carries history, the last solution and the value of stored energy from one plan to the next."""

    def __init__(self, site: Site, place: tuple[float, float], time_limit_s: float = 2.0) -> None:
        self.forecaster: Final = Forecaster(site, place)
        self.end_value: float | None = None
        self._hardware: Final = Hardware.of(site)
        self._solver: Final = Solver(time_limit_s)

    def take_over(self, earlier: Planner) -> None:
        """Go on from the planner of the site before an edit."""
        self.forecaster.take_over(earlier.forecaster)
        self.end_value = earlier.end_value

    def problem(self, now: int, stored: float, outlook: Outlook) -> Problem:
        """The problem from quarter hour `now` on, without flexible consumers. Raises :class:`Failed`."""
        forecaster = self.forecaster
        buy, sell = (by_slot(forecaster.price(name, now, getattr(outlook, name))) for name in ("buy", "sell"))
        weather = forecaster.weather(now, outlook.pv)
        pv, load = by_slot(forecaster.pv(now, weather)), by_slot(forecaster.load(now))
        errors = by_slot(forecaster.pv_error(now)), by_slot(forecaster.load_error(now))
        end_value = float(buy.min() + sell.mean()) / 2 if self.end_value is None else self.end_value
        return Problem(self._hardware, now, QUARTERS / 4, pv, load, buy, sell, stored, end_value, *errors)

    def solve(self, problem: Problem, slots: int | None = None) -> Solution:
        """Plan at least the first `slots` slots, by default all. Raises :class:`Failed`."""
        if not _can_hedge(problem):
            solution = optimise(problem, self._solver)
        elif not problem.consumers:
            solution = _hedged(problem, {}, slots)
        else:
            solution = optimise(problem, self._solver)
            most = (problem.load + sum(solution.loads.values())).max()
            if not solution.breaches and most <= problem.hardware.import_max:
                solution = _hedged(problem, solution.loads, slots)
        value = clamp(solution.value[0], 0, max(problem.buy.max(), 0))  # penalties must not leak into later plans
        self.end_value = float(problem.end_value + (value - problem.end_value) / END_VALUE_QUARTERS)
        return solution

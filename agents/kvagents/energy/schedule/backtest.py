"""Computes what recorded or simulated days would have cost under different strategies. Pure.

The planner sees only what was known at the time. Strategies end with different states of charge, so each is credited
with what its charge is worth over the two following days.
"""

from __future__ import annotations

from collections.abc import Callable, Mapping
from dataclasses import dataclass
from functools import cached_property
from typing import Final, Self

import numpy as np

from kvagents.energy.plan import Advice, advise
from kvagents.energy.schedule.curves import by_quarter
from kvagents.energy.schedule.forecast import HORIZON
from kvagents.energy.schedule.milp import Array, Solver
from kvagents.energy.schedule.optimiser import optimise
from kvagents.energy.schedule.planner import Outlook, Planner
from kvagents.energy.schedule.problem import Hardware, Problem
from kvagents.energy.simulated.scenario import PLACE, STEP_S, Scenario, home_site, prices_known_until
from kvagents.energy.site import Site
from kvagents.energy.times import QUARTER_S, QUARTERS_A_DAY
from kvagents.framework import Failed
from kvagents.framework.control import clamp

COLUMNS: Final = ("pv", "load", "buy", "sell")
NONE, SELF, FOLLOWED, WEATHER, OFFLINE, PERFECT = STRATEGIES = (
    "no battery",
    "self-consumption",
    "planned power",
    "plan, weather",
    "plan, offline",
    "perfect foresight",
)


@dataclass(frozen=True)
class Backtest:
    """Replays a period under each strategy.

    `steps` is indexed by quarter hour from `origin`, step within it, and :data:`COLUMNS` (kW and prices).

    The quarter hours `tested` are run, those before are history, and two days must follow. Gaps are NaN and are
    skipped. `weather` gives the forecast of clearness that was current at a time.
    """

    site: Site
    place: tuple[float, float]
    origin: int
    steps: Array
    tested: range
    weather: Callable[[float], object] | None = None

    @classmethod
    def of(cls, scenario: Scenario) -> Self:
        """Build a backtest for the simulated home."""
        steps = np.array([scenario.pv, scenario.load, scenario.buy, scenario.sell]).T / [1000, 1000, 1, 1]
        origin, start, end = (int(time // QUARTER_S) for time in (scenario.origin, scenario.start, scenario.end))
        steps = steps.reshape(-1, QUARTER_S // STEP_S, len(COLUMNS))
        return cls(home_site(), PLACE, origin, steps, range(start - origin, end - origin), scenario.weather_forecast)

    @classmethod
    def recorded(
        cls, site: Site, place: tuple[float, float], quarters: Mapping[int, Mapping[str, float]], tested: range
    ) -> Self:
        """Build a backtest from recorded totals. Flexible consumers are not moved. Raises :class:`Failed`."""
        origin = min([tested.start, *quarters])
        steps = np.full((tested.stop - origin, 1, len(COLUMNS)), np.nan)
        for quarter, totals in quarters.items():
            pv, load, buy, sell = (totals.get(name, np.nan) for name in COLUMNS)
            steps[quarter - origin] = 4 * pv, 4 * (load + totals.get("flexible", 0)), buy, sell
        known = steps[tested.start - origin :]
        known = known[~np.isnan(known).any((1, 2))]
        if len(known) < QUARTERS_A_DAY // 2:
            raise Failed("no_history", f"under 12 h of {site.dest}.quarter are recorded; run ems, schedule and series")
        following = np.resize(known[-QUARTERS_A_DAY:], (HORIZON, 1, len(COLUMNS)))  # the last day, repeated
        return cls(site, place, origin, np.concatenate([steps, following]), range(tested.start - origin, len(steps)))

    @property
    def strategies(self) -> list[str]:
        """The strategies for which there is data."""
        return [strategy for strategy in STRATEGIES if strategy != WEATHER or self.weather]

    @property
    def days(self) -> float:
        """The number of days tested, excluding gaps."""
        return round(int((~np.isnan(self.steps[self.tested]).any((1, 2))).sum()) / QUARTERS_A_DAY, 1)

    def cost(self, strategy: str, progress: Callable[[int], None] = lambda quarters: None) -> float:
        """The cost of a strategy: energy bought, minus energy sold, plus battery wear."""
        if strategy == PERFECT:
            return self._least_cost(self.tested.start, self._half_full) - self._usual_ending
        cost, stored = self._run(strategy, progress)
        if strategy in (NONE, SELF):
            return cost
        return cost + self._least_cost(self.tested.stop, stored) - self._usual_ending

    @cached_property
    def _half_full(self) -> float:
        hardware = Hardware.of(self.site)
        return (hardware.reserve + hardware.full) / 2

    @cached_property
    def _usual_ending(self) -> float:
        return self._least_cost(self.tested.stop, self._run(SELF, lambda quarters: None)[1])

    def _least_cost(self, start: int, stored: float) -> float:
        steps = self.steps[start : self.tested.stop + HORIZON].reshape(-1, len(COLUMNS))
        pv, load, buy, sell = steps[~np.isnan(steps).any(1)].T
        hours = np.full(len(pv), 0.25 / self.steps.shape[1])
        hardware = Hardware.of(self.site)
        # The power that the house really drew must not be penalised as a breach of the limit.
        hardware = hardware._replace(import_max=max(hardware.import_max, np.nanmax(self.steps[..., 1])))
        problem = Problem(
            hardware,
            first=0,
            hours=hours,
            pv=pv,
            load=load,
            buy=buy,
            sell=sell,
            stored=stored,
            end_value=0,
            eagerness=0,
        )
        return optimise(problem, Solver()).objective

    def _run(self, strategy: str, progress: Callable[[int], None]) -> tuple[float, float]:
        hardware = Hardware.of(self.site)
        planner = Planner(self.site, self.place)
        if strategy == NONE:
            hardware = hardware._replace(power=0)
        means = self.steps.mean(1)
        hours = 0.25 / self.steps.shape[1]
        total = 0.0
        stored = self._half_full
        advice = Advice()
        for index in np.flatnonzero(~np.isnan(means[: self.tested.stop]).any(1)).tolist():
            if index in self.tested:
                progress(index - self.tested.start)
                if strategy not in (NONE, SELF):
                    advice = self._advice(strategy, planner, self.origin + index, stored, means[index:][:HORIZON])
                for step in self.steps[index].tolist():
                    wish = clamp(hardware.losses.to_dc(step[1]) - step[0], advice.low, advice.high)
                    cost, stored = hardware.run(wish, stored, step, hours)
                    total += cost
            for name, value in zip(COLUMNS, means[index], strict=True):
                planner.forecaster.record(name, self.origin + index, value)
        return float(total), stored

    def _advice(self, strategy: str, planner: Planner, now: int, stored: float, future: Array) -> Advice:
        prices = future[:, 2:].copy()
        prices[int(prices_known_until(now * QUARTER_S, self.site.zone) // QUARTER_S) - now :] = np.nan
        clearness = by_quarter(self.weather(now * QUARTER_S) if self.weather and strategy != OFFLINE else None, now)
        pv = clearness / 100 * planner.forecaster.clear(now, now + HORIZON)
        problem = planner.problem(now, stored, Outlook(prices[:, 0], prices[:, 1], pv))
        solution = planner.solve(problem, slots=1)
        planned = float(solution.battery[0])
        if strategy == FOLLOWED:
            return Advice(low=planned, high=planned)
        return advise(planned, solution.value[0], problem.buy[0], problem.sell[0], problem.hardware.losses)

"""The controller and the scheduler on the plant, without a tree and faster than real time. Pure."""

from __future__ import annotations

import math
from collections import Counter
from collections.abc import Callable, Sequence
from dataclasses import dataclass, field, replace
from typing import Any, Final

from kvagents.energy.ems.controller import Decision, SiteController
from kvagents.energy.simulated.faults import Fault, Sensors
from kvagents.energy.simulated.plant import INVERTER_SETPOINTS, OTHER_SETPOINTS, Plant
from kvagents.energy.simulated.scenario import PLACE
from kvagents.energy.site import Site
from kvagents.energy.times import HOUR_S, QUARTER_S
from kvagents.framework import Failed
from kvagents.framework.control import Image, Sample
from kvnode.client import ABSENT
from kvnode.core.path import Path

COARSE_S: Final = 60
FINE_S: Final = 5
"""The step around the start and end of a fault, while a limit is exceeded, and while a car follows a new offer."""
SETTLING_S: Final = 30
REACTION_S: Final = 15
"""A limit counts as exceeded only after this time, since no controller can anticipate a load step."""


@dataclass
class RunTotals:
    """The cost of a run, and counts of its events."""

    cost: float = 0.0
    exceeded: Counter[str] = field(default_factory=Counter)
    safe_states: Counter[str] = field(default_factory=Counter)
    plans: int = 0
    failed_plans: int = 0
    car_kwh: float = 0.0
    departures: list[int] = field(default_factory=list)
    """The state of charge with which a car left, each time."""


class Simulation:
    """Runs a site on a plant for the days of its scenario."""

    def __init__(self, site: Site, plant: Plant, faults: Sequence[Fault] = (), *, with_plan: bool = True) -> None:
        self._plant: Final = plant
        self._scenario: Final = plant.scenario
        self._sensors: Final = Sensors(faults)
        self._names: Final = {str(path).removeprefix("home."): name for name, path in site.inputs().items()}
        self._setpoints: Final = {name: Path.parse(f"home.{name}") for name in (*INVERTER_SETPOINTS, *OTHER_SETPOINTS)}
        self._max_ages: Final = site.max_ages()
        self._values: Final[dict[str, tuple[Any, float]]] = {}
        self._controller: Final = SiteController(replace(site, cycle_s=COARSE_S), Image({}), plant.scenario.start)
        self._outcome: Final = RunTotals()
        self._offered_at = -math.inf
        self._problems: set[str] = set()
        self._scheduler = None
        if with_plan:  # the solver is an extra
            from kvagents.energy.schedule.config import ScheduleSettings
            from kvagents.energy.schedule.scheduler import Scheduler

            self._scheduler = Scheduler(ScheduleSettings(site, PLACE))
            for quarter, totals in self._scenario.history():
                self._scheduler.record(quarter, totals)

    def run(self, progress: Callable[[float], None] = lambda elapsed_s: None) -> RunTotals:
        """Run to the end."""
        plant = self._plant
        start = self._scenario.start
        edges = [start + edge for fault in self._sensors.faults for edge in (fault.start_s, fault.end_s)]
        now = start
        exceeded_s: dict[str, int] = {}
        while now < self._scenario.end:
            self._advance(now, 0)
            self._cycle(now)
            is_near_fault = any(abs(now - edge) <= 2 * COARSE_S for edge in edges)
            is_settling = now - self._offered_at < SETTLING_S
            dt_s = FINE_S if exceeded_s or is_near_fault or is_settling or now % COARSE_S else COARSE_S
            self._advance(now, dt_s)
            exceeded_s = {name: exceeded_s.get(name, -dt_s) + dt_s for name in plant.exceeded()}
            self._outcome.exceeded.update(name for name, lasted_s in exceeded_s.items() if lasted_s == REACTION_S)
            now += dt_s
            progress(now - start)
        return replace(self._outcome, cost=round(plant.cost, 2), car_kwh=round(self._outcome.car_kwh, 1))

    def _advance(self, now: float, dt_s: float) -> None:
        plugged = [car for car in self._plant.cars.values() if car.is_plugged]
        self._plant.advance(now, dt_s)
        self._outcome.car_kwh += sum(car.power for car in plugged) / 1000 * dt_s / HOUR_S
        if now > self._scenario.start:
            self._outcome.departures += [int(car.soc) for car in plugged if not car.is_plugged]

    def _image(self, now: float) -> Image:
        samples = {name: Sample(value, now - at) for name, (value, at) in self._values.items() if value is not ABSENT}
        return Image(samples, self._max_ages)

    def _cycle(self, now: float) -> None:
        for name, value in self._sensors.report(self._plant.readings(), now - self._scenario.start).items():
            self._values[self._names[name]] = value, now
        decision = self._controller.step(self._image(now), now, now)
        given = {path: value for order in decision.orders for path, value in order.setpoints.items()}
        for name, path in self._setpoints.items():
            if name.startswith("car.") and given.get(path) != self._plant.setpoints.get(name):
                self._offered_at = now
            self._plant.set(name, given.get(path))
        problems = {order.part.name: order for order in decision.orders if order.problem}
        self._outcome.safe_states.update(
            f"{one.state}: {one.reason}" for name, one in problems.items() if name not in self._problems
        )
        self._problems = set(problems)
        if now % QUARTER_S == 0:
            self._plan(decision, now)

    def _plan(self, decision: Decision, now: float) -> None:
        if self._scheduler is None:
            return
        needs = {f"{name}/need": need and need.value() for name, need in decision.needs.items()}
        self._values.update({name: (value, now) for name, value in (self._scenario.outlook(now) | needs).items()})
        self._scheduler.record(int(now // QUARTER_S) - 1, decision.quarter)
        try:
            self._values["plan"] = self._scheduler.plan(self._image(now), now), now
            self._outcome.plans += 1
        except Failed:
            self._outcome.failed_plans += 1

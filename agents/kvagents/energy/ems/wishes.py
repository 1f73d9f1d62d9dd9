"""The driver's settings for a charging point: its configuration, overridden by values below its ``at``. Pure."""

from __future__ import annotations

from dataclasses import replace
from datetime import tzinfo
from typing import Any, Final, NamedTuple

from kvagents.energy.settings import clock_of
from kvagents.energy.site import Car, Departure
from kvagents.energy.times import DAY_S, moment, next_time, timestamp
from kvagents.energy.words import CAR_MODES
from kvagents.framework import AttributeProblem, shown
from kvagents.framework.control import Image, finite

LEVELS: Final = ("min_soc", "max_soc", "target")


class Goal(NamedTuple):
    """A charge level to reach by a time, or else an amount in kWh."""

    by: float
    target: float | None
    energy: float


class Wishes(NamedTuple):
    """The settings in force. `once` is a single departure. `problem` names a value that was not understood."""

    car: Car
    once: float | None = None
    problem: str = ""

    def next_goal(self, after: float, zone: tzinfo | None) -> Goal:
        """The first departure after a time."""
        car = self.car
        if self.once is not None and self.once > after:
            return Goal(self.once, car.target, car.energy)
        return min((self._goal(plan, after, zone) for plan in car.plans or [Departure(car.by)]), key=lambda one: one.by)

    def _goal(self, plan: Departure, after: float, zone: tzinfo | None) -> Goal:
        times = (next_time(plan.by, after + days * DAY_S / 2, zone) for days in range(16))
        by = next(time for time in times if moment(time).astimezone(zone).weekday() in plan.days)
        if plan.energy is not None:
            return Goal(by, plan.target, plan.energy)
        return Goal(by, self.car.target if plan.target is None else plan.target, self.car.energy)


def read_wishes(part: Car, image: Image) -> Wishes:
    """Read the overrides. They are settings, so the last value counts however old it is."""
    changes: dict[str, Any] = {}
    problem = ""
    if (mode := image.last(part.key("mode"))) is not None:
        changes["mode"] = str(mode or "off").strip().lower()
        if changes["mode"] not in CAR_MODES:
            changes["mode"] = "off"
            problem = f"unknown mode {shown(mode)}; use {', '.join(CAR_MODES)}"
    for name in (*LEVELS, "price_limit"):
        if (given := image.last(part.key(name))) is not None:
            number = finite(given)
            if number is None or (name in LEVELS and not 0 <= number <= 100):
                expected = "a number from 0 to 100" if name in LEVELS else "a number"
                problem = f"{part.paths[name]} is ignored: expected {expected}, not {shown(given)}"
            else:
                changes[name] = number
    by = image.last(part.key("by"))
    once = None if finite(by) is not None else timestamp(by)
    if by is not None and once is None:
        try:
            changes |= {"by": clock_of("by", by), "plans": ()}
        except AttributeProblem as error:
            problem = f"{part.paths['by']} is ignored: {error}"
    return Wishes(replace(part, **changes) if changes else part, once, problem)

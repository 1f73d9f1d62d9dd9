"""``python -m bench.energy savings|speed``: what the energy planner saves, and how long it takes."""

from __future__ import annotations

import argparse
import multiprocessing
import time
from collections.abc import Iterator
from statistics import median
from typing import Any, NamedTuple

from kvagents.energy.ems.loads import Need
from kvagents.energy.schedule.backtest import NONE, OFFLINE, PERFECT, SELF, WEATHER, Backtest
from kvagents.energy.schedule.config import ScheduleSettings
from kvagents.energy.schedule.scheduler import Scheduler
from kvagents.energy.simulated.scenario import CAR, PLACE, Scenario, home_site
from kvagents.energy.times import HOUR_S, QUARTER_S
from kvagents.framework.control import Image, Sample

TARIFFS = ("spot", "night", "hourly")
SEEDS = range(1, 13)
PROFILES = {"washer": [2000, 400, 200, 200, 300, 100], "dishes": [1800, 100, 100, 1800], "dryer": [2200, 2000, 1500]}
ALL_DEVICES: dict[str, Any] = {
    "car": CAR,
    "van": {**CAR, "at": "home.van"},
    "pump": {"type": "heat_pump", "at": "pump", "min_power": 800, "max_power": 3000, "capacity": 12, "heat_loss": 250},
    **{name: {"type": "load", "at": name, "profile": profile} for name, profile in PROFILES.items()},
}


class Month(NamedTuple):
    """Costs, or their sums over several months."""

    no_battery: float
    own_use: float
    weather: float
    offline: float
    perfect: float

    def share(self, cost: float) -> float:
        return (self.own_use - cost) / (self.own_use - self.perfect)

    def __str__(self) -> str:
        return (
            "".join(f"{cost:11.2f}" for cost in self)
            + f"{self.share(self.weather):8.1%}{self.share(self.offline):8.1%}"
        )


def total(months: list[Month]) -> Month:
    return Month(*map(sum, zip(*months, strict=True)))


def month_of(scenario: Scenario) -> Month:
    return Month(*map(Backtest.of(scenario).cost, (NONE, SELF, WEATHER, OFFLINE, PERFECT)))


def savings() -> list[Month]:
    months = []
    print(" " * 10 + "".join(f"{name:>11}" for name in Month._fields))
    with multiprocessing.get_context("spawn").Pool() as pool:
        for tariff in TARIFFS:
            scenarios = [Scenario(seed, 30, tariff) for seed in SEEDS]
            for seed, month in zip(SEEDS, pool.imap(month_of, scenarios), strict=True):
                months.append(month)
                print(f"{tariff:7}{seed:3}{month}", flush=True)
            print(f"{tariff:7}all{total(months[-len(SEEDS) :])}")
    print(f"{'all':10}{total(months)}")
    return months


def plan_times(seed: int, plans: int) -> Iterator[float]:
    """CPU seconds of successive plans for a home with every kind of device, which follows them."""
    scenario = Scenario(seed, 1, TARIFFS[seed % len(TARIFFS)])
    scheduler = Scheduler(ScheduleSettings(home_site(**ALL_DEVICES), PLACE, demand_charge=0.5))
    for quarter, totals in scenario.history():
        scheduler.record(quarter, totals)
    start = scenario.start + (2 * seed - 1) * HOUR_S
    hours = {"car": 13, "van": 24, "washer": 10, "dishes": 16, "dryer": 24}
    needs = {name: Need(start + within * HOUR_S, 10 + seed) for name, within in hours.items()}
    state = {"battery/soc": 50.0, "pump/level": 50.0}
    for now in range(int(start), int(start) + plans * QUARTER_S, QUARTER_S):
        values = scenario.outlook(now) | state | {f"{name}/need": need.value() for name, need in needs.items()}
        began = time.process_time()
        slot = scheduler.plan(Image({name: Sample(value) for name, value in values.items()}), now)["slots"][0]
        yield time.process_time() - began
        level = state["pump/level"] + (slot["heat"] * 3.4 - 250 * (18 - 7)) / 4000 / 12 * 100
        state = {"battery/soc": slot["soc"], "pump/level": level, "pump/power": slot["heat"]}
        for name, need in needs.items():
            if watts := slot["loads"].get(name):
                needs[name] = Need(need.by, need.energy - watts / 4000, need.started or now)


def speed() -> None:
    runs = [list(plan_times(seed, 4)) for seed in SEEDS]
    for title, times in (("first", [run[0] for run in runs]), ("next", [one for run in runs for one in run[1:]])):
        print(f"{title} plan: median {median(times):.2f} s, longest {max(times):.2f} s, of {len(times)}")


if __name__ == "__main__":
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("what", choices=("savings", "speed"))
    (savings if parser.parse_args().what == "savings" else speed)()

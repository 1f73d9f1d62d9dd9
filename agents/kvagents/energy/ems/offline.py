"""``kv ems simulate`` and ``backtest``."""

from __future__ import annotations

import time
from collections.abc import Callable, Sequence
from functools import partial
from importlib.util import find_spec
from typing import TYPE_CHECKING, TypeVar

import anyio.from_thread
import anyio.to_thread
import asyncclick as click

from kvagents.energy.ems.live import entries_of, site_of
from kvagents.energy.schedule.config import read_settings
from kvagents.energy.schedule.history import read_quarters
from kvagents.energy.simulated.faults import Fault
from kvagents.energy.simulated.plant import CAR_KWH, Plant
from kvagents.energy.simulated.run import Simulation
from kvagents.energy.simulated.scenario import CAR, HISTORY_DAYS, Scenario, home_site
from kvagents.energy.times import DAY_S, QUARTER_S, QUARTERS_A_DAY
from kvagents.framework import Config, checker_for, plan_bindings, value_at
from kvagents.framework.cli.console import Console, failures_as, only_with, usage_errors
from kvagents.framework.past import Past
from kvagents.framework.past.energy.settings import SETTINGS
from kvnode.data.system.extras import install_command
from kvnode.data.text.plural import counted

if TYPE_CHECKING:
    from kvagents.energy.schedule.backtest import Backtest

T = TypeVar("T")


def _require_solver() -> None:
    if find_spec("highspy") is None:
        raise click.ClickException(f"a library is missing: {install_command('schedule')}")


async def _compute(
    console: Console, title: str, days: int, a_day: int, work: Callable[[Callable[[float], None]], T]
) -> T:
    """Run `work` in a thread, with a progress bar and open to Ctrl-C. It reports `a_day` units per day."""
    with console.progress(days) as progress:

        def report(done: float) -> None:
            anyio.from_thread.check_cancelled()
            if done % a_day == 0:
                anyio.from_thread.run_sync(
                    progress.show, f"{title}: {done / a_day:.0f} of {days} days", int(done // a_day)
                )

        with failures_as(click.ClickException):
            return await anyio.to_thread.run_sync(work, report)


async def simulate(
    console: Console,
    days: int,
    seed: int,
    tariff: str,
    car: str | None,
    faults: Sequence[str],
    no_plan: bool,
    car_phases: int = 3,
) -> int:
    """Run the simulated home."""
    only_with("--car", "--car-phases")
    if not no_plan:
        _require_solver()
    plant = Plant(Scenario(seed, days, tariff), has_car=car is not None)
    if car is not None:
        plant.cars["car"].phases = car_phases
    with usage_errors("--fault"):
        sensors = list(plant.readings())
        parsed = [Fault.parse(text, sensors) for text in faults]
    if any(fault.start_s >= days * DAY_S for fault in parsed):
        raise click.UsageError("--fault: it starts after the simulation ends; raise --days")
    site = home_site(car={**CAR, "mode": car, "capacity": CAR_KWH}) if car else home_site()
    outcome = await _compute(
        console, "simulating", days, DAY_S, Simulation(site, plant, parsed, with_plan=not no_plan).run
    )
    limits = counted(outcome.exceeded.total(), "limit")
    lines = [
        f"{limits} exceeded, {counted(outcome.plans, 'plan')}, {outcome.cost:.2f} EUR",
        *(f"{count} x exceeded: {name}" for name, count in outcome.exceeded.items()),
        *(f"{count} x {state}" for state, count in outcome.safe_states.items()),
    ]
    if outcome.failed_plans:
        lines.append(f"{outcome.failed_plans} x no new plan")
    if car is not None:
        lowest = f", and never left with less than {min(outcome.departures)} %" if outcome.departures else ""
        lines.append(f"the car took {outcome.car_kwh:g} kWh{lowest}")
    counts = {"exceeded": dict(outcome.exceeded), "safe_states": dict(outcome.safe_states)}
    console.answer(vars(outcome) | counts, "\n".join(lines))
    return 1 if outcome.exceeded else 0


async def backtest(console: Console, name: str | None, length_s: float, seed: int | None, tariff: str) -> None:
    """Compare strategies."""
    only_with("--seed", "--tariff")
    if (name is None) == (seed is None):
        raise click.UsageError("give either the NAME of an ems, or --seed for the simulated home")
    if not 1 <= (days := int(length_s // DAY_S)) <= 366:
        raise click.UsageError("--since: expected 1d to 366d")
    _require_solver()
    from kvagents.energy.schedule.backtest import PERFECT, SELF, Backtest

    test = Backtest.of(Scenario(seed or 0, days, tariff)) if name is None else await _recorded(console, name, days)
    costs = {
        one: await _compute(console, one, days, QUARTERS_A_DAY, partial(test.cost, one)) for one in test.strategies
    }
    rows = []
    possible = costs[SELF] - costs[PERFECT]
    for strategy, cost in costs.items():
        saved = costs[SELF] - cost
        share = round(100 * saved / possible) if saved >= 0 and possible >= 0.01 else None
        cells = strategy, f"{cost:7.2f}", f"{saved:7.2f}", "" if share is None else f"{share:3} %"
        value = {"strategy": strategy, "cost": round(cost, 2), "saved": round(saved, 2), "share": share}
        rows.append((cells, value | {"days": test.days}))
    console.show(("STRATEGY", f"COST OF {test.days:g} DAYS", "SAVED", "OF POSSIBLE"), rows)


async def _recorded(console: Console, name: str, days: int) -> Backtest:
    from kvagents.energy.schedule.backtest import Backtest

    now = int(time.time() // QUARTER_S)
    start = now - days * QUARTERS_A_DAY
    async with console.session() as session:
        site = await site_of(session, name)
        sites = await entries_of(session, "ems")
        tree = {**sites, SETTINGS: await value_at(session.client, SETTINGS)}
        configs = (Config(path, {path: value}, tree) for path, value in (await entries_of(session, "schedule")).items())
        plans = (plan_bindings(config, checker_for("agent-schedule"), read_settings) for config in configs)
        places = [
            settings.place for plan in plans for settings in plan.bindings.values() if settings.site.dest == site.dest
        ]
        if not places:
            raise click.ClickException(f"no schedule is configured for {name}, so its place and prices are unknown")
        with failures_as(click.ClickException):
            quarters = await read_quarters(
                Past(session.client), site, range(start - HISTORY_DAYS * QUARTERS_A_DAY, now)
            )
            return Backtest.recorded(site, places[0], quarters, range(start, now))

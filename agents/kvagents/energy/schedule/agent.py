"""The schedule agent: plans every quarter hour, and whenever prices, forecasts or needs change."""

from __future__ import annotations

import logging
from collections.abc import Iterator
from typing import Any, ClassVar, Final

import anyio
import anyio.to_thread

from kvagents.energy.kind import EnergyKind
from kvagents.energy.outputs import Conditions
from kvagents.energy.schedule.config import ScheduleSettings, read_settings
from kvagents.energy.schedule.forecast import KEPT_DAYS, RECORDED
from kvagents.energy.schedule.history import read_quarters
from kvagents.energy.schedule.scheduler import Scheduler
from kvagents.energy.times import QUARTER_S, QUARTERS_A_DAY
from kvagents.framework import READS, WRITES, Config, Failed, Link, Plan, Use, checker_for, plan_bindings
from kvagents.framework.control import Image
from kvagents.framework.past import Past
from kvagents.framework.past.energy.settings import SETTINGS
from kvnode.client import KvError
from kvnode.core.path import Path

log = logging.getLogger(__name__)

EXAMPLE: Final = '{"site": "agent.ems.home", "place": [50.1, 8.7], "buy": 0.32, "sell": 0.08}'
PLAN_DELAY_S: Final = 15.0
"""A quarter hour is planned this long after its start, when ``ems`` has reported the one before."""
POLL_S: Final = 5.0
RETRY_S: Final = 60.0
HISTORY_READS_S: Final = (0, 300, 3600)
"""Seconds after the start at which the history is read. After a power cut, ``series`` may start later."""


class Schedule(EnergyKind[ScheduleSettings, Scheduler]):
    """Agent kind ``schedule``."""

    kind: ClassVar[str] = "schedule"
    summary: ClassVar[str] = "Forecasts and a cost-optimal plan for an ems"
    may_read = ("agent.ems.#",)
    schema: ClassVar[str] = "agent-schedule"
    reads: ClassVar[tuple[str, ...]] = ("agent.ems.#", str(SETTINGS))

    def plan(self, config: Config) -> Plan[ScheduleSettings]:
        """Read the agent's single entry."""
        return plan_bindings(config, checker_for(self.schema), read_settings, EXAMPLE)

    def uses(self, path: Path, spec: ScheduleSettings) -> Iterator[Use]:
        """Prices, forecasts and the site's readings. The plan lies among the site's values."""
        yield Use(path, WRITES, spec.site.dest, below=True)
        yield from (Use(path, READS, one) for series in spec.paths.values() for one in series)
        yield from (Use(path, READS, one) for one in spec.site.inputs().values())

    async def run(self, path: Path, spec: ScheduleSettings, link: Link) -> None:
        """Keep the plan current. When planning fails, the last plan stays and expires by itself."""
        scheduler = Scheduler(spec, self.inherit(link))
        try:
            await self._keep_planning(scheduler, spec, link)
        finally:
            self.hand_on(link, scheduler)

    async def _keep_planning(self, scheduler: Scheduler, spec: ScheduleSettings, link: Link) -> None:
        site = spec.site
        conditions = Conditions(link)
        totals = {f"quarter.{name}": site.dest / ("quarter", name) for name in RECORDED}
        curves = {name: curve for series in spec.paths for name, curve in spec.inputs(series).items()}
        reads = [anyio.current_time() + delay_s for delay_s in HISTORY_READS_S]
        planned_for, due = None, 0.0
        async with link.inputs({**site.inputs(), **curves, **totals}) as inputs:
            link.up()
            while True:
                if reads and anyio.current_time() >= reads[0]:
                    del reads[0]
                    await _learn_history(scheduler, spec, link)
                image = inputs.image(self.max_ages(site.max_ages()), site.units())
                wall = link.wall().timestamp()
                if (triggers := _triggers(spec, image, wall)) != planned_for or anyio.current_time() >= due:
                    _learn_latest(scheduler, image, wall)
                    failure = await _publish(scheduler, image, wall, site.dest / "plan", link)
                    conditions.report("no_plan", failure)
                    planned_for, due = triggers, anyio.current_time() + (RETRY_S if failure else 2 * QUARTER_S)
                with anyio.move_on_after(POLL_S):
                    await inputs.changed()


def _triggers(settings: ScheduleSettings, image: Image, wall: float) -> list[Any]:
    """The values that trigger a new plan when they change."""
    needs = [image.last(part.key("need")) for part in settings.site.parts]
    return [
        (wall - PLAN_DELAY_S) // QUARTER_S,
        settings.site.soc(image) is None,
        [image.last(name) for series in settings.paths if series != "temperature" for name in settings.inputs(series)],
        [(need.get("by"), need.get("started")) for need in needs if isinstance(need, dict)],
    ]


async def _publish(scheduler: Scheduler, image: Image, wall: float, path: Path, link: Link) -> str:
    """Make and publish a plan. Returns an error message, or an empty string on success."""
    try:
        plan = await anyio.to_thread.run_sync(scheduler.plan, image, wall)
    except Failed as error:
        return f"no new plan: {error.message}"
    link.tell(path, plan)
    return ""


def _learn_latest(scheduler: Scheduler, image: Image, wall: float) -> None:
    for name in RECORDED:
        if (age_s := image.age_s(f"quarter.{name}")) is not None:
            scheduler.record(round((wall - age_s) / QUARTER_S) - 1, {name: image.last(f"quarter.{name}")})


async def _learn_history(scheduler: Scheduler, settings: ScheduleSettings, link: Link) -> None:
    now = int(link.wall().timestamp() // QUARTER_S)
    try:
        found = await read_quarters(
            Past(link.kv, wall=link.wall), settings.site, range(now - KEPT_DAYS * QUARTERS_A_DAY, now)
        )
    except (Failed, KvError) as error:
        log.warning("cannot read the history, so forecasts start from defaults: %s", error)
        return
    for quarter, totals in found.items():
        scheduler.record(quarter, totals)

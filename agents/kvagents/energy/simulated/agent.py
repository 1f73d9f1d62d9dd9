"""The plant in a live tree, as an agent. It is not registered: ``kv agent simulate ems`` runs it."""

from __future__ import annotations

from functools import partial
from typing import Any, ClassVar, Final

import anyio

from kvagents.energy.simulated.faults import Sensors
from kvagents.energy.simulated.plant import INVERTER_SETPOINTS, OTHER_SETPOINTS, Plant
from kvagents.energy.times import HOUR_S
from kvagents.framework import IDENTITY, AgentKind, Config, Link, Output, OutputRules, Plan, as_path
from kvagents.framework.driving.drive import drive
from kvnode.core.path import Path

STEP_S: Final = 1.0
OUTLOOK: Final = {"buy": "home.tariff.buy", "sell": "home.tariff.sell", "clearness": "home.forecast.clearness"}


def _home(name: str) -> Path:
    return as_path(f"home.{name}")


class PlantAgent(AgentKind[str]):
    """Stands in for the devices below ``home`` and for their agents."""

    kind: ClassVar[str] = "plant"
    summary: ClassVar[str] = "A simulated home. It writes below home, so keep it away from a real one"

    def __init__(self, plant: Plant) -> None:
        self.plant: Final = plant
        self.sensors: Final = Sensors()

    def plan(self, config: Config) -> Plan[str]:
        """Return a single binding for the whole plant."""
        volatile = tuple(f"home.{name}" for name in self.plant.readings())
        return Plan({config.root: "home"}, volatile=volatile)

    async def run(self, path: Path, spec: str, link: Link) -> None:
        """Run the plant in step with the clock."""
        link.up()
        async with anyio.create_task_group() as tasks:
            tasks.start_soon(self._publish_outlook, link)
            for name in (*INVERTER_SETPOINTS, *OTHER_SETPOINTS):
                turn = _home("battery.turn") if name in INVERTER_SETPOINTS else None
                output = Output(path / name, _home(name), None, IDENTITY, OutputRules(fail_safe=None), turn)
                tasks.start_soon(drive, link, output, partial(self._set, name))
            start = anyio.current_time()
            while True:
                self.plant.advance(link.wall().timestamp(), STEP_S)
                readings = self.sensors.report(self.plant.readings(), anyio.current_time() - start)
                await link.write({_home(name): value for name, value in readings.items()})
                await anyio.sleep(STEP_S)

    async def _set(self, name: str, value: Any) -> None:
        self.plant.set(name, value)

    async def _publish_outlook(self, link: Link) -> None:
        while True:
            for name, curve in self.plant.scenario.outlook(link.wall().timestamp()).items():
                link.tell(as_path(OUTLOOK[name]), curve)
            await anyio.sleep(HOUR_S)

"""The house in a live tree, as an agent. It is not registered: ``kv agent simulate heat`` runs it."""

from __future__ import annotations

from functools import partial
from typing import ClassVar, Final

import anyio

from kvagents.energy.heat.config import Plant
from kvagents.energy.heat.inputs import Setpoints
from kvagents.energy.heat.simulated.devices import STEP_S
from kvagents.energy.heat.simulated.house import House
from kvagents.energy.heat.simulated.winter import DAYS
from kvagents.energy.simulated.faults import Sensors
from kvagents.energy.times import DAY_S
from kvagents.framework import IDENTITY, AgentKind, Config, Link, Output, OutputRules, Plan, as_path
from kvagents.framework.driving.drive import drive
from kvnode.core.path import Path


class HouseAgent(AgentKind[Plant]):
    """Stands in for the devices and for their agents, with turns and fail-safe values."""

    kind: ClassVar[str] = "house"
    summary: ClassVar[str] = "A simulated heating plant. It writes below home, so keep it away from a real one"

    def __init__(self, plant: Plant, house: House) -> None:
        self.house: Final = house
        self.sensors: Final = Sensors()
        self.setpoints: Final[dict[str, Setpoints]] = {part.name: {} for part in plant.parts}
        self._plant: Final = plant

    def plan(self, config: Config) -> Plan[Plant]:
        """Return a single binding for the whole house."""
        readings = (str(path) for part in self._plant.parts for path in part.reads.values())
        return Plan({config.root: self._plant}, volatile=tuple(readings))

    async def run(self, path: Path, spec: Plant, link: Link) -> None:
        """Run the house in step with the clock."""
        link.up()
        rules = OutputRules(fail_safe=None)
        async with anyio.create_task_group() as tasks:
            for part in spec.parts:
                for signal, src in part.writes.items():
                    output = Output(path / (part.name, signal), src, None, IDENTITY, rules, part.reads["turn"])
                    tasks.start_soon(drive, link, output, partial(self._set, part.name, signal))
            while True:
                self.house.time %= DAYS * DAY_S
                readings = self.house.step(self.setpoints)
                truth = {str(spec.reads["outside"]): round(self.house.air, 1)}
                for part in spec.parts:
                    truth |= {
                        str(part.reads[key]): one for key, one in readings[part.name].items() if key in part.reads
                    }
                await link.write({as_path(key): one for key, one in self.sensors.report(truth, 0).items()})
                await anyio.sleep(STEP_S)

    async def _set(self, name: str, signal: str, value: float | None) -> None:
        if value is None:
            self.setpoints[name].pop(signal, None)
        else:
            self.setpoints[name][signal] = value

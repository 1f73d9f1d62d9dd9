"""The plant in a live tree, as an agent. It is not registered: ``python -m kvagents.energy.simulated`` runs it."""

from __future__ import annotations

from collections.abc import Mapping
from functools import partial
from typing import Any, ClassVar, Final

import anyio

from kvagents.energy.simulated import sunspec
from kvagents.energy.simulated.faults import Sensors
from kvagents.energy.simulated.plant import INVERTER_SETPOINTS, OTHER_SETPOINTS, Plant
from kvagents.energy.times import HOUR_S
from kvagents.framework import IDENTITY, AgentKind, Config, Link, Option, Output, OutputRules, Plan, as_path
from kvagents.framework.driving.drive import drive
from kvnode.client import Change
from kvnode.core.path import Path

STEP_S: Final = 1.0
OUTLOOK: Final = {"buy": "home.tariff.buy", "sell": "home.tariff.sell", "clearness": "home.forecast.clearness"}


def _home(name: str) -> Path:
    return as_path(f"home.{name}")


def _interface(text: str) -> str:
    if text not in ("tree", "sunspec"):
        raise ValueError(f"expected tree or sunspec, not {text!r}")
    return text


class PlantAgent(AgentKind[str]):
    """Stands in for the devices below ``home`` and for their agents, or with ``sunspec`` for the inverter alone."""

    kind: ClassVar[str] = "plant"
    summary: ClassVar[str] = "A simulated home. It writes below home, so keep it away from a real one"
    options: ClassVar[tuple[Option, ...]] = (
        Option("interface", "tree|sunspec", "publish readings or SunSpec registers", _interface),
    )

    def __init__(self, plant: Plant) -> None:
        self.plant: Final = plant
        self.sensors: Final = Sensors()
        self._controls: Final = dict(sunspec.CONTROLS)

    def plan(self, config: Config) -> Plan[str]:
        """Return a single binding for the whole plant."""
        volatile = ("plant.#", *(f"home.{name}" for name in self.plant.readings()))
        return Plan({config.root: config.own(config.root).get("interface", "tree")}, volatile=volatile)

    async def run(self, path: Path, spec: str, link: Link) -> None:
        """Run the plant in step with the clock."""
        link.up()
        async with anyio.create_task_group() as tasks:
            tasks.start_soon(self._publish_outlook, link)
            if spec == "sunspec":
                tasks.start_soon(self._follow_registers, link)
            else:
                for name in (*INVERTER_SETPOINTS, *OTHER_SETPOINTS):
                    turn = _home("battery.turn") if name in INVERTER_SETPOINTS else None
                    output = Output(path / name, _home(name), None, IDENTITY, OutputRules(fail_safe=None), turn)
                    tasks.start_soon(drive, link, output, partial(self._set, name))
            start = anyio.current_time()
            while True:
                self.plant.advance(link.wall().timestamp(), STEP_S)
                await link.write(self._values(spec, anyio.current_time() - start))
                await anyio.sleep(STEP_S)

    def _values(self, interface: str, elapsed_s: float) -> Mapping[Path, Any]:
        if interface == "sunspec":
            registers = sunspec.registers_of(self.plant.readings()) | self._controls
            return {sunspec.REGISTERS / name: value for name, value in registers.items()}
        return {_home(name): value for name, value in self.sensors.report(self.plant.readings(), elapsed_s).items()}

    async def _set(self, name: str, value: Any) -> None:
        self.plant.set(name, value)

    async def _follow_registers(self, link: Link) -> None:
        async with link.follow(sunspec.WRITTEN) as items:
            async for item in items:
                if isinstance(item, Change) and not item.deleted and (name := str(item.path[-1])) in self._controls:
                    self._controls[name] = item.value
                    link.tell(sunspec.REGISTERS / name, item.value)
                    sunspec.obey(self.plant, self._controls)

    async def _publish_outlook(self, link: Link) -> None:
        while True:
            for name, curve in self.plant.scenario.outlook(link.wall().timestamp()).items():
                link.tell(as_path(OUTLOOK[name]), curve)
            await anyio.sleep(HOUR_S)

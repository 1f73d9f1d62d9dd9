"""``kv demo --heat``: a winter's day in seconds, then the same house live."""

from __future__ import annotations

import sys
from collections.abc import Iterator
from pathlib import Path
from typing import Final

from kvagents.energy.heat.report import why_lines
from kvagents.energy.heat.simulated.house import home_entries, plant_of
from kvagents.energy.heat.simulated.run import Simulation
from kvagents.energy.heat.simulated.winter import Winter
from kvagents.energy.heat.why import explain
from kvagents.energy.times import DAY_S, HOUR_S, moment
from kvagents.framework.cli.demo import Stage, until_value
from kvagents.framework.cli.demo_house import open_house

HOUSE: Final = Path(__file__).with_name("demo.yaml")
DAY: Final = 74


def winter_day() -> Iterator[str]:
    """Simulate a day. Yields a line every two hours, and one for each error."""
    simulation = Simulation(plant_of(home_entries()), Winter(1), DAY - 1)
    simulation.run(DAY_S)
    house = simulation.house
    controller = simulation.controller
    yield "time   outside  room  water  why"
    for second in range(0, DAY_S, 10):
        if second % (2 * HOUR_S) == 0 or any(one.failed == controller.now for one in controller.sources):
            summary = explain(controller, simulation.inputs, simulation.setpoints, controller.local)["summary"]
            temperatures = f"{house.air:7.1f}  {house.room:4.1f}  {house.tank.layers[0]:5.1f}"
            yield f"{moment(controller.local):%H:%M}  {temperatures}  {summary}"
        house.heaters["pump"].is_blocked = second >= 17 * HOUR_S
        simulation.run(10)
    yield f"rooms more than 0.5 K below target: {simulation.result().cold_room_h:g} h"


async def demo(stage: Stage) -> None:
    """Run the demo."""
    stage.step("A winter's day with a heat pump, a pellet boiler and a buffer. At 17:00 the heat pump's filter clogs.")
    for line in winter_day():
        stage.done(line)

    stage.step("The same house in real time, with a node and the heat agent: kv heat why home")
    cellar = (await open_house(stage, HOUSE))["cellar"]
    node = cellar.node
    options = ["--node", node.address, "--data", str(stage.folder / "plant")]
    await stage.run("plant", [sys.executable, "-m", "kvagents.energy.heat.simulated", "home", *options])
    await until_value(stage, node, "home.outside.temp", lambda value: True)
    await cellar.run()
    await until_value(stage, node, "home.heating.why", bool)
    for line in why_lines((await node.client.get("home.heating.why")).value, None):
        stage.done(line)
    stage.hints += [f"kv --node {node.address} {one}" for one in ("heat status home", "heat test home pump", "web")]

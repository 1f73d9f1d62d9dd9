"""``kv demo --satellite``: a simulated board with a thermometer, a relay and a rule of its own."""

from __future__ import annotations

import sys
from pathlib import Path
from typing import Final

from kvagents.framework.cli.demo import Stage, until_value
from kvagents.framework.cli.demo_house import open_house

HOUSE: Final = Path(__file__).with_name("demo.yaml")
BOARD = "agent.satellite.house.attic"
STATUS = "@.status.agent.satellite.house.attic"


async def demo(stage: Stage) -> None:
    """Run the demo."""
    stage.step("Start a node, and a simulated board that runs the real firmware.")
    port = str(stage.folder / "ttySIM")
    await stage.run("board", [sys.executable, "-m", "kvagents.satellite.simulated", port, "--name", "house.attic"])
    attic = (await open_house(stage, HOUSE, {"ttySIM": port}))["attic"]
    await attic.run()
    node = attic.node
    await until_value(stage, node, "home.attic.fan", bool)
    await until_value(stage, node, STATUS, lambda status: status["state"] == "run")
    stage.done("it is warmer than 20 °C, so a rule on the board has switched the fan on")

    stage.step("Configure a pin that does not exist.")
    await node.client.set(f"{BOARD}.lamp", {"driver": "relay", "pin": 200})
    await until_value(stage, node, STATUS, lambda status: bool(status.get("rejected")))
    stage.done("the board has gone back to the configuration that worked")
    stage.hints += [f"kv --node {node.address} satellite show house.attic"]

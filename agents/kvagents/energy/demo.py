"""``kv demo --energy``: a simulated home behind Modbus, planned, controlled, and left safe by a crash."""

from __future__ import annotations

import sys
from collections.abc import Callable
from pathlib import Path
from typing import Any, Final

from kvagents.energy.ems.extras import require
from kvagents.energy.ems.report import plan_lines, why_lines
from kvagents.energy.simulated.sunspec import REGISTERS, server_entries
from kvagents.framework.cli.demo import Stage, agent_command, until_value
from kvagents.framework.cli.demo_house import open_house
from kvnode.client import Put

HOUSE: Final = Path(__file__).with_name("demo.yaml")


async def demo(stage: Stage) -> None:
    """Run the demo."""
    require("schedule", "modbus")
    stage.step("A simulated home with PV and a battery answers on Modbus TCP as a SunSpec inverter.")
    port = stage.port()
    cellar = (await open_house(stage, HOUSE, {"21502": port}))["cellar"]
    node = cellar.node
    kv = cellar.client

    async def wait_for(path: str, check: Callable[[Any], bool] = lambda value: True) -> Any:
        await until_value(stage, node, path, check)
        return (await kv.get(path)).value

    await kv.batch([Put(path, value) for path, value in server_entries("agent.modbus.plant").items()])
    options = ["--interface", "sunspec", "--node", node.address, "--data", str(stage.folder / "plant")]
    await stage.run("plant", [sys.executable, "-m", "kvagents.energy.simulated", "home", *options])
    options = ["--listen", f"127.0.0.1:{port}", "--data", str(stage.folder / "registers")]
    await stage.run("registers", agent_command("modbus", "plant", node, *options))
    await cellar.run("modbus.inverter")
    stage.done(f"the battery is at {await wait_for('home.battery.soc'):g} %")

    stage.step("schedule plans two days against hourly prices.")
    await cellar.run("schedule.home", "ems.home")
    for line in plan_lines(await wait_for("home.energy.plan"), None):
        stage.done(line)

    stage.step("kv ems mode home charge: the command passes the limiter chain and reaches the registers.")
    await kv.set("home.energy.mode", "charge")
    why = await wait_for("home.energy.why", lambda why: why["mode"] == "charge" and why["flows"]["battery"] == -5000)
    stage.done(next(why_lines(why, None)))

    stage.step("ems is killed. Its setpoints expire, and the inverter is released within 30 s.")
    await cellar.crash("ems.home")
    await wait_for(f"{REGISTERS}.StorCtl_Mod", lambda mode: mode == 0)
    stage.done("the inverter is back to its own self-consumption")
    if stage.keep:
        await kv.delete("home.energy.mode")
        await cellar.run("ems.home")
        stage.hints += [f"kv --node {node.address} {command}" for command in ("ems why home", "ems plan home", "web")]

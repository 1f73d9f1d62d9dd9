"""``kv demo --energy``: a simulated home behind Modbus, planned, controlled, and left safe by a crash."""

from __future__ import annotations

import sys
from collections.abc import Callable
from typing import Any

from kvagents.energy.ems.extras import require
from kvagents.energy.ems.report import plan_lines, why_lines
from kvagents.energy.simulated.agent import OUTLOOK
from kvagents.energy.simulated.scenario import PLACE, home_entries
from kvagents.energy.simulated.sunspec import REGISTERS, server_entries
from kvagents.framework.cli.demo import Process, Stage, until_value
from kvnode.client import Put


async def demo(stage: Stage) -> None:
    """Run the demo."""
    require("schedule", "modbus")
    stage.step("A simulated home with PV and a battery answers on Modbus TCP as a SunSpec inverter.")
    node, address = await stage.node("cellar"), f"127.0.0.1:{stage.port()}"
    kv = node.client

    async def run(name: str, *arguments: str) -> Process:
        return await stage.run(
            name, [sys.executable, "-m", *arguments, "--node", node.address, "--data", str(stage.folder / name)]
        )

    async def agent(kind: str, name: str, *options: str) -> Process:
        return await run(f"{kind}-{name}", "kvnode", "agent", "run", kind, name, *options)

    async def wait_for(path: str, check: Callable[[Any], bool] = lambda value: True) -> Any:
        await until_value(stage, node, path, check)
        return (await kv.get(path)).value

    inverter = {"host": address, "device": "sunspec-hybrid", "dest": "home", "src": "home", "turn": "home.battery.turn"}
    entries = {"agent.modbus.inverter": inverter, "agent.schedule.home": {"place": list(PLACE), **OUTLOOK}}
    entries |= home_entries() | server_entries("agent.modbus.plant")
    await kv.batch([Put(path, value) for path, value in entries.items()])
    await run("plant", "kvagents.energy.simulated", "home", "--interface", "sunspec")
    await agent("modbus", "plant", "--listen", address)
    await agent("modbus", "inverter")
    stage.done(f"the battery is at {await wait_for('home.battery.soc'):g} %")

    stage.step("schedule plans two days against hourly prices.")
    await agent("schedule", "home")
    ems = await agent("ems", "home")
    for line in plan_lines(await wait_for("home.energy.plan"), None):
        stage.done(line)

    stage.step("kv ems mode home charge: the command passes the limiter chain and reaches the registers.")
    await kv.set("home.energy.mode", "charge")
    why = await wait_for("home.energy.why", lambda why: why["mode"] == "charge" and why["flows"]["battery"] == -5000)
    stage.done(next(why_lines(why, None)))

    stage.step("ems is killed. Its setpoints expire, and the inverter is released within 30 s.")
    await ems.kill()
    await wait_for(f"{REGISTERS}.StorCtl_Mod", lambda mode: mode == 0)
    stage.done("the inverter is back to its own self-consumption")
    if stage.keep:
        await kv.delete("home.energy.mode")
        await agent("ems", "home")
        stage.hints += [f"kv --node {node.address} {command}" for command in ("ems why home", "ems plan home", "web")]

"""``kv demo --dbus``: a simulated GX device in the tree, and a set-point that falls back when the node dies."""

from __future__ import annotations

import shutil
from functools import partial

import asyncclick as click

from kvagents.dbus.simulated import SETPOINT, private_daemon, simulated_gx
from kvagents.framework.cli.demo import Stage, agent_command
from kvagents.framework.testing.contract import until
from kvnode.core.path import Path


async def demo(stage: Stage) -> None:
    """Mirror and control a Victron GX device."""
    if not shutil.which("dbus-daemon"):
        raise click.ClickException("this demo needs the program dbus-daemon")
    stage.step("Start a node, a simulated GX device, and an agent that knows only its address.")
    node, bus = await stage.node("attic"), f"tcp:host=127.0.0.1,port={stage.port()}"
    stage.stack.enter_context(private_daemon(bus))
    drivers = await stage.stack.enter_async_context(simulated_gx(bus))
    options = ["--bus", bus, "--dest", "home.victron"]
    await stage.run("agent", agent_command("dbus", "cerbo", node, *options))
    soc = Path.parse("home.victron.battery.512.Soc")
    stage.done(f"{soc} is {await until(node.client, soc, bool):g} %")

    async def is_set_to(watts: int) -> bool:
        return bool(drivers["vebus"].values[SETPOINT] == watts)

    stage.step("Bind the inverter's set-point to home.grid.set, and write -1500 there.")
    entry = {"item": f"vebus/276{SETPOINT}", "src": "home.grid.set", "fail_safe": 0, "fail_safe_after": 1}
    await node.client.set("agent.dbus.cerbo.grid", entry)
    await node.client.set("home.grid.set", -1500)
    await stage.until("the inverter follows", partial(is_set_to, -1500))
    stage.done("the inverter feeds 1500 W")
    stage.step("Kill the node.")
    await node.kill()
    await stage.until("the set-point falls back", partial(is_set_to, 0))
    stage.done("the set-point is back at 0")
    await node.start()
    stage.hints += [f"kv list home.victron --node {node.address}", f"kv dbus scan --bus {bus}"]

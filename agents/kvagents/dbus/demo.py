"""``kv demo --dbus``: a simulated GX device in the tree, and a set-point that falls back when the node dies."""

from __future__ import annotations

import shutil
from functools import partial
from pathlib import Path as FilePath
from typing import Final

import asyncclick as click

from kvagents.dbus.simulated import SETPOINT, private_daemon, simulated_gx
from kvagents.framework.cli.demo import Stage
from kvagents.framework.cli.demo_house import open_house
from kvagents.framework.testing.contract import until
from kvnode.core.path import Path

HOUSE: Final = FilePath(__file__).with_name("demo.yaml")


async def demo(stage: Stage) -> None:
    """Mirror and control a Victron GX device."""
    if not shutil.which("dbus-daemon"):
        raise click.ClickException("this demo needs the program dbus-daemon")
    stage.step("Start a node, a simulated GX device, and an agent that mirrors it.")
    port = stage.port()
    bus = f"tcp:host=127.0.0.1,port={port}"
    stage.stack.enter_context(private_daemon(bus))
    drivers = await stage.stack.enter_async_context(simulated_gx(bus))
    attic = (await open_house(stage, HOUSE, {"27596": port}))["attic"]
    await attic.run()
    node = attic.node
    soc = Path.parse("home.victron.battery.512.Soc")
    stage.done(f"{soc} is {await until(node.client, soc, bool):g} %")

    async def is_set_to(watts: int) -> bool:
        return bool(drivers["vebus"].values[SETPOINT] == watts)

    stage.step("Write -1500 to home.grid.set, which is bound to the inverter's set-point.")
    await node.client.set("home.grid.set", -1500)
    await stage.until("the inverter follows", partial(is_set_to, -1500))
    stage.done("the inverter feeds 1500 W")
    stage.step("Kill the node.")
    await node.kill()
    await stage.until("the set-point falls back", partial(is_set_to, 0))
    stage.done("the set-point is back at 0")
    await node.start()
    stage.hints += [f"kv list home.victron --node {node.address}", f"kv dbus scan --bus {bus}"]

"""``kv demo --wago``: a valve that closes on time even though its agent has crashed."""

from __future__ import annotations

from functools import partial
from pathlib import Path
from typing import Final

from kvagents.framework.cli.demo import Stage, simulator_command, until_value
from kvagents.framework.cli.demo_house import open_house
from kvagents.wago.bus import connect
from kvagents.wago.protocol import Channel

HOUSE: Final = Path(__file__).with_name("demo.yaml")


async def demo(stage: Stage) -> None:
    """Run the demo."""
    stage.step("A node, a simulated WAGO controller with a water meter and a valve, and the agent.")
    port = stage.port()
    host = f"127.0.0.1:{port}"
    await stage.run("controller", simulator_command("wago", port))
    shed = (await open_house(stage, HOUSE, {"21995": port}))["shed"]
    await shed.run()
    node = shed.node
    await until_value(stage, node, "garden.water", bool)
    stage.done("garden.water counts the meter's pulses")

    stage.step("Open the valve for three seconds, then kill the agent.")
    await node.client.command("garden.valve", True)
    await until_value(stage, node, "garden.valve", bool)
    await shed.crash("wago.garden")
    stage.done("the valve is open and the agent is gone")

    stage.step("The timer runs in the controller.")
    await stage.until("the valve is closed", partial(_is_off, host, Channel(2, 1)))
    stage.done("the valve has closed by itself")
    if stage.keep:
        await shed.run()
    stage.hints += [f"kv wago list {host}", f"kv --node {node.address} watch garden"]


async def _is_off(host: str, channel: Channel) -> bool:
    async with connect(host) as controller:
        return not await controller.read(channel)

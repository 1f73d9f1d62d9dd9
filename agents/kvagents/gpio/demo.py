"""``kv demo --gpio``: a relay switched from another host, which drops out when its node fails."""

from __future__ import annotations

from pathlib import Path
from typing import Final

from kvagents.framework.cli.demo import Stage, simulator_command, until_value
from kvagents.framework.cli.demo_house import open_house

HOUSE: Final = Path(__file__).with_name("demo.yaml")


async def demo(stage: Stage) -> None:
    """Run the demo."""
    stage.step("Two nodes and a simulated chip. Cellar drives a pump's relay; attic reads its contact and a meter.")
    port = stage.port()
    chip = f"sim:127.0.0.1:{port}"
    await stage.run("chip", simulator_command("gpio", port))
    hosts = await open_house(stage, HOUSE, {"21617": port})
    for host in hosts.values():
        await host.run()
    attic, cellar = hosts["attic"].node, hosts["cellar"].node
    await until_value(stage, attic, "@.sources.home.pump", bool)
    await until_value(stage, attic, "home.water", bool)
    stage.done("home.water counts the meter's pulses")

    stage.step("Switch the pump on from attic.")
    await attic.client.command("home.pump", True)
    await until_value(stage, attic, "home.running", bool)
    stage.done("the pump is running")

    stage.step("The node in the cellar fails.")
    await cellar.kill()
    await until_value(stage, attic, "home.running", lambda value: value is False)
    stage.done("the relay took its fail-safe value: the pump is off")

    stage.step("The node comes back.")
    await cellar.start()
    await until_value(stage, attic, "home.running", bool)
    stage.done("the pump is running again")
    stage.hints += [f"kv gpio list {chip}", f"kv --node {attic.address} watch home"]

"""``kv demo --wago``: a valve that closes on time even though its agent has crashed."""

from __future__ import annotations

from functools import partial

from kvagents.framework.cli.demo import Stage, agent_command, simulator_command, until_value
from kvagents.wago.bus import connect
from kvagents.wago.protocol import Channel


async def demo(stage: Stage) -> None:
    """Run the demo."""
    stage.step("A node, a simulated WAGO controller with a water meter and a valve, and the agent.")
    port = stage.port()
    host = f"127.0.0.1:{port}"
    await stage.run("controller", simulator_command("wago", port))
    node = await stage.node("shed")
    kv, root = node.client, "agent.wago.garden"
    await kv.set(root, {"host": host, "dest": "garden"})
    await kv.set(f"{root}.water", {"card": 1, "channel": 8, "mode": "count"})
    await kv.set(f"{root}.valve", {"card": 2, "channel": 1, "mode": "oneshot", "t_on": 3, "src": "set.valve"})
    command = agent_command("wago", "garden", node)
    agent = await stage.run("agent", command)
    await until_value(stage, node, "garden.water", bool)
    stage.done("garden.water counts the meter's pulses")

    stage.step("Open the valve for three seconds, then kill the agent.")
    await kv.set("set.valve", True)
    await until_value(stage, node, "garden.valve", bool)
    await agent.kill()
    stage.done("the valve is open and the agent is gone")

    stage.step("The timer runs in the controller.")
    await stage.until("the valve is closed", partial(_is_off, host, Channel(2, 1)))
    stage.done("the valve has closed by itself")
    if stage.keep:
        await stage.run("agent-restarted", command)
    stage.hints += [f"kv wago list {host}", f"kv --node {node.address} watch garden"]


async def _is_off(host: str, channel: Channel) -> bool:
    async with connect(host) as controller:
        return not await controller.read(channel)

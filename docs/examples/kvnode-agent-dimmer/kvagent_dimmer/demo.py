"""``kv demo --dimmer``: a lamp that follows the tree, even after its node is killed."""

from __future__ import annotations

import sys
from functools import partial

from kvagents.framework.cli.demo import Stage
from kvnode.client import NotFound


async def demo(stage: Stage) -> None:
    """Run the demo. The stage stops all its processes afterwards."""
    stage.step("A node, a dimmer box without hardware, and the agent between them.")
    node = await stage.node("attic")
    port = stage.port()
    await stage.run("box", [sys.executable, "-m", "kvagent_dimmer.simulated", str(port)])
    lamp = {"box": f"127.0.0.1:{port}", "lamp": 1, "dest": "home.lamp.is", "src": "home.lamp.set"}
    await node.client.set("agent.dimmer.demo", lamp)
    agent = ["agent", "run", "dimmer", "demo", "--node", node.address]
    await stage.run("agent", [sys.executable, "-m", "kvnode", *agent])

    async def shines(level: int) -> bool:
        try:
            return (await node.client.get("home.lamp.is")).value == level
        except NotFound:
            return False

    for level in (40, 100):
        stage.step(f"Set the lamp to {level} percent.")
        await node.client.set("home.lamp.set", level)
        await stage.until(f"the lamp shines at {level} percent", partial(shines, level))
        stage.done(f"home.lamp.is = {level}")
        await node.kill()
        await node.start()
        stage.done("the node was killed and started again")
    stage.hints.append(f"kv set home.lamp.set 10 --node {node.address}")

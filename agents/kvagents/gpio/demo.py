"""``kv demo --gpio``: a relay switched from another host, which drops out when its node fails."""

from __future__ import annotations

from kvagents.framework.cli.demo import Stage, agent_command, simulator_command, until_value


async def demo(stage: Stage) -> None:
    """Run the demo."""
    stage.step("Two nodes and a simulated chip. Cellar drives a pump's relay; attic reads its contact and a meter.")
    port = stage.port()
    chip = f"sim:127.0.0.1:{port}"
    await stage.run("chip", simulator_command("gpio", port))
    attic = await stage.node("attic")
    cellar = await stage.node("cellar", [attic.address])
    safe = {"fail_safe": False, "fail_safe_after": 2, "restore": True}
    await cellar.client.set(
        "agent.gpio.pump", {"chip": chip, "line": "relay", "mode": "write", "src": "set.pump", **safe}
    )
    await attic.client.set("agent.gpio.sensors", {"chip": chip, "dest": "home"})
    await attic.client.set("agent.gpio.sensors.pump", {"line": "contact"})
    await attic.client.set("agent.gpio.sensors.water", {"line": "meter", "mode": "count"})
    for name, node in (("pump", cellar), ("sensors", attic)):
        await stage.run(name, agent_command("gpio", name, node))
    await until_value(stage, attic, "home.water", bool)
    stage.done("home.water counts the meter's pulses")

    stage.step("Switch the pump on from attic.")
    await attic.client.set("set.pump", True)
    await until_value(stage, attic, "home.pump", bool)
    stage.done("the pump is running")

    stage.step("The node in the cellar fails.")
    await cellar.kill()
    await until_value(stage, attic, "home.pump", lambda value: value is False)
    stage.done("the relay took its fail-safe value: the pump is off")

    stage.step("The node comes back.")
    await cellar.start()
    await until_value(stage, attic, "home.pump", bool)
    stage.done("the pump is running again")
    stage.hints += [f"kv gpio list {chip}", f"kv --node {attic.address} watch home"]

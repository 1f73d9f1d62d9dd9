"""``kv demo --cal``: a holiday lowers the heating, and an unanswered alarm escalates."""

from __future__ import annotations

from datetime import UTC, datetime

from kvagents.cal.compose import compose
from kvagents.framework.cli.demo import Stage, agent_command, until_value


async def demo(stage: Stage) -> None:
    """Use a calendar that lives in the tree."""
    stage.step("Start a node and an agent with the calendar 'family'.")
    node, now = await stage.node("attic"), datetime.now(UTC)
    steps = [{"set": "home.bell", "delay": 2}, {"set": "home.siren"}]
    away = {"match": "Holiday*", "dest": "home.heating.mode", "value": "away", "else": "auto"}
    await node.client.set("agent.cal.house.family", {"zone": "UTC", "steps": steps})
    await node.client.set("agent.cal.house.family.away", away)
    await stage.run("agent", agent_command("cal", "house", node))

    stage.step("Add the event 'Holiday'.")
    await node.client.set("home.cal.family.local.holiday", compose("holiday", "Holiday", now, now, length_s=86_400))
    await until_value(stage, node, "home.heating.mode", lambda mode: mode == "away")
    stage.done("home.heating.mode is away")

    stage.step("Add 'Pills' with an alarm, and do not answer it.")
    await node.client.set("home.cal.family.local.pills", compose("pills", "Pills", now, now, alarms_s=[0]))
    for path in ("home.bell", "home.siren"):
        await until_value(stage, node, path, bool)
        stage.done(f"{path} is on")

    stage.step("Acknowledge it.")
    await node.client.set("home.cal.family.ack.all", True)
    await until_value(stage, node, "home.siren", lambda on: not on)
    stage.done("bell and siren are off")
    stage.hints += [f"kv --node {node.address} cal {words}" for words in ("list", "alarms --all")]

"""``kv demo --cal``: a holiday lowers the heating, and an unanswered alarm escalates."""

from __future__ import annotations

from datetime import UTC, datetime
from pathlib import Path
from typing import Final

from kvagents.cal.compose import compose
from kvagents.framework.cli.demo import Stage, until_value
from kvagents.framework.cli.demo_house import open_house

HOUSE: Final = Path(__file__).with_name("demo.yaml")


async def demo(stage: Stage) -> None:
    """Use a calendar that lives in the tree."""
    stage.step("Start a node and an agent with the calendar 'family'.")
    attic = (await open_house(stage, HOUSE))["attic"]
    await attic.run()
    node, now = attic.node, datetime.now(UTC)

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

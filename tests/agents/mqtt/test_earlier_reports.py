"""Reports that reach the agent after a newer command has gone out. In virtual time."""

from __future__ import annotations

import anyio
import pytest

from kvagents.mqtt.agent import Mqtt
from kvagents.rules.agent import Rules
from tests.agents.mqtt.test_node_outages import Device, broker
from tests.support.virtual_node import VirtualNode, anyio_backend, running

__all__ = ["anyio_backend"]
pytestmark = pytest.mark.anyio

HEAT = {"in": "home", "while": "cold", "do": {"heater": True}, "else": {"heater": False}}


def plug_at(topic: str) -> dict[str, object]:
    return {"topic": topic, "command_topic": f"{topic}/set", "kind": "switch", "dest": "home.heater", "src": True}


async def obey(plug: Device, commands: list[str]) -> None:
    plug.subscribe("plug/set")
    while True:
        await anyio.sleep(0.1)
        for payload in plug.payloads():
            commands.append(payload)
            await plug.says("plug", payload, retain=True)


async def test_replayed_reports_do_not_take_a_plug_from_its_rule() -> None:
    tree = VirtualNode({"agent.mqtt.house.heater": plug_at("plug"), "agent.rules.house.heat": HEAT, "home.cold": True})
    commands: list[str] = []
    async with broker(tree) as parts, anyio.create_task_group() as tasks, tree.connect() as kv:
        tasks.start_soon(obey, Device(parts), commands)
        await anyio.sleep(1)  # so the agent has a gap, and replays events for its first ten seconds
        async with running(Rules(), tree), running(Mqtt(), tree):
            for topic in ("other", "plug"):
                await anyio.sleep(2)
                await kv.set("agent.mqtt.house.heater", plug_at(topic))
            await anyio.sleep(20)
            assert commands == ["true", "false", "true"]
            assert (await kv.point("home.heater")).decision.manual_change_id is None
            await kv.set("home.cold", False)
            await anyio.sleep(5)
            assert commands[-1] == "false"
        tasks.cancel_scope.cancel()

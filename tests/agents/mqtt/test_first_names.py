"""A device that was adopted under its address gets a name in its gateway, in virtual time."""

from __future__ import annotations

from typing import Any

import anyio
import pytest

from kvagents.mqtt.agent import Mqtt
from kvagents.mqtt.tree.paths import path_of
from tests.agents.mqtt.test_lifecycle import ADDRESS, entries_for, said
from tests.support.virtual_node import VirtualNode, anyio_backend, running

__all__ = ["anyio_backend"]
pytestmark = pytest.mark.anyio

PLACE = f"home.{ADDRESS}"


def announce(tree: VirtualNode, name: str) -> None:
    for topic, payload in said(ADDRESS, name).items():
        tree.put(path_of(topic), payload)


async def values_after_naming(more: dict[str, Any]) -> dict[str, Any]:
    tree = VirtualNode({str(path): entry for path, entry in entries_for(said(ADDRESS, ADDRESS)).items()} | more)
    announce(tree, ADDRESS)
    async with running(Mqtt(), tree, wait_s=5):
        announce(tree, "Washer")
        await anyio.sleep(0.5)
        await tree.send(f"mqtt.z.{ADDRESS}", "1")
        await anyio.sleep(5)
        await tree.send("mqtt.z.Washer", "2")
        await anyio.sleep(5)
    return {str(path): value for path, value in tree.entries.items() if path[0] == "home"}


async def test_a_reading_during_the_move_leaves_nothing_at_the_address() -> None:
    assert await values_after_naming({}) == {"home.washer.energy": 2}


@pytest.mark.parametrize(
    "user",
    [
        {f"@.about.{PLACE}": {"area": "Cellar"}},
        {"agent.rules.house.done": {"when": f"{PLACE}.energy"}},
        {"web.board.home": {"tiles": [{"path": PLACE}]}},
        {"agent.mqtt.house.it": {"adopt_device": f"zigbee2mqtt_{ADDRESS}", "dest": PLACE}},
    ],
    ids=["room", "rule", "dashboard", "request"],
)
async def test_a_path_that_is_in_use_stays(user: dict[str, Any]) -> None:
    assert await values_after_naming(user) == {f"{PLACE}.energy": 2}

"""The remaining instance restores a reading that a deposed one has replaced."""

from __future__ import annotations

import anyio
import pytest

from kvagents.mqtt.agent import Mqtt
from kvnode.data.hosts import HOSTS, Standing
from tests.support.virtual_node import VirtualNode, anyio_backend, running

__all__ = ["anyio_backend"]
pytestmark = pytest.mark.anyio


async def here() -> str:
    return "cellar"


@pytest.mark.parametrize(("author", "left"), [("mqtt/house", 21), ("eva", 15)])
async def test_a_reading_that_was_replaced_without_a_conflict(author, left):
    cellar = VirtualNode({"agent.mqtt.house.temp": {"topic": "temp", "kind": "temperature", "dest": "home.temp"}})
    attic = VirtualNode()
    async with running(Mqtt(), cellar, wait_s=5, here=here):
        await cellar.send("mqtt.temp", "21")
        await anyio.sleep(1)
        cellar.join(attic)
        await anyio.sleep(10)
        assert attic.at("home.temp") == 21
        attic.put("home.temp", 15, author=author)
        attic.put(HOSTS / ("attic",), Standing().value())
        await anyio.sleep(1)
        assert cellar.at("home.temp") == 15
        await anyio.sleep(5)
        assert (cellar.at("home.temp"), attic.at("home.temp")) == (left, left)

"""An output's fail-safe value is published at shutdown, although the agent's own connection has ended by then."""

from __future__ import annotations

import pytest

from kvagents.mqtt.agent import Mqtt
from tests.support.virtual_node import VirtualNode, anyio_backend, running

__all__ = ["anyio_backend"]
pytestmark = pytest.mark.anyio

TOPICS = {"state_topic": "pump", "command_topic": "pump/set"}


@pytest.mark.parametrize("retain", [False, True])
async def test_an_adopted_switch_gets_its_fail_safe_value(retain):
    entity = {"platform": "switch", "retain": retain, **TOPICS}
    entry = {"dest": "home.pump", "src": True, "part": "state", "entity": entity, "fail_safe": False}
    tree = VirtualNode({"agent.mqtt.house.pump": entry})
    async with running(Mqtt(), tree):
        assert tree.errors() == []
    sent = [value for path, value in tree.sent if str(path) == "mqtt.pump.set"]
    assert (tree.written("mqtt.pump.set"), sent) == ((["OFF"], []) if retain else ([], ["OFF"]))

"""The measurements of a thermostat are not a wall switch for its setpoint."""

from __future__ import annotations

import anyio
import pytest

from tests.agents.knx.test_points import Wire, running, wire, write
from tests.support.virtual_node import VirtualNode, anyio_backend

__all__ = ["anyio_backend", "wire"]
pytestmark = pytest.mark.anyio


@pytest.mark.parametrize(
    ("part", "dpt", "value", "is_manual"),
    [
        ("temperature", "9.001", 20, False),
        ("temperature_state", "9.001", 20, False),
        ("valve", "5.001", 40, False),
        ("mode_state", "20.102", "comfort", False),
        ("mode", "20.102", "comfort", True),
    ],
)
async def test_only_a_command_ends_the_hold_of_a_setpoint(wire: Wire, part, dpt, value, is_manual):
    bath = {"climate": {"setpoint": "3/1/1", part: "3/0/1"}, "dest": "bath", "src": True}
    async with running(kv := VirtualNode({"agent.knx.t": {"routing": True}, "agent.knx.t.bath": bath})):
        kv.put("bath.setpoint.set", 23, author="eva [hold 3600]")
        await anyio.sleep(30)
        await wire.say("3/0/1", write(dpt, value))
        await anyio.sleep(10)
        record = kv.at("@.commands.knx.t.bath.setpoint.set")
        assert (record["by"], "hold" in record) == (("device", False) if is_manual else ("eva", True))

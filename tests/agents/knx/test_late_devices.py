"""Each way to write, with an actuator that obeys late, in virtual time."""

from __future__ import annotations

from typing import Any

import anyio
import pytest
from xknx.telegram import Telegram
from xknx.telegram.apci import GroupValueWrite

from kvagents.knx.datapoints import address_text
from kvnode.model.holds import DEVICE
from tests.agents.knx.test_points import Wire, running, wire
from tests.support.virtual_node import VirtualNode, anyio_backend

__all__ = ["anyio_backend", "wire"]
SINGLE = {"address": "1/0/1", "state_address": "1/1/1"}
LIGHT = {"switch": "1/0/1", "switch_state": "1/1/1", "brightness": "1/0/2", "brightness_state": "1/1/2"}


@pytest.mark.anyio
@pytest.mark.parametrize("delay_s", [1.5, 2.5])
@pytest.mark.parametrize(
    ("entry", "parts"),
    [
        (SINGLE | {"kind": "light"}, {"": (True, False)}),
        (SINGLE | {"kind": "light", "confirm": False}, {"": (True, False)}),
        (SINGLE | {"kind": "setpoint", "repeat": 10}, {"": (20, 22)}),
        (SINGLE | {"kind": "cover"}, {"": (0, 100)}),
        ({"light": LIGHT}, {".switch": (True, False), ".brightness": (20, 80)}),
    ],
)
async def test_a_command_that_is_taken_back_at_once(wire: Wire, delay_s: float, entry: Any, parts: Any):
    async def report(telegram: Any) -> None:
        await anyio.sleep(delay_s)
        await wire.say(address_text(telegram.destination_address.raw + 256), telegram.payload)

    async def receive(telegram: Telegram) -> None:
        if isinstance(telegram.payload, GroupValueWrite):
            tasks.start_soon(report, telegram)

    kv = VirtualNode({"agent.knx.t": {"routing": True}, "agent.knx.t.x": entry | {"dest": "v", "src": "set"}})
    wire.send_telegram = receive
    async with anyio.create_task_group() as tasks, running(kv):
        for index, pause_s in ((0, 25), (1, 0.3), (0, 60)):
            for part, values in parts.items():
                kv.put(f"set{part}", values[index])
            await anyio.sleep(pause_s)
        for part, values in parts.items():
            assert kv.at(f"v{part}") == values[0]
            assert kv.at(f"@.commands.knx.t.set{part}").get("by") != DEVICE
        assert [value for path, value in kv.entries.items() if path[:2] == ("@", "errors")] == []

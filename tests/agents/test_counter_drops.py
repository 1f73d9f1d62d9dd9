"""A counter's drop is judged before it reaches the tree, whether the device is polled or reports by itself."""

from __future__ import annotations

import anyio
import pytest

from kvagents.knx.agent import Knx
from kvagents.modbus.agent import Modbus
from tests.agents.knx.test_points import Wire, point, wire, write
from tests.agents.modbus.in_memory import Device, device
from tests.support.virtual_node import VirtualNode, anyio_backend, running_agent

__all__ = ["anyio_backend", "device", "wire"]
pytestmark = pytest.mark.anyio
TOTAL = {"register": 0, "type": "u32", "kind": "energy", "dest": "total", "heartbeat": 10}


def inverter(**more: object) -> VirtualNode:
    return VirtualNode({"agent.modbus.t": {"host": "127.0.0.1"}, "agent.modbus.t.x": TOTAL | more})


async def show(device: Device, *readings: int) -> None:
    for reading in readings:
        device.put(0, reading, "u32")
        await anyio.sleep(30)


def changes(kv: VirtualNode) -> list[float]:
    return list(dict.fromkeys(kv.written("total")))


@pytest.mark.parametrize("offset", [0, 500_000])
async def test_the_zero_of_a_night_is_never_written_even_across_a_restart(device: Device, offset: int):
    device.put(0, 12_000, "u32")
    async with running_agent(Modbus, kv := inverter(offset=offset)):
        await show(device, 12_001, 0, 0)
    async with running_agent(Modbus, kv):
        await show(device, 0)
        writes = len(kv.written("total"))
        await show(device, 0)
        assert len(kv.written("total")) > writes, "the total stays fresh"
        await show(device, 12_002)
        assert kv.errors() == []
    assert changes(kv)[-2:] == [offset + 12_001, offset + 12_002]
    assert min(changes(kv)) > offset


async def test_a_new_counter_starts_at_zero_and_a_reset_gets_through(device: Device):
    device.put(0, 0, "u32")
    async with running_agent(Modbus, kv := inverter()):
        await show(device, 0, 12_000, 0, 1, 2)
    assert changes(kv) == [0, 12_000, 1, 2]


async def test_a_corrected_scale_shows_at_once(device: Device):
    async with running_agent(Modbus, kv := inverter()):
        await show(device, 12_000)
        kv.put("agent.modbus.t.x", TOTAL | {"scale": 0.001})
        await show(device, 12_000)
        assert kv.at("total") == 12


async def test_a_drop_that_is_reported_only_once_passes_when_its_time_is_up(wire: Wire):
    async with running_agent(Knx, kv := point("13.013", dest="total", read=False)):
        for reading in (*range(10), 0):
            await wire.say("1/0/1", write("13.013", reading))
        await anyio.sleep(30)
        assert kv.at("total") == 9
        await anyio.sleep(40)
        assert kv.at("total") == 0

"""Texts beside numbers with another order, and numbers that a register has to round."""

from __future__ import annotations

from typing import Any

import anyio
import pytest

from kvagents.modbus.agent import Modbus
from kvagents.modbus.commands.lines import points_of
from kvagents.modbus.descriptions import describe
from kvagents.modbus.registers import Register, Table
from tests.agents.modbus.in_memory import Device, device
from tests.support.virtual_node import VirtualNode, anyio_backend, running_agent

__all__ = ["anyio_backend", "device"]
pytestmark = pytest.mark.anyio
SERIAL = {"register": 10, "type": "text", "length": 5}


def house(point: dict[str, Any], **unit: Any) -> VirtualNode:
    return VirtualNode({"agent.modbus.t": {"host": "127.0.0.1", **unit}, "agent.modbus.t.x": point})


@pytest.mark.parametrize(("order", "own"), [("cdab", {}), ("dcba", {}), ("cdab", {"order": "badc"})])
async def test_a_text_has_only_its_own_order(device: Device, order: str, own: dict[str, str]):
    for at, word in enumerate(Register(1, Table.HOLDING, 10, "text", length=5, **own).encode("MT4711082")):
        device.put(10 + at, word)
    async with running_agent(Modbus, kv := house({**SERIAL, **own, "dest": "v"}, order=order)):
        await anyio.sleep(8)
        assert kv.at("v") == "MT4711082"


async def test_the_default_order_of_a_description_is_for_its_numbers():
    points = {"serial": SERIAL, "name": {**SERIAL, "order": "badc"}, "power": {"register": 0, "type": "f32"}}
    data = {"title": "t", "manual": "m", "revision": "r", "defaults": {"order": "cdab"}, "points": points}
    assert [point.get("order") for point in describe(data, "t").points.values()] == [None, "badc", "cdab"]


async def test_the_option_order_applies_to_a_text():
    (point,) = points_of("127.0.0.1", ("10",), {"type": "text", "order": "badc"}).values()
    assert point.register.order == "badc"


@pytest.mark.parametrize("shown_at", ["dest", "state"])
@pytest.mark.parametrize(
    ("point", "wanted", "written"),
    [
        ({"type": "s16"}, -1.5, -2),
        ({"type": "s16"}, 0.2, 0),
        ({"scale": 0.1, "kind": "setpoint"}, 21.26, 21.3),
        ({"kind": "percent"}, 50.4, 50),
        ({"scale_register": 5}, 1234, 1230),
        ({"scale": 0.1}, 0.7, 0.7),
        ({"type": "f32", "digits": 3}, 21.3, 21.3),
    ],
)
async def test_the_outcome_has_the_number_that_was_written(
    device: Device, shown_at: str, point: dict[str, Any], wanted: float, written: float
):
    for address, word in ((1, 0), (2, 0), (3, 0), (4, 0), (5, 1)):
        device.put(address, word)
    async with running_agent(Modbus, kv := house({"register": 1, "src": "set", shown_at: "v", **point})):
        await anyio.sleep(8)
        kv.put("set", wanted)
        for pause_s in (1, 60):
            await anyio.sleep(pause_s)
            last = kv.at("@.commands.modbus.t.set")["last"]
            assert (last["outcome"], last.get("took")) == (
                ("done", None) if wanted == written else ("adjusted", written)
            )
            assert (kv.at("v"), kv.errors()) == (written, [])
        assert written == wanted or wanted not in kv.written("v")

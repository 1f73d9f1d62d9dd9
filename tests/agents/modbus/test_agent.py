"""The Modbus agent between a real node and real Modbus servers."""

from __future__ import annotations

from collections.abc import AsyncIterator
from contextlib import asynccontextmanager
from typing import Any

import anyio
import pytest
from pymodbus import FramerType
from pymodbus.server import ModbusTcpServer

from kvagents.framework.machine import Machine
from kvagents.framework.running.agent import Agent
from kvagents.framework.testing.contract import QUICK, until
from kvagents.modbus.agent import Modbus
from kvnode.client import Client, connect
from kvnode.core.path import Path
from kvnode.testing.processes import NodeProcess
from tests.agents.modbus.counterparts import Server, Unit, on_line
from tests.agents.modbus.lines import Line

pytestmark = [pytest.mark.anyio, pytest.mark.integration]


@pytest.fixture
def anyio_backend() -> Any:
    return "asyncio", {"use_uvloop": True}


@asynccontextmanager
async def running(
    node: NodeProcess, name: str, entries: dict[str, Any], machine: Machine | None = None
) -> AsyncIterator[Client]:
    """An agent with these entries, at and below its own."""
    if not node.is_running:
        node.start()
    async with connect(node.address, author="test") as kv, connect(node.address, author=f"modbus/{name}") as own:
        for path, value in entries.items():
            await kv.set(Path(("agent", "modbus", name)) / Path.parse(path) if path else f"agent.modbus.{name}", value)
        agent = Agent(Modbus(), name, own, policy=QUICK, machine=machine)
        async with anyio.create_task_group() as tasks:
            tasks.start_soon(agent.run)
            yield kv
            tasks.cancel_scope.cancel()
        await agent.farewell(kv)


async def holds(kv: Client, path: str, wanted: Any) -> None:
    await until(kv, Path.parse(path), lambda value: value == wanted)


async def test_a_meter_is_read_in_few_requests(node: NodeProcess):
    unit = Unit(holding={0: 2301, 1: 0x0001, 2: 0x0002, 10: 0xFFFF}, discrete={3: 1})
    entries = {
        "": {"dest": "home.meter", "interval": 60},
        "voltage": {"register": 0, "scale": 0.1, "digits": 1},
        "energy": {"register": 1, "type": "u32"},
        "balance": {"register": 10, "type": "s16"},
        "door": {"register": 3, "register_type": "discrete"},
    }
    with Server(unit) as server:
        entries[""]["host"] = server.address
        async with running(node, "meter", entries) as kv:
            await holds(kv, "home.meter.voltage", 230.1)
            await holds(kv, "home.meter.energy", 0x10002)
            await holds(kv, "home.meter.balance", -1)
            await holds(kv, "home.meter.door", True)
    assert sorted(unit.requests) == [(2, 3, 1), (3, 0, 11)]


async def test_a_command_is_written_and_read_back(node: NodeProcess):
    unit = Unit(holding={5: 0b1010})
    entries = {
        "": {"interval": 0.2, "src": "set", "state": "is"},
        "power": {"register": 1, "type": "s32", "order": "cdab", "scale": 0.1, "min": -500, "max": 500},
        "pump": {"register": 5, "bit": 2},
        "relay": {"register": 9, "register_type": "coil"},
    }
    with Server(unit) as server:
        entries[""]["host"] = server.address
        async with running(node, "outputs", entries) as kv:
            await kv.set("set.power", -321.5)
            await kv.set("set.pump", True)
            await kv.set("set.relay", True)
            await holds(kv, "is.power", -321.5)
            await holds(kv, "is.pump", True)
            await holds(kv, "is.relay", True)
            assert (unit.holding[1], unit.holding[2]) == (-3215 & 0xFFFF, 0xFFFF)
            assert (unit.holding[5], unit.coil[9]) == (0b1110, 1)
            await kv.set("set.power", 501)
            record = await until(kv, Path.parse("@.errors.modbus.outputs.power.command"), bool)
            assert record["message"] == "set.power: 501 is refused; the range is -500 to 500"


async def test_what_fails_costs_only_itself(node: NodeProcess):
    unit = Unit(holding={place: place for place in range(40)}, refused={7, 13}, mute={22})
    entries: dict[str, Any] = {"": {"dest": "many", "interval": 0.1, "timeout": 0.1}}
    entries |= {f"r{place}": {"register": place} for place in range(0, 40, 3) if place not in (21, 24)}
    entries |= {"refused": {"register": 13}, "mute": {"register": 22}}
    with Server(unit) as server:
        entries[""]["host"] = server.address
        async with running(node, "faulty", entries) as kv:
            for place in range(0, 40, 3):
                if place not in (21, 24):
                    await holds(kv, f"many.r{place}", place)
            refused = await until(kv, Path.parse("@.errors.modbus.faulty.refused"), bool)
            assert refused["message"] == "holding 13 of unit 1: the device has no such address"
            mute = await until(kv, Path.parse("@.errors.modbus.faulty.mute"), bool)
            assert mute["message"] == "holding 22 of unit 1: no answer"
            unit.holding[39] = 1039
            await holds(kv, "many.r39", 1039)


async def test_repeat_renews_a_limit_that_the_device_forgets(node: NodeProcess):
    unit = Unit()
    with Server(unit) as server:
        entry = {"host": server.address, "register": 1, "src": "set.limit", "state": "is.limit", "repeat": 1}
        async with running(node, "repeating", {"": entry}) as kv:
            await kv.set("set.limit", 60)
            await holds(kv, "is.limit", 60)
            unit.holding[1] = 100
            with anyio.fail_after(30):
                while unit.holding[1] != 60:  # noqa: ASYNC110  # the device runs in another thread
                    await anyio.sleep(0.02)


async def test_two_entries_name_the_same_serial_port(node: NodeProcess):
    with Line() as line, on_line(line.device_port, Unit(1, holding={0: 11}), Unit(2, holding={0: 22})):
        entries = {f"m{n}": {"port": line.port, "unit_id": n, "register": 0, "dest": f"shared.m{n}"} for n in (1, 2)}
        async with running(node, "shared", entries) as kv:
            await holds(kv, "shared.m1", 11)
            await holds(kv, "shared.m2", 22)


async def test_a_shared_line_fails_and_recovers_for_each_entry(node: NodeProcess):
    units = Unit(1), Unit(2)
    server = Server(
        *units, make=lambda devices: ModbusTcpServer(devices, framer=FramerType.RTU, address=("127.0.0.1", server.port))
    )
    line = {"host": server.address, "framing": "rtu", "register": 0, "interval": 0.05}
    with server:
        async with running(node, "both", {f"m{n}": {**line, "unit_id": n, "dest": f"both.m{n}"} for n in (1, 2)}) as kv:
            await holds(kv, "both.m2", 0)
            await anyio.to_thread.run_sync(server.stop)
            for unit in units:  # values count as lost only below an entry with an error
                await until(kv, Path.parse(f"@.errors.modbus.both.m{unit.number}"), lambda one: isinstance(one, dict))
                unit.holding[0] = 1
            await anyio.to_thread.run_sync(server.start)
            await holds(kv, "both.m1", 1)
            await holds(kv, "both.m2", 1)

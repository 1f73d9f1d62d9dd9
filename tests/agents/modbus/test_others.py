"""With programs that others wrote: a unit on libmodbus, and mbpoll as master of what the agent serves."""

from __future__ import annotations

import re
import subprocess
from collections.abc import Iterator
from pathlib import Path as FilePath
from typing import Any

import anyio
import pytest

from kvagents.framework.machine import Machine
from kvagents.framework.testing.contract import until
from kvagents.modbus.bus import Refused, open_master
from kvagents.modbus.config import Line
from kvagents.modbus.registers import Table
from kvnode.core.path import Path
from kvnode.testing.processes import NodeProcess, free_port
from tests.agents.modbus.counterparts import Server, Unit
from tests.agents.modbus.test_agent import holds, running

pytestmark = [pytest.mark.anyio, pytest.mark.integration]
HERE = FilePath(__file__).parent


@pytest.fixture
def anyio_backend() -> Any:
    return "asyncio", {"use_uvloop": True}


@pytest.fixture
def slave(tmp_path: FilePath) -> Iterator[int]:
    """The port of a unit on libmodbus."""
    program, port = tmp_path / "slave", free_port()
    include = "-I/usr/include/modbus"
    subprocess.run(["gcc", include, "-o", str(program), str(HERE / "slave.c"), "-lmodbus"], check=True, timeout=60)
    with subprocess.Popen([str(program), str(port)], stdout=subprocess.PIPE, text=True) as process:
        assert process.stdout is not None
        assert process.stdout.readline() == "ready\n"
        yield port
        process.kill()


@pytest.mark.needs("gcc", "deb:libc6-dev", "deb:libmodbus-dev", "mbpoll")
async def test_a_unit_on_libmodbus(slave: int):
    async with open_master(Line(host="127.0.0.1", tcp_port=slave)) as master:
        assert await master.read(1, Table.HOLDING, 10, 80) == list(range(10, 90))
        await master.write(1, Table.HOLDING, 3, [7, 8])
        await master.set_bits(1, 5, keep=0xFFFE, set=0)
        assert await master.read(1, Table.HOLDING, 3, 3) == [7, 8, 4]
        await master.write(1, Table.COIL, 9, [1])
        assert await master.read(1, Table.COIL, 8, 3) == [0, 1, 0]
        with pytest.raises(Refused) as caught:
            await master.read(1, Table.HOLDING, 99, 2)
        assert caught.value.code == "illegal_address"


async def mbpoll(port: int, *arguments: str) -> str:
    command = ["mbpoll", "-m", "tcp", "-p", str(port), "-0", "-1", "-q", *arguments]
    done = await anyio.run_process(command, check=False)
    return (done.stdout + done.stderr).decode()


@pytest.mark.needs("mbpoll")
async def test_an_inverter_reads_its_meter_from_the_tree(node: NodeProcess):
    port = free_port()
    entries = {
        "": {},
        "inverter": {"serve": 4, "device": "eastron-sdm630", "src": "home.grid"},
        "remote": {"serve": 5, "src": "home.heater", "dest": "home.heater.set"},
        "remote.power": {"register": 2, "type": "s32", "scale": 0.1},
        "remote.on": {"register": 7, "register_type": "coil"},
    }
    machine = Machine(FilePath("/nonexistent"), options={"listen": ("127.0.0.1", port)})
    async with running(node, "served", entries, machine) as kv:
        await kv.set("home.grid.voltage.l1", 231.25)
        await kv.set("home.grid.power", -1500)
        await kv.set("home.heater.power", 100.5)
        with anyio.fail_after(30):
            while "231.25" not in await mbpoll(port, "-a", "4", "-t", "3:float", "-B", "-r", "0", "127.0.0.1"):
                pass
        assert "-1500" in await mbpoll(port, "-a", "4", "-t", "3:float", "-B", "-r", "52", "127.0.0.1")
        assert "1005" in await mbpoll(port, "-a", "5", "-t", "4:int", "-B", "-r", "2", "127.0.0.1")
        assert "Written 1 references" in await mbpoll(
            port, "-a", "5", "-t", "4:int", "-B", "-r", "2", "127.0.0.1", "--", "-250"
        )
        await holds(kv, "home.heater.set.power", -25.0)
        assert "Written 1 references" in await mbpoll(port, "-a", "5", "-t", "0", "-r", "7", "127.0.0.1", "1")
        await holds(kv, "home.heater.set.on", True)
        await kv.set("home.grid.power", 1, ttl=0.2)
        with anyio.fail_after(30):
            while "server failure" not in await mbpoll(port, "-a", "4", "-t", "3:float", "-r", "52", "127.0.0.1"):
                pass
        record = await until(kv, Path.parse("@.errors.modbus.served.inverter.power"), bool)
        # The value is stale from the end of its lease until the node deletes it.
        assert re.fullmatch(r"home\.grid\.power is (stale|missing), and a master asks for it", record["message"])
        assert "Illegal data address" in await mbpoll(port, "-a", "4", "-t", "3", "-r", "500", "127.0.0.1")


@pytest.mark.needs("mbpoll")
async def test_a_device_is_served_again_without_being_asked_again(node: NodeProcess):
    port, unit = free_port(), Unit(input={0: 0x4367, 1: 0x4000})
    machine = Machine(FilePath("/nonexistent"), options={"listen": ("127.0.0.1", port)})
    meter = {"device": "eastron-sdm630", "points": ["voltage.l1"]}
    with Server(unit) as server:
        entries = {
            "": {},
            "meter": {**meter, "host": server.address, "dest": "cached"},
            "meter.voltage.l1": {"interval": 600, "digits": 2},
            "copy": {**meter, "serve": 9, "src": "cached"},
        }
        async with running(node, "proxy", entries, machine):
            with anyio.fail_after(30):
                for _ in range(3):
                    while "231.25" not in await mbpoll(port, "-a", "9", "-t", "3:float", "-B", "-r", "0", "127.0.0.1"):
                        pass
    assert unit.requests == [(4, 0, 2)]

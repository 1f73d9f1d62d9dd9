"""Requests over each kind of line, to servers that others wrote, and what happens when answers are late or spoilt."""

from __future__ import annotations

import random
import ssl
from pathlib import Path
from typing import Any

import anyio
import pytest
from pymodbus import FramerType
from pymodbus.server import ModbusTcpServer, ModbusTlsServer

from kvagents.framework.supervision.connection import Lost
from kvagents.modbus.bus import NoAnswer, Refused, open_master
from kvagents.modbus.clients import tls_context
from kvagents.modbus.config import Line as Settings
from kvagents.modbus.registers import Table
from kvnode.testing.processes import free_port
from tests.agents.modbus.counterparts import Server, Unit, on_line
from tests.agents.modbus.lines import Line
from tests.agents.mqtt.certificates import Authority

pytestmark = [pytest.mark.anyio, pytest.mark.integration]


@pytest.fixture
def anyio_backend() -> Any:
    return "asyncio", {"use_uvloop": False}


def tcp(server: Server, **more: Any) -> Settings:
    return Settings(host="127.0.0.1", tcp_port=server.port, **more)


def counting() -> Unit:
    """Its registers hold their own addresses, so that a wrong answer shows."""
    return Unit(holding={place: place for place in range(200)})


async def test_it_asks_over_a_serial_line():
    unit, other = counting(), Unit(2, input={5: 55}, coil={17: 1})
    with Line() as line, on_line(line.device_port, unit, other):
        async with open_master(Settings(serial=line.port, framing="rtu", baud=115200)) as master:
            assert await master.read(1, Table.HOLDING, 10, 100) == list(range(10, 110))
            assert await master.read(2, Table.INPUT, 5, 1) == [55]
            assert await master.read(2, Table.COIL, 16, 3) == [0, 1, 0]
            await master.write(1, Table.HOLDING, 7, [1, 2])
            await master.set_bits(1, 9, keep=0xFFF0, set=0b0110)
            assert await master.read(1, Table.HOLDING, 7, 3) == [1, 2, 6]


async def test_it_asks_through_a_converter_in_the_network():
    server = Server(
        counting(), make=lambda devices: ModbusTcpServer(devices, framer=FramerType.RTU, address=("127.0.0.1", port))
    )
    port = server.port
    with server:
        async with open_master(tcp(server, framing="rtu")) as master:
            assert await master.read(1, Table.HOLDING, 3, 2) == [3, 4]


async def test_an_answer_that_is_late_is_never_taken_for_the_next():
    """The unit sometimes takes longer than the time-out. Whatever is read is either right or an error."""
    unit, chance = counting(), random.Random(1)
    right, late = 0, 0
    with Line() as line, on_line(line.device_port, unit):
        settings = Settings(serial=line.port, framing="rtu", baud=115200, timeout_s=0.03)
        async with open_master(settings) as master:
            while right + late < 60 or min(right, late) < 10:  # on a busy machine, few answers are in time
                unit.delay_s = chance.choice([0, 0, 0.04, 0.07])
                address = chance.randrange(100)
                try:
                    assert await master.read(1, Table.HOLDING, address, 2) == [address, address + 1]
                    right += 1
                except NoAnswer:
                    late += 1


async def test_a_noisy_line_gives_right_values_or_none():
    unit, chance = counting(), random.Random(2)
    right = 0
    with Line(loss=5, noise=5) as line, on_line(line.device_port, unit):
        settings = Settings(serial=line.port, framing="rtu", baud=115200, timeout_s=0.03)
        async with open_master(settings) as master:
            for _ in range(100):
                address, count = chance.randrange(100), chance.randrange(1, 5)
                try:
                    assert await master.read(1, Table.HOLDING, address, count) == list(range(address, address + count))
                    right += 1
                except (NoAnswer, Refused):
                    pass
        assert line.spoilt >= 10
    assert right >= 50


async def test_an_old_device_knows_few_functions():
    unit = Unit(holding={1: 0b1000}, functions_refused={6, 22})
    with Server(unit) as server:
        async with open_master(tcp(server)) as master:
            await master.write(1, Table.HOLDING, 0, [5])
            await master.set_bits(1, 1, keep=0xFFFE, set=1)
            await master.write(1, Table.HOLDING, 0, [6])
    assert (unit.holding[0], unit.holding[1]) == (6, 0b1001)
    assert len([function for function, _, _ in unit.requests if function in (6, 22)]) == 2, "each was tried once"


async def test_a_lost_connection_is_noticed_while_waiting():
    with Server(Unit(mute={0})) as server:
        async with open_master(tcp(server, timeout_s=60.0)) as master, anyio.create_task_group() as tasks:
            assert await master.read(1, Table.HOLDING, 1, 1) == [0]
            tasks.start_soon(anyio.to_thread.run_sync, server.stop)
            with anyio.fail_after(10), pytest.raises(Lost):
                await master.read(1, Table.HOLDING, 0, 1)


async def test_what_cannot_be_opened_says_why():
    for settings, message in (
        (Settings(host="127.0.0.1", tcp_port=free_port()), "Connection refused"),
        (Settings(serial="/dev/nothing", framing="rtu"), "/dev/nothing: No such file or directory"),
    ):
        with pytest.raises(Lost, match=message):
            async with open_master(settings):
                pass


@pytest.fixture
def authority(tmp_path: Path) -> Authority:
    return Authority(tmp_path)


async def test_it_asks_over_tls(authority: Authority):
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    context.load_cert_chain(authority.issue("device"))
    server = Server(
        counting(),
        make=lambda devices: ModbusTlsServer(devices, sslctx=context, address=("127.0.0.1", server.port)),
    )
    with server:
        settings = tcp(server, framing="tls", timeout_s=5.0)
        async with open_master(settings, tls_context({"ca": str(authority.file)})) as master:
            assert await master.read(1, Table.HOLDING, 3, 120) == list(range(3, 123))
        with pytest.raises(Lost, match="unable to get local issuer certificate"):
            async with open_master(settings):
                pass


async def test_a_write_that_is_ignored_takes_function_16_the_next_time():
    unit = Unit(functions_ignored={6})
    with Server(unit) as server:
        async with open_master(tcp(server, timeout_s=0.5)) as master:
            with pytest.raises(NoAnswer):
                await master.write(1, Table.HOLDING, 5, [1])
            assert 5 not in unit.holding, "an action must not be sent twice"
            for value in (2, 3):
                await master.write(1, Table.HOLDING, 5, [value])
    assert unit.holding[5] == 3


async def test_a_new_connection_is_given_time_until_it_has_answered():
    with Server(counting()) as server:
        began = anyio.current_time()
        async with open_master(tcp(server, connect_delay_s=0.1)) as master:
            assert master.may_be_waking
            await master.read(1, Table.HOLDING, 0, 1)
            assert anyio.current_time() >= began + 0.1
            assert not master.may_be_waking
            before = master.returns(1)
            await master.renew()
            assert (master.may_be_waking, master.returns(1)) == (True, before + 1)


async def test_a_write_to_a_busy_unit_is_repeated():
    requests: list[bytes] = []

    async def serve(stream: Any) -> None:
        async with stream:
            async for frame in stream:
                requests.append(frame[6:])
                busy = frame[:4] + bytes([0, 3, frame[6], frame[7] | 0x80, 6])
                await stream.send(busy if len(requests) == 1 else frame)

    port = free_port()
    listener = await anyio.create_tcp_listener(local_host="127.0.0.1", local_port=port)
    async with listener, anyio.create_task_group() as tasks:
        tasks.start_soon(listener.serve, serve)
        async with open_master(Settings(host="127.0.0.1", tcp_port=port, timeout_s=30)) as master:
            await master.write(1, Table.HOLDING, 7, [1])
            tasks.cancel_scope.cancel()
    assert requests == [bytes([1, 6, 0, 7, 0, 1])] * 2

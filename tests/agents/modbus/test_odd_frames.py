"""Devices and masters whose frames deviate from the standard. All frames are written by hand, in hex."""

from __future__ import annotations

from collections.abc import AsyncIterator, Sequence
from contextlib import AsyncExitStack, asynccontextmanager, suppress
from typing import Any

import anyio
import pytest
from anyio.abc import SocketAttribute, SocketStream
from pymodbus.framer import FramerRTU

from kvagents.framework import Failed
from kvagents.modbus.bus import Master, NoAnswer, Refused, open_master
from kvagents.modbus.commands.looking import _about
from kvagents.modbus.config import Line
from kvagents.modbus.registers import Table
from kvagents.modbus.serve import listening
from kvnode.testing.processes import free_port

pytestmark = pytest.mark.anyio


@pytest.fixture
def anyio_backend() -> Any:
    return "asyncio", {"use_uvloop": False}


def tcp_frame(content: str, transaction: bytes = b"\0\1") -> bytes:
    frame = bytes.fromhex("01" + content)
    return transaction + len(frame).to_bytes(4) + frame


def rtu_frame(content: str) -> bytes:
    frame = bytes.fromhex("01" + content)
    return frame + FramerRTU.compute_CRC(frame).to_bytes(2)


@asynccontextmanager
async def device(reply: str | bytes, framing: str = "tcp", timeout_s: float = 30) -> AsyncIterator[Master]:
    """Yield the master of a device with one reply, which is framed if it is hex. It refuses other functions."""

    async def serve(stream: SocketStream) -> None:
        async with stream:
            with suppress(anyio.BrokenResourceError):
                async for request in stream:
                    await stream.send(reply if isinstance(reply, bytes) else answer(request, reply))

    def answer(request: bytes, content: str) -> bytes:
        function = request[1 if framing == "rtu" else 7]
        if function != int(content[:2], 16) & 0x7F:
            content = f"{function | 0x80:x} 01"
        return rtu_frame(content) if framing == "rtu" else tcp_frame(content, request[:2])

    async with await anyio.create_tcp_listener(local_host="127.0.0.1") as listener, anyio.create_task_group() as tasks:
        tasks.start_soon(listener.serve, serve)
        port = listener.extra(SocketAttribute.local_port)
        async with open_master(Line(host="127.0.0.1", tcp_port=port, framing=framing, timeout_s=timeout_s)) as master:
            yield master
        tasks.cancel_scope.cancel()


@pytest.mark.parametrize("framing", ["tcp", "rtu"])
@pytest.mark.parametrize(
    ("table", "values", "reply"),
    [
        (Table.COIL, [1], "05 0007 0100"),
        (Table.COIL, [1, 0], "0f 0007 0000"),
        (Table.HOLDING, [1, 2], "10 0007 0000"),
    ],
)
async def test_an_unusual_confirmation_is_not_a_refusal(framing: str, table: Table, values: list[int], reply: str):
    async with device(reply, framing) as master:
        await master.write(1, table, 7, values)
        assert not master.is_lost


@pytest.mark.parametrize(
    ("table", "reply", "values"),
    [
        (Table.HOLDING, "03 04 1234 0005 0000", [0x1234, 5]),
        (Table.INPUT, "04 05 1234 0005 00", [0x1234, 5]),
        (Table.COIL, "01 02 02", [0, 1]),  # the number of bits in place of the number of bytes
        (Table.HOLDING, tcp_frame("03 04 1234 0005", transaction=b"\0\0"), [0x1234, 5]),
        (Table.HOLDING, tcp_frame("03 02 0001", transaction=b"\0\7") + tcp_frame("03 04 1234 0005"), [0x1234, 5]),
    ],
)
async def test_an_unusual_reply_is_read(table: Table, reply: str | bytes, values: list[int]):
    async with device(reply) as master:
        assert await master.read(1, table, 7, 2) == values


async def test_a_padded_exception_keeps_its_cause():
    async with device("83 02 00") as master:
        with pytest.raises(Refused, match="has no such address"):
            await master.read(1, Table.HOLDING, 7, 1)


@pytest.mark.parametrize(("framing", "objects"), [("tcp", 2), ("tcp", 1), ("tcp", 3), ("rtu", 2)])
async def test_a_device_identifies_itself_even_if_it_miscounts(framing: str, objects: int):
    async with device(f"2b 0e 01 01 00 00 {objects:02} 00 02 4162 01 01 43", framing) as master:
        assert list((await _about(master, 1)).values()) == ["Ab", "C"]


@pytest.mark.parametrize("reply", ["03 00", "03 02 12", "03", "83"])
async def test_a_reply_without_values_is_neither_a_reading_nor_a_refusal(reply: str):
    async with device(reply, timeout_s=0.05) as master:
        with pytest.raises(NoAnswer):
            await master.read(1, Table.HOLDING, 7, 1)


async def test_a_confirmation_that_is_cut_short_does_not_count():
    async with device("06 0007", timeout_s=0.05) as master:
        with pytest.raises(NoAnswer):
            await master.write(1, Table.HOLDING, 7, [1])


async def test_the_data_of_a_spoilt_reply_is_not_taken_for_another_units_reply():
    other = bytes.fromhex("02 03 02 0666")
    inner = other + FramerRTU.compute_CRC(other).to_bytes(2)
    async with device(bytes.fromhex("01 03 08") + inner + b"\0\0\0", "rtu", timeout_s=0.05) as master:
        with pytest.raises(NoAnswer):
            await master.read(1, Table.HOLDING, 7, 1)


class Relays:
    """A served unit whose registers hold their addresses, and whose coils can only be written."""

    def __init__(self) -> None:
        self.writes: list[list[int]] = []

    def read(self, table: Table, address: int, count: int) -> Sequence[int]:
        if table.has_bits:
            raise Failed("no_value", "the coil has no value")
        return range(address, address + count)

    async def write(self, table: Table, address: int, values: Sequence[int]) -> None:
        self.writes.append(list(values))


@pytest.mark.parametrize(
    ("sent", "reply", "writes"),
    [
        ("03 0007 0001 0000", "03 02 0007", []),
        ("06 0007 0005 0000", "06 0007 0005", [[5]]),
        ("05 0007 ff00", "05 0007 ff00", [[1]]),
        ("0f 0007 0002 01 02", "0f 0007 0002", [[0, 1]]),
        ("03 0007 007e", "83 03", []),
        ("10 0007 0002 02 0005", "90 03", []),
        ("2b 0e 01 00", "2b 0e 01 83 00 00 00", []),
    ],
)
async def test_a_served_unit_answers(sent: str, reply: str, writes: list[list[int]]):
    port, unit = free_port(), Relays()
    async with listening("127.0.0.1", port) as units, await anyio.connect_tcp("127.0.0.1", port) as master:
        with units.serving(1, unit):
            await master.send(tcp_frame(sent))
            assert (await master.receive(), unit.writes) == (tcp_frame(reply), writes)


async def test_abandoned_connections_do_not_lock_out_a_master():
    port = free_port()
    async with listening("127.0.0.1", port) as units, AsyncExitStack() as stack:
        stack.enter_context(units.serving(1, Relays()))
        for _ in range(110):
            master = await stack.enter_async_context(await anyio.connect_tcp("127.0.0.1", port))
            await master.send(tcp_frame("03 0007 0001"))
            assert await master.receive() == tcp_frame("03 02 0007")

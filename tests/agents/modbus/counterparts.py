"""Modbus devices to test with: the server of pymodbus, whose registers tests change and which can misbehave."""

from __future__ import annotations

import asyncio
import threading
from collections.abc import Callable
from dataclasses import dataclass, field
from typing import Any

from pymodbus import ExcCodes, ModbusControlBlock
from pymodbus.exceptions import NoSuchIdException
from pymodbus.server import ModbusSerialServer, ModbusTcpServer
from pymodbus.simulator import DataType, SimData, SimDevice

from kvagents.modbus.serve import shut_down
from kvnode.testing.processes import free_port

SIZE = 1024
"""Registers and bits of each table."""
TABLES = {1: "coil", 2: "discrete", 3: "holding", 4: "input", 5: "coil", 6: "holding", 15: "coil", 16: "holding"}


@dataclass
class Unit:
    """One unit. Addresses in `refused` get an exception, those in `mute` no answer, those in `slow` a late one."""

    number: int = 1
    holding: dict[int, int] = field(default_factory=dict)
    input: dict[int, int] = field(default_factory=dict)
    coil: dict[int, int] = field(default_factory=dict)
    discrete: dict[int, int] = field(default_factory=dict)
    refused: set[int] = field(default_factory=set)
    mute: set[int] = field(default_factory=set)
    slow: dict[int, float] = field(default_factory=dict)
    functions_refused: set[int] = field(default_factory=set)
    functions_ignored: set[int] = field(default_factory=set)
    delay_s: float = 0.0
    is_hung: bool = False
    """If set, its gateway answers for it with an exception."""
    requests: list[tuple[int, int, int]] = field(default_factory=list)
    """Function, address and count of each."""

    def __post_init__(self) -> None:
        self._turn = asyncio.Lock()  # pymodbus works on several at once, a device answers in order

    async def act(
        self, function: int, start: int, address: int, count: int, registers: list[int], values: Any
    ) -> ExcCodes | None:
        """What the server calls for each request, and twice for one that writes."""
        async with self._turn:
            return await self._act(function, start, address, count, registers, values)

    async def _act(
        self, function: int, start: int, address: int, count: int, registers: list[int], values: Any
    ) -> ExcCodes | None:
        table = getattr(self, TABLES.get(function, "holding"))
        is_bits = function in (1, 2, 5, 15)
        self.requests.append((function, address, count))
        if self.is_hung:
            return ExcCodes.GATEWAY_NO_RESPONSE
        if function in self.functions_refused:
            return ExcCodes.ILLEGAL_FUNCTION
        touched = set(range(address, address + (1 if is_bits else count)))
        if touched & self.refused:
            return ExcCodes.ILLEGAL_ADDRESS
        if touched & self.mute or function in self.functions_ignored:
            raise NoSuchIdException  # which the server does not answer
        await asyncio.sleep(max([self.delay_s, *(self.slow.get(place, 0) for place in touched)]))
        if values is not None:
            self.store(table, {address + index: int(value) for index, value in enumerate(values)})
        if is_bits:
            for place in range(len(registers)):
                registers[place] = sum(table.get((start + place) * 16 + bit, 0) << bit for bit in range(16))
        else:
            for place in range(address, address + count):
                registers[place - start] = table.get(place, 0)
        return None

    def store(self, table: dict[int, int], values: dict[int, int]) -> None:
        table.update(values)

    def simulated(self) -> SimDevice:
        bits = [SimData(0, count=SIZE, values=False, datatype=DataType.BITS)]
        words = [SimData(0, count=SIZE, values=0, datatype=DataType.REGISTERS)]
        nameless = ModbusControlBlock()
        return SimDevice(self.number, simdata=(bits, bits, words, words), action=self.act, mcb=nameless)


class Server:
    """Units behind one port, on a thread of their own: stopped and started again at will."""

    def __init__(self, *units: Unit, make: Callable[[list[SimDevice]], Any] | None = None) -> None:
        self.units = units
        self.port = free_port()
        self._make = make or (
            lambda devices: ModbusTcpServer(devices, address=("127.0.0.1", self.port), ignore_missing_devices=True)
        )
        self._thread: threading.Thread | None = None

    @property
    def address(self) -> str:
        return f"127.0.0.1:{self.port}"

    def start(self) -> None:
        ready = threading.Event()
        self._thread = threading.Thread(target=lambda: asyncio.run(self._serve(ready)))
        self._thread.start()
        assert ready.wait(10), "the server does not start"

    async def _serve(self, ready: threading.Event) -> None:
        self._loop, self._stop = asyncio.get_running_loop(), asyncio.Event()
        server = self._make([unit.simulated() for unit in self.units])
        await server.serve_forever(background=True)
        ready.set()
        await self._stop.wait()
        await shut_down(server)

    def stop(self) -> None:
        if self._thread is not None:
            self._loop.call_soon_threadsafe(self._stop.set)
            self._thread.join()
            self._thread = None

    def __enter__(self) -> Server:
        self.start()
        return self

    def __exit__(self, *_: object) -> None:
        self.stop()


def on_line(port: str, *units: Unit) -> Server:
    """The same on a serial line."""
    return Server(*units, make=lambda devices: ModbusSerialServer(devices, port=port, baudrate=115200))

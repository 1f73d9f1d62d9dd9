"""A ``pymodbus`` server through which other masters read and write units. Each request is passed to its unit."""

from __future__ import annotations

from collections.abc import AsyncGenerator, Iterator, Sequence
from contextlib import asynccontextmanager, contextmanager
from typing import TYPE_CHECKING, Any, Final, Protocol

import anyio
from pymodbus import DataType, ExcCodes, ModbusControlBlock, SimData, SimDevice

from kvagents.framework import Failed
from kvagents.modbus.framers import TcpRequestFramer
from kvagents.modbus.registers import TABLE_OF_FUNCTION, Table
from kvnode.data.system.listeners import stop_accepting

if TYPE_CHECKING:
    from pymodbus.server import ModbusBaseServer

_READ_BACK: Final = (5, 6, 15)
"""The writes after which the library reads the values for its answer. The unit may not be able to show them."""
_UNLIMITED: Final = 0


class NoSuchAddress(Exception):
    """The unit has no register at the requested address."""


class Unit(Protocol):
    """A served unit. Its methods raise :class:`NoSuchAddress`, or :class:`Failed` for other failures."""

    def read(self, table: Table, address: int, count: int) -> Sequence[int]:
        """Read registers or bits."""
        ...

    async def write(self, table: Table, address: int, values: Sequence[int]) -> None:
        """Write registers or bits."""
        ...


class Port:
    """The units served on one port. Replaces the library's register store."""

    def __init__(self) -> None:
        self._units: Final[dict[int, Unit]] = {}
        self._written: Final[dict[tuple[int, int, int], Sequence[int]]] = {}
        self._diagnostics: Final = ModbusControlBlock()

    @contextmanager
    def serving(self, number: int, unit: Unit) -> Iterator[None]:
        """Serve this unit for the duration of the block. Raises :class:`Failed` if its number is taken."""
        if number in self._units:
            raise Failed("config", f"two units are served as number {number}")
        self._units[number] = unit
        try:
            yield
        finally:
            del self._units[number]

    # -- called by pymodbus ------------------------------------------------------------------------------------

    async def async_getValues(self, device_id: int, func_code: int, address: int, count: int = 1) -> Any:
        """Return the values for a master's read, or a Modbus exception."""
        echo = self._written.pop((device_id, func_code, address), None)
        if echo is not None:
            return echo
        unit, table = self._units.get(device_id), TABLE_OF_FUNCTION.get(func_code, Table.HOLDING)
        if unit is None:
            return ExcCodes.GATEWAY_NO_RESPONSE
        try:
            words = unit.read(table, address, count)
        except NoSuchAddress:
            return ExcCodes.ILLEGAL_ADDRESS
        except Failed:
            return ExcCodes.DEVICE_FAILURE
        return [bool(word) for word in words] if table.has_bits else list(words)

    async def async_setValues(
        self, device_id: int, func_code: int, address: int, values: Sequence[int]
    ) -> ExcCodes | None:
        """Handle a master's write."""
        unit = self._units.get(device_id)
        if unit is None:
            return ExcCodes.GATEWAY_NO_RESPONSE
        try:
            await unit.write(TABLE_OF_FUNCTION.get(func_code, Table.HOLDING), address, [int(value) for value in values])
        except NoSuchAddress:
            return ExcCodes.ILLEGAL_ADDRESS
        except Failed:
            return ExcCodes.ILLEGAL_VALUE
        if func_code in _READ_BACK:
            self._written[device_id, func_code, address] = values
        return None

    def getMCB(self, device_id: int) -> ModbusControlBlock:
        """Return the counters and the empty identification that all units share."""
        return self._diagnostics

    def device_ids(self) -> list[int]:
        """Return the ids of the served units."""
        return list(self._units)


@asynccontextmanager
async def listening(host: str, port: int) -> AsyncGenerator[Port]:
    """Serve units on this port. Raises :class:`Failed` if it is unavailable."""
    from pymodbus.server import ModbusTcpServer  # it imports a web server, which a master has no use for

    unused = SimDevice(0, simdata=[SimData(0, values=[0], datatype=DataType.REGISTERS)])
    server, units = ModbusTcpServer(unused, address=(host, port)), Port()
    server.context = units  # type: ignore[assignment]  # Port has every method that requests use
    server.framer = TcpRequestFramer
    # With a limit, the connections that masters leave behind when they lose power would lock out all new ones.
    server.comm_params.max_connections = _UNLIMITED
    try:
        try:
            await server.serve_forever(background=True)
        except RuntimeError:
            raise Failed("listen", f"cannot listen on {host}:{port}") from None
        yield units
    finally:
        await shut_down(server)


async def shut_down(server: ModbusBaseServer) -> None:
    """Stop a server and close all its connections, including those that are just being accepted."""
    with anyio.CancelScope(shield=True):
        if server.transport is not None:
            await stop_accepting(server.transport)
        await server.shutdown()

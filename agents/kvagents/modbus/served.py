"""Serves part of the tree as a Modbus unit."""

from __future__ import annotations

from collections.abc import Sequence
from typing import Final

import anyio

from kvagents.framework import Failed, Inputs, Link
from kvagents.modbus.registers import Table
from kvagents.modbus.serve import NoSuchAddress, Port
from kvagents.modbus.served_config import Served, ServedPoint
from kvnode.data.errors import Severity


class TreeUnit:
    """A unit that presents tree values as registers.

    Reading a missing or no longer trustworthy value fails, because a master that uses it for control must notice.
    Unmapped registers between points read as 0, because masters read in blocks.
    """

    def __init__(self, served: Served, inputs: Inputs, link: Link) -> None:
        self._served: Final = served
        self._inputs: Final = inputs
        self._link: Final = link

    def read(self, table: Table, address: int, count: int) -> Sequence[int]:
        """Read registers or bits."""
        found = self._touched(table, address, count)
        known, words = self._inputs.now(), [0] * count
        for point in found:
            assert point.value is not None
            register, value = point.register, known[str(point.path)]
            try:
                if not value.is_fresh:
                    raise Failed("stale", f"{point.value.src} is {value.freshness}, and a master asks for it")
                encoded = register.encode(point.value.converter.to_device(value.value))
            except Failed as error:
                self._link.failed(point.path, error.code, error.message, Severity.WARNING)
                raise
            self._link.works(point.path)
            for index, word in enumerate(register.placed(encoded), register.address - address):
                if 0 <= index < count:
                    words[index] |= word
        return words

    async def write(self, table: Table, address: int, values: Sequence[int]) -> None:
        """Write all points in this range. Each must be covered completely."""
        found = self._touched(table, address, len(values))
        commands = {}
        for point in found:
            register = point.register
            if point.command is None or register.address < address or register.end > address + len(values):
                raise NoSuchAddress
            words = values[register.address - address : register.end - address]
            commands[point.command.dest] = point.command.converter.to_tree(register.decode(words))
        if await self._link.write(commands) is None:
            raise Failed("unavailable", "no node is reachable")

    def _touched(self, table: Table, address: int, count: int) -> list[ServedPoint]:
        found = [
            point
            for point in self._served.points
            if point.register.table is table
            and point.register.address < address + count
            and address < point.register.end
        ]
        if not found:
            raise NoSuchAddress
        return found


async def serve_unit(served: Served, link: Link) -> None:
    """Serve a unit until cancelled."""
    port: Port = link.shared
    link.begin(point.path for point in served.points)
    paths = {str(point.path): point.value.src for point in served.points if point.value is not None}
    async with link.inputs(paths) as inputs:
        with port.serving(served.number, TreeUnit(served, inputs, link)):
            link.up()
            await anyio.sleep_forever()

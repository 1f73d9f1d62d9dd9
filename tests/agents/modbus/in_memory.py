"""A device in memory in place of the master, with the habits of real ones, for tests in virtual time."""

from __future__ import annotations

from collections import defaultdict
from collections.abc import AsyncIterator, Callable, Sequence
from contextlib import asynccontextmanager
from typing import Any

import anyio
import pytest

from kvagents.modbus import agent
from kvagents.modbus.bus import NoAnswer, Refused
from kvagents.modbus.registers import Register, Table
from tests.agents.energy.world import open_world


class Device:
    """`habit` sees the addresses of each read, and may return an exception code."""

    may_be_waking = False
    is_lost = False

    def __init__(self) -> None:
        self.words: defaultdict[int, int] = defaultdict(int)
        self.writes: list[tuple[int, int, list[int]]] = []
        self.habit: Callable[[range], int | None] = lambda _: None
        self.reads = self.connections = self.restarts = 0
        self.is_off = False

    def put(self, address: int, value: Any, type: str = "u16") -> None:
        self.words.update(enumerate(Register(1, Table.HOLDING, address, type).encode(value), address))

    def chain(self, *models: tuple[int, int], base: int = 40000) -> dict[int, int]:
        """Lay out SunSpec models by number and length, and return their addresses."""
        self.words.clear()
        self.put(base, 0x53756E53, "u32")
        places, place = {}, base + 2
        for number, length in (*models, (0xFFFF, 0)):
            self.words |= {place: number, place + 1: length}
            places[number], place = place, place + 2 + length
        return places

    async def read(self, unit: int, table: Table, address: int, count: int) -> list[int]:
        await anyio.sleep(1 if self.is_off else 0.01)
        self.reads += 1
        if self.is_off:
            raise NoAnswer(f"unit {unit}")
        if exception := self.habit(range(address, address + count)):
            raise Refused(f"holding {address}", exception)
        return [self.words[place] for place in range(address, address + count)]

    async def write(self, unit: int, table: Table, address: int, values: Sequence[int], function: int = 6) -> None:
        self.writes.append((function, address, list(values)))
        self.words.update(enumerate(values, address))

    async def write_multiple(self, unit: int, table: Table, address: int, values: Sequence[int]) -> None:
        await self.write(unit, table, address, values, 16)

    def returns(self, unit: int) -> int:
        return self.restarts

    async def open(self) -> None:
        await anyio.lowlevel.checkpoint()

    renew = open


@pytest.fixture
def device(monkeypatch: pytest.MonkeyPatch) -> Device:
    made = Device()

    @asynccontextmanager
    async def open_master(line: Any, tls: Any) -> AsyncIterator[Device]:
        made.connections += 1
        yield made

    monkeypatch.setattr("kvagents.modbus.bus.open_master", open_master)
    return made


@asynccontextmanager
async def running(more: dict[str, Any] | None = None, **entries: dict[str, Any]) -> AsyncIterator[Any]:
    """Run the agent with these entries, all at one host, and yield the world."""
    own = {f"agent.modbus.home.{name}": {"host": "127.0.0.1", **entry} for name, entry in entries.items()}
    async with open_world(own | (more or {})) as world:
        world.start(agent.Modbus())
        await anyio.sleep(8)
        yield world

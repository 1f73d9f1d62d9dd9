"""Devices that answer only some requests for their addresses. The agent and its master run in virtual time."""

from contextlib import asynccontextmanager
from types import SimpleNamespace

import anyio
import pytest

from kvagents.modbus.bus import Master, NoAnswer, Refused
from kvagents.modbus.config import Line
from tests.agents.energy.conftest import anyio_backend
from tests.agents.modbus.in_memory import running
from tests.agents.modbus.test_slow_units import command, outcome

__all__ = ["anyio_backend"]
pytestmark = [pytest.mark.anyio, pytest.mark.slow]


class Board(Master):
    """Answers in place of the line. A read that it does not take gets `exception`, or else no answer."""

    def __init__(self, framing):
        super().__init__(Line("127.0.0.1", 502, framing=framing), None)
        self.channels = [0] * 16
        self.takes = lambda addresses: addresses == range(8)
        self.exception = None
        self.is_off = False
        self.frames_to_lose = 0

    async def open(self):
        pass

    renew = open

    async def _ask(self, request):
        await anyio.sleep(0.01)
        addresses = range(request.address, request.address + request.count)
        if self.is_off or self.frames_to_lose:
            self.frames_to_lose = 0
        elif request.function_code > 4:
            (self.channels[request.address],) = request.bits
            return None
        elif self.takes(addresses):
            values = [self.channels[address] for address in addresses]
            return SimpleNamespace(bits=values, registers=values)
        elif self.exception:
            raise Refused("the board", self.exception)
        await anyio.sleep(1)
        raise NoAnswer("the board")


@pytest.fixture(params=["tcp", "rtu"])
async def board(request, monkeypatch):
    board = Board(request.param)

    @asynccontextmanager
    async def open_master(line, tls):
        yield board

    monkeypatch.setattr("kvagents.modbus.bus.open_master", open_master)
    return board


def relays(addresses, table="coil"):
    entry = {"register_type": table, "interval": 5}
    return {f"r{n}": {**entry, "register": n, "dest": f"r{n}", "src": f"set.r{n}"} for n in addresses}


async def comes_back(board, world):
    board.is_off = True
    await anyio.sleep(60)
    assert world.kv.errors()
    board.channels[1] = 1
    board.is_off = False
    await anyio.sleep(70)
    assert (world.kv.at("r1"), world.kv.errors()) == (1, [])


@pytest.mark.parametrize(
    ("size", "used", "exception"), [(8, range(8), None), (8, (1, 2), None), (8, (1, 2), 3), (16, range(16), None)]
)
async def test_a_board_that_answers_only_for_all_coils_is_read_set_and_found_again(board, size, used, exception):
    board.takes = lambda addresses: addresses == range(size)
    board.exception = exception
    async with running(**relays(used)) as world:
        await anyio.sleep(40)
        assert (world.kv.at("r1"), world.kv.errors()) == (False, [])
        await comes_back(board, world)
        await command(world, 0.5, r2=True)
        assert (board.channels[2], world.kv.at("r2"), outcome(world, "r2")) == (True, True, "done")


async def test_a_lost_frame_does_not_lose_the_board(board):
    async with running(**relays(range(8))) as world:
        await anyio.sleep(60)
        world.kv.writes.clear()
        board.frames_to_lose = 1
        board.channels[5] = 1
        await anyio.sleep(15)
        assert world.kv.at("r5") is True
        assert [path for path, _ in world.kv.writes if path[:2] == ("@", "errors")] == []


@pytest.mark.parametrize("exception", [None, 2])
async def test_a_board_that_has_less_than_a_byte_is_found_again(board, exception):
    board.takes = lambda addresses: addresses.stop <= 4
    board.exception = exception
    async with running(**relays(range(4))) as world:
        await comes_back(board, world)


async def test_a_device_that_answers_only_for_a_block_of_registers_is_found_again(board):
    async with running(**relays(range(8), "holding")) as world:
        await comes_back(board, world)

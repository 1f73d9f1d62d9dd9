"""Every way to write, at a unit that shows writes late. The agent and its master run in virtual time."""

from collections import defaultdict, deque
from contextlib import asynccontextmanager
from types import SimpleNamespace

import anyio
import pytest

from kvagents.framework.driving.pending_writes import OBEY_S
from kvagents.modbus.bus import Master, Refused
from kvagents.modbus.commands.lines import points_of
from kvagents.modbus.config import Line
from kvagents.modbus.writes import write_point
from kvnode.model.outcomes import Last
from tests.agents.energy.conftest import anyio_backend
from tests.agents.modbus.in_memory import running

__all__ = ["anyio_backend"]
pytestmark = [pytest.mark.anyio, pytest.mark.slow]


class Gateway(Master):
    """Answers in place of the network, without mask writes. The unit stores what `takes` makes of a word."""

    def __init__(self):
        super().__init__(Line("127.0.0.1", 502), None)
        self.words = defaultdict(int)
        self.delay_s = 1.5
        self.takes = int
        self.writes = []
        self.reads = 0
        self._queue = deque()

    async def open(self):
        pass

    async def _ask(self, request):
        await anyio.sleep(0.01)
        while self._queue and self._queue[0][0] <= anyio.current_time():
            self.words.update(self._queue.popleft()[1])
        if request.function_code == 22:
            raise Refused("mask write", 1)
        if request.function_code <= 4:
            self.reads += 1
            words = [self.words[request.address + offset] for offset in range(request.count)]
            return SimpleNamespace(bits=words, registers=words)
        words = request.bits if request.function_code in (5, 15) else request.registers
        self.writes += words
        self._queue.append((anyio.current_time() + self.delay_s, enumerate(map(self.takes, words), request.address)))
        return None


@pytest.fixture
async def unit(monkeypatch):
    gateway = Gateway()

    @asynccontextmanager
    async def open_master(line, tls):
        yield gateway

    monkeypatch.setattr("kvagents.modbus.bus.open_master", open_master)
    return gateway


def point(name, **more):
    return {"register": 7, "dest": name, "src": f"set.{name}", "interval": 600, **more}


def record(world, name):
    return world.kv.at(f"@.commands.modbus.home.set.{name}")


def outcome(world, name):
    last = Last.from_record(record(world, name))
    return last and last.result.outcome.value


async def command(world, wait_s, **values):
    for name, value in values.items():
        world.kv.put(f"set.{name}", value)
    await anyio.sleep(wait_s)


async def test_all_ways_to_write_are_done_at_once(unit):
    ways = {
        "setpoint": ({"register": 1, "scale": 0.1, "kind": "setpoint"}, 22),
        "coil": ({"register": 2, "register_type": "coil"}, True),
        "real": ({"register": 3, "type": "f32"}, 1.5),
        "flash": ({"register": 5, "flash": True}, 9),
        "several": ({"register": 6, "writes": [{"register": 6, "expr": "value"}, {"register": 9, "expr": "1"}]}, 8),
        "byte": ({"bit": "8-15"}, 0x12),
        "picked": ({"expr": "value // 16 % 16", "inverse": "value * 16"}, 3),
        **{f"bit{bit}": ({"bit": bit}, True) for bit in range(4)},
    }
    values = {name: value for name, (_, value) in ways.items()}
    async with running(**{name: point(name, **entry) for name, (entry, _) in ways.items()}) as world:
        await command(world, 5, **values)
        assert {name: outcome(world, name) for name in ways} == dict.fromkeys(ways, "done")
        assert {name: world.kv.at(name) for name in ways} == values
        assert (unit.words[7], world.kv.errors()) == (0x123F, [])


@pytest.mark.parametrize("more", [{}, {"flash": True}, {"bit": "0-7"}], ids=str)
async def test_commands_that_overtake_each_other_end_at_the_last(unit, more):
    async with running(a=point("a", interval=0.2, **more)) as world:
        for value in (5, 9, 0):
            await command(world, 0.4, a=value)
            assert unit.writes[-1] == value
        await anyio.sleep(6)
        assert (world.kv.at("a"), outcome(world, "a"), world.kv.errors()) == (0, "done", [])
        assert record(world, "a").get("by") != "device"
        unit.words[7] = 5
        await anyio.sleep(1)
        assert record(world, "a")["by"] == "device"


async def test_a_quick_unit_is_judged_by_its_first_read_back(unit):
    unit.delay_s = 0
    unit.takes = lambda word: min(word, 50)
    async with running(a=point("a")) as world:
        for value, expected in ((20, "done"), (60, "adjusted")):
            unit.reads = 0
            await command(world, 0.5, a=value)
            assert (outcome(world, "a"), unit.reads) == (expected, 2), "one read-back and one poll"


async def test_a_bit_that_falls_back_fails_and_is_not_set_again_with_its_neighbour(unit):
    unit.delay_s = 0
    unit.takes = lambda word: word & ~1
    async with running(a=point("a", bit=0), b=point("b", bit=1)) as world:
        await command(world, 0.5, a=True)
        await command(world, OBEY_S + 1, b=True)
        assert (outcome(world, "a"), outcome(world, "b"), unit.writes) == ("failed", "done", [1, 2])


async def test_a_coil_is_not_written_again_if_its_binding_restarts_during_the_wait(unit):
    unit.takes = lambda word: 0
    async with running(a=point("a", register_type="coil")) as world:
        await command(world, 0.5, a=True)
        world.kv.put("agent.modbus.home.a", point("a", host="127.0.0.1", register_type="coil", interval=5))
        await anyio.sleep(15)
        assert unit.writes == [True]


async def test_an_action_does_not_hold_up_its_neighbour(unit):
    unit.delay_s = 0
    unit.takes = lambda word: 0
    async with running(up=point("up", bit=0, action=True), stop=point("stop", bit=1, action=True)) as world:
        await command(world, 0.5, up=True)
        await command(world, 0.5, stop=True)
        assert unit.writes == [1, 2]


async def test_a_value_is_repeated_during_the_wait(unit):
    unit.takes = lambda word: 0
    async with running(a=point("a", repeat=1)) as world:
        await command(world, 0.1, a=5)
        for _ in range(6):
            unit.writes.clear()
            await anyio.sleep(1.6)
            assert unit.writes


async def test_a_group_builds_on_its_own_writes_and_does_not_take_them_for_another_master(unit):
    unit.delay_s = 3
    group = {"read": {"word": {"register": 7}}, "commands": {"add": "add"}, "contested": "contested"}
    group |= {"write": [{"register": 7, "expr": "word + (add or 0)"}], "device_timeout": None, "after_timeout": "idle"}
    device = {"title": "t", "manual": "m", "revision": "1", "groups": {"g": group}}
    async with running(own={"device": device, "dest": "home", "src": "set", "interval": 1}) as world:
        await command(world, 5, add=1)
        for value in (2, 4, 8):
            await command(world, 1.2, add=value)
        await anyio.sleep(5)
        assert (unit.words[7], world.kv.at("home.contested")) == (15, False)


async def test_a_write_from_the_command_line_waits_too(unit):
    (written,) = points_of("127.0.0.1", ("7",), {}).values()
    assert await write_point(unit, written, 22) == 22


@pytest.mark.parametrize("flash", [True, False])
async def test_rewrites_get_one_warning_until_flash_is_given(unit, flash):
    unit.delay_s = 0
    async with running(a=point("a", repeat=0.5), b=point("b", register=8)) as world:
        await command(world, 0, a=5)
        for value in range(30):
            await command(world, 0.5, b=value)
        (warning,) = world.kv.errors()
        assert "flash: true" in warning
        assert world.kv.at("@.errors.modbus.home.a.flash")["count"] == 1
        world.kv.put("agent.modbus.home.a", point("a", host="127.0.0.1", repeat=0.5, flash=flash))
        await anyio.sleep(15)
        assert not world.kv.errors()

"""Groups and flash registers: the agent in virtual time, on a device in memory."""

from collections import defaultdict
from contextlib import asynccontextmanager

import anyio
import pytest

from kvagents.framework.driving.turns import Turn
from kvagents.framework.planning.config import Config
from kvagents.modbus import agent
from kvagents.modbus.bus import NoAnswer
from kvagents.modbus.descriptions import DescriptionError, describe
from kvnode.client import ABSENT
from kvnode.core.path import Path
from tests.agents.energy.conftest import anyio_backend
from tests.agents.energy.world import open_world

__all__ = ["anyio_backend"]
pytestmark = pytest.mark.anyio

HYBRID = {"device": "sunspec-hybrid", "dest": "home", "src": "home", "turn": "turn"}
RELEASE = [(40358, [60]), (40355, [10_000, 10_000]), (40348, [0])]


class Device:
    def __init__(self):
        self.words = defaultdict(
            int, {40069: 203, 40087: 0x10000 - 125, 40091: 1, 40343: 124, 40345: 5000, 40368: 0xFFFE}
        )
        self.words |= {40253: 160, 40257: 0xFFFF, 40261: 4, 40274: 31_000, 40294: 0xFFFF, 40314: 14_000}
        self.writes = []

    async def read(self, unit, table, address, count):
        assert unit == (200 if 40069 <= address <= 40091 else 1)
        return [self.words[place] for place in range(address, address + count)]

    async def write(self, unit, table, address, values):
        self.writes.append((address, values))
        self.words.update(enumerate(values, address))


@pytest.fixture
def device(monkeypatch):
    made = Device()

    @asynccontextmanager
    async def open_master(line, tls):
        yield made

    monkeypatch.setattr("kvagents.modbus.bus.open_master", open_master)
    return made


@asynccontextmanager
async def running(entry):
    async with open_world({"agent.modbus.home": {"host": "127.0.0.1", **entry}}) as world:
        started = world.start(agent.Modbus())
        await anyio.sleep(8)
        yield world.kv, started


async def command(kv, **values):
    for name, value in values.items():
        kv.put(f"home.battery.set.{name}", value, author=Turn.from_value(kv.at("turn")).answered("ems", "w"))
    await anyio.sleep(3)


async def test_values_are_computed_from_several_registers(device):
    async with running(HYBRID) as (kv, _):
        assert [kv.at(f"home.{name}.power") for name in ("grid", "pv", "battery")] == [-1250, 3100, -1400]
        assert kv.at("@.sources.home.grid.power")["stale_after"] == 15
        assert not kv.errors()


async def test_commands_are_written_as_a_set_and_released_once(device):
    async with running(HYBRID) as (kv, _):
        await command(kv, charge=5000, discharge=0, power=-3000)
        assert device.writes == [*RELEASE, (40358, [60]), (40355, [0x10000 - 6000, 6000]), (40348, [3])]
        await command(kv, power=ABSENT)
        assert device.writes[-2] == (40355, [0, 10_000])
        await anyio.sleep(30)
        assert device.writes[-3:] == RELEASE
        device.writes.clear()
        await anyio.sleep(60)
        assert not device.writes


async def test_another_master_is_noticed_and_an_ending_agent_releases(device):
    async with running(HYBRID) as (kv, started):
        for is_overwritten in (False, False, True):
            if is_overwritten:
                device.words[40355] = 77
            await command(kv, discharge=0)
            assert kv.at("home.battery.set.contested") is is_overwritten
        await started.stop()
        assert device.writes[-3:] == RELEASE


async def test_nothing_is_written_to_another_layout(device):
    device.words[40343] = 7
    async with running(HYBRID) as (kv, _):
        await command(kv, discharge=0)
        assert not device.writes
        assert "the device does not match its description: model = 7, expected model == 124" in kv.errors()


async def test_flash_is_written_on_change_and_twenty_times_a_day(device):
    async with running({"register": 5, "src": "set", "flash": True, "fail_safe": 99}) as (kv, started):
        for step in range(50):
            kv.put("set", step // 2)
            await anyio.sleep(1)
        assert "written 20 times" in kv.errors()[0]
        await started.stop()
        assert [word for _, (word,) in device.writes] == [*range(1, 21), 99]


def test_commands_must_state_the_time_out_of_the_device():
    group = {"commands": {"a": "a"}, "write": [{"register": 1, "expr": "a"}]}
    with pytest.raises(DescriptionError, match="device_timeout"):
        describe({"title": "t", "manual": "m", "revision": "1", "groups": {"g": group}}, "own")


def test_an_agent_may_do_nothing_but_serve():
    root = Path.parse("agent.modbus.home")
    assert agent.Modbus().plan(Config(root, {root / "unit": {"serve": 1, "register": 0, "src": "a"}})).bindings


async def test_the_other_bits_of_a_register_do_not_count_as_another_master(device):
    async def set_bits(unit, address, keep, set, needs_multiple):
        device.words[address] = device.words[address] & keep | set

    device.set_bits, device.words[7] = set_bits, 0x34
    write = [{"register": 7, "bit": "8-15", "expr": "power or 0"}]
    group = {"read": {"word": {"register": 7}}, "commands": {"power": "battery.set.power"}, "write": write}
    group |= {"contested": "contested", "device_timeout": None, "after_timeout": "idle"}
    own = {"title": "t", "manual": "m", "revision": "1", "groups": {"g": group}}
    async with running({**HYBRID, "device": own}) as (kv, _):
        for power in (1, 2, 3):
            await command(kv, power=power)
        assert (device.words[7], kv.at("home.contested")) == (0x0334, False)
        device.words[7] = 0x0934
        await command(kv, power=4)
        assert kv.at("home.contested") is True


async def test_a_state_without_dest_follows_the_device(device):
    async def no_answer(*_):
        raise NoAnswer("unit 1")

    async with running({"register": 5, "src": "set", "state": "is"}) as (kv, _):
        kv.put("set", 7)
        await anyio.sleep(1)
        assert kv.at("is") == 7
        device.words[5] = 0
        await anyio.sleep(5)
        assert kv.at("is") == 0
        device.read = no_answer
        await anyio.sleep(16)
        assert kv.errors() == ["unit 1: no answer"]
        del device.read
        await anyio.sleep(5)
        assert not kv.errors()

"""The contract with the energy manager: it reads and drives every bundled wallbox, meter and battery as it is."""

import anyio
import pytest

from kvagents.energy.ems.agent import Ems
from kvagents.modbus.descriptions import known, named
from kvagents.modbus.registers import Register, Table
from tests.agents.energy.conftest import anyio_backend
from tests.agents.modbus.in_memory import device, running

__all__ = ["anyio_backend", "device"]
pytestmark = pytest.mark.anyio

EMS = {"agent.ems.home": {"dest": "energy"}, "agent.ems.home.grid": {"type": "grid", "at": "grid"}}


def float_at(words, address):
    return Register(1, Table.HOLDING, address, "f32").decode([words[address], words[address + 1]])


WALLBOXES = {
    "abb-terra-ac": ({0x400D: 0x400}, lambda words: words[0x4101] / 1000),
    "alfen-eve": ({1201: 0x4332, 1215: 3}, lambda words: float_at(words, 1210)),
    "amperfied-connect": ({5: 7}, lambda words: words[261] / 10),
    "heidelberg-energy-control": ({5: 7}, lambda words: words[261] / 10),
    "keba-p30": ({1001: 3, 1005: 7}, lambda words: words[5014] and words[5004] / 1000),
    "mennekes-amtron-compact": ({0x100: 5}, lambda words: words[0xD05] and float_at(words, 0x302)),
    "vestel-evc04": ({1001: 1, 1004: 3}, lambda words: words[5004]),
    "webasto-next": ({1000: 3}, lambda words: words[5004]),
}
"""The registers of each box while a car is plugged in, and the current that it then offers."""
METERS = {
    "abb-b23": (0x5B14, -120_000, "s32"),
    "carlo-gavazzi-em340": (0x28, 0xD120FFFF, "u32"),
    "eastron-sdm120": (12, -1200, "f32"),
    "eastron-sdm630": (52, -1200, "f32"),
    "eastron-sdm72": (52, -1200, "f32"),
    "finder-7m38": (2536, -1200, "f32"),
    "inepro-pro380": (0x5012, -1.2, "f32"),
    "janitza-b23": (0x4A52, -1200, "f32"),
    "orno-we-517": (0x1C, -1.2, "f32"),
    "schneider-iem3000": (0xBF3, -1.2, "f32"),
    "sunspec-meter": (40002 + 18, -1200, "s16"),
}
"""What each meter holds while 1200 W are exported."""
BATTERIES = {
    "seplos-v3": {0x1000: 5000, 0x1001: 0x10000 - 2000, 0x1005: 620, 0x100F: 100, 0x1010: 100},
    "sunspec-battery": {40006: 5000, 40007: 5000, 40013: 62, 40049: 1000},
}
"""The same for 62 % and a discharge of 1000 W."""


def of_kind(kind):
    return [name for name in known() if named(name).kind == kind]


@pytest.mark.slow
@pytest.mark.parametrize("name", of_kind("wallbox"))
async def test_a_wallbox_charges_pauses_and_resumes(device, name):
    plugged, offered = WALLBOXES[name]
    device.words |= plugged
    car = {"agent.ems.home.car": {"type": "car", "at": "car"}}
    grid = {"register": 9999, "dest": "grid.power", "heartbeat": 4}
    async with running(EMS | car, box={"device": name, "dest": "car", "src": True}, grid=grid) as world:
        world.start(Ems())
        for mode, amperes in (("fast", 16), ("off", 0), ("fast", 16)):
            world.kv.put("car.mode", mode)
            await anyio.sleep(25)
            assert offered(device.words) == amperes
        assert (world.kv.at("car.connected"), world.kv.errors()) == (True, [])


@pytest.mark.slow
@pytest.mark.parametrize("name", of_kind("meter"))
async def test_a_steady_meter_keeps_the_manager_informed(device, name):
    device.chain((203, 105))
    device.put(*METERS[name])
    async with running(EMS, grid={"device": name, "dest": "grid"}) as world:
        world.start(Ems())
        await anyio.sleep(35)
        assert (world.kv.at("energy.why")["flows"]["export"], world.kv.errors()) == (1200, [])


@pytest.mark.slow
@pytest.mark.parametrize("name", of_kind("battery"))
async def test_a_battery_is_known_to_the_manager(device, name):
    device.chain((802, 62))
    device.words |= BATTERIES[name]
    battery = {"type": "battery", "at": "battery", "capacity": 10, "max_power": 3000}
    grid = {"register": 9999, "dest": "grid.power", "heartbeat": 4}
    more = EMS | {"agent.ems.home.battery": battery}
    async with running(more, battery={"device": name, "dest": "battery"}, grid=grid) as world:
        world.start(Ems())
        await anyio.sleep(35)
        assert not world.kv.errors()
        flows = world.kv.at("energy.why")["flows"]
        assert (flows["soc"], flows["battery"]) == (62, 1000)

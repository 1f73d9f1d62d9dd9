"""The agent and the simulated house in a cluster, in virtual time."""

from contextlib import asynccontextmanager
from types import SimpleNamespace

import anyio
import pytest

from kvagents.energy.heat.agent import Heat
from kvagents.energy.heat.simulated.agent import HouseAgent
from kvagents.energy.heat.simulated.house import House, home_entries, plant_of
from kvagents.energy.simulated.faults import Fault
from kvnode.client import ABSENT
from tests.agents.energy.heat.rigs import winter
from tests.agents.energy.world import open_world

pytestmark = pytest.mark.anyio
NODES = ("cellar", "attic")


def start(world, node):
    async def here():
        return NODES[node]

    return world.start(Heat(), node=node, here=here)


@asynccontextmanager
async def open_cellar(node=0, **pump):
    """The devices are in the cellar, the agent is at home on `node`, and the heat pump has started."""
    entries = home_entries(agent={"home": NODES[node], "zone": "UTC"}, pellet=None, pump=pump)
    plant = plant_of(entries)
    async with open_world(entries, 2) as world:
        devices = HouseAgent(plant, House(plant, winter(1)))
        world.start(devices)
        cellar = SimpleNamespace(world=world, devices=devices, pump=devices.house.heaters["pump"])
        cellar.agent = start(world, node)
        cellar.why = lambda: world.kv.at("home.heating.why")["parts"][0]
        await anyio.sleep(55)
        assert cellar.pump.on_s
        yield cellar
        assert cellar.pump.dry_s == 0


@pytest.mark.slow
@pytest.mark.parametrize(("end", "seconds"), [("kill", 30), ("stop", 1)])
async def test_an_end_releases_the_devices_and_the_next_instance_cools_down_first(end, seconds):
    async with open_cellar() as cellar:
        await getattr(cellar.agent, end)()
        await anyio.sleep(seconds)
        assert not any(cellar.devices.setpoints.values())
        start(cellar.world, 0)
        await anyio.sleep(55)
        assert (cellar.why()["state"], cellar.why()["starts"]) == ("down", 1)
        assert cellar.devices.setpoints["pump"]["on"] is False


@pytest.mark.slow
async def test_a_cellar_that_is_cut_off_heats_on_and_the_other_side_does_not_drive():
    async with open_cellar() as cellar:
        world = cellar.world
        start(world, 1)
        world.link([])
        await anyio.sleep(100)
        world.link([(0, 1)])
        await anyio.sleep(30)
        assert cellar.pump.on_s > 130
        assert not [path for path, _ in world.nodes[1].writes if path[0] == "home"]


async def test_an_agent_that_is_cut_off_from_its_devices_lets_them_rest_afterwards():
    async with open_cellar(node=1) as cellar:
        cellar.world.link([])
        await anyio.sleep(40)
        assert not any(cellar.devices.setpoints.values())
        cellar.world.link([(0, 1)])
        await anyio.sleep(25)
        assert (cellar.why()["state"], cellar.pump.starts) == ("down", 1)


@pytest.mark.slow
async def test_after_the_loss_of_its_node_it_cools_down_first():
    async with open_cellar(node=1) as cellar:
        node = cellar.world.nodes[1]
        node.away = True
        await anyio.sleep(40)
        assert not any(cellar.devices.setpoints.values())
        node.away = False
        await anyio.sleep(25)
        assert (cellar.why()["state"], cellar.pump.starts) == ("down", 1)


@pytest.mark.slow
@pytest.mark.parametrize("fault", ["frozen", "dropped", float("nan")])
async def test_a_failed_flow_meter_stops_the_source_and_is_still_missed_after_a_restart(fault):
    async with open_cellar(max_age=15) as cellar:
        cellar.devices.sensors.faults.append(Fault("home.heat_pump.flow", fault))
        await anyio.sleep(30)
        assert not cellar.pump.on_s
        assert cellar.world.kv.errors() == ["pump: no flow; no usable reading at home.heat_pump.flow"]
        await cellar.agent.stop()
        start(cellar.world, 0)
        await anyio.sleep(10)
        assert cellar.why()["readings"]["flow"] is None


async def test_switching_by_hand_releases_the_switch():
    async with open_cellar() as cellar:
        cellar.devices.house.by_hand["pump"]["on"] = False
        await anyio.sleep(80)
        assert cellar.devices.setpoints["pump"] == {"pump": 100}
        assert "switched by hand" in cellar.world.kv.errors()[0]


def edit(kv, part, changes):
    path = f"agent.heat.home{part}"
    kv.put(path, kv.at(path) | changes if isinstance(changes, dict) else changes)


@pytest.mark.slow
@pytest.mark.parametrize(("part", "typo"), [("", {"zone": "Mars"}), (".rooms", {"dya": 22}), (".pump", "{max: 60")])
async def test_a_typo_does_not_interrupt_the_plant(part, typo):
    async with open_cellar() as cellar:
        kv, path = cellar.world.kv, f"agent.heat.home{part}"
        good = kv.at(path)
        edit(kv, part, typo)
        await anyio.sleep(40)
        assert any("last good configuration" in error for error in kv.errors())
        kv.put(path, good)
        await anyio.sleep(10)
        assert cellar.pump.on_s > 50
        assert not kv.errors()


@pytest.mark.slow
@pytest.mark.parametrize("part", ["", ".pump"])
@pytest.mark.parametrize("stop", [ABSENT, {"enabled": False}, {"enabled": "no"}])
async def test_deleting_or_disabling_stops_the_plant_despite_a_typo(part, stop):
    async with open_cellar() as cellar:
        kv, path = cellar.world.kv, f"agent.heat.home{part}"
        good = kv.at(path)
        edit(kv, ".rooms", {"dya": 22})
        edit(kv, part, stop)
        await anyio.sleep(2)
        assert not any(cellar.devices.setpoints.values())
        kv.put(path, good)
        await anyio.sleep(10)
        assert not any(cellar.devices.setpoints.values())


@pytest.mark.slow
async def test_the_last_good_configuration_survives_a_restart():
    async with open_cellar() as cellar:
        edit(cellar.world.kv, "", {"dest": 7})
        await cellar.agent.stop()
        start(cellar.world, 0)
        await anyio.sleep(60)
        assert cellar.why()["name"] == "pump"
        assert any("last good configuration" in error for error in cellar.world.kv.errors())


@pytest.mark.slow
async def test_a_trial_teaches_nothing_and_the_heating_starts_when_it_ends():
    entries = home_entries(agent={"zone": "UTC"}, pellet=None)
    plant = plant_of(entries)
    async with open_world(entries | {"@.trial": True}) as world:
        devices = HouseAgent(plant, House(plant, winter(1)))
        devices.heeds_trial = False
        world.start(devices)
        world.start(Heat())
        await anyio.sleep(400)
        source = world.kv.at("home.heating.why")["parts"][0]
        assert (source["job"], source["starts"], world.kv.errors()) == ("trial", 0, [])
        world.kv.put("@.trial", False)
        await anyio.sleep(55)
        assert devices.house.heaters["pump"].on_s

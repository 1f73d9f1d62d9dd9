"""The energy agents under ``kv up --simulate``, where devices report only changes."""

import anyio
import pytest

from kvagents.energy.ems.agent import Ems
from kvnode.core.path import Path
from kvnode.model.sources import Source
from tests.agents.energy.world import open_world

SITE = {
    "agent.ems.home": {"dest": "home.energy"},
    "agent.ems.home.grid": {"type": "grid", "at": "home.grid"},
}


@pytest.mark.anyio
@pytest.mark.parametrize("is_simulated", [False, True])
async def test_only_a_real_site_needs_a_meter_that_repeats_its_reading(is_simulated):
    async with open_world(SITE) as world:
        world.kv.put("@.sources.home.grid.power", Source("modbus/home", Path.parse("agent.modbus.home")).value())
        world.kv.put("home.grid.power", 700)
        world.start(Ems().simulated() if is_simulated else Ems())
        await anyio.sleep(10)
        assert any("max_age" in error for error in world.kv.errors()) is not is_simulated


@pytest.mark.anyio
@pytest.mark.parametrize(("kind", "imported"), [(Ems(), None), (Ems().simulated(), 700)])
async def test_a_reading_does_not_grow_old_in_a_simulation(kind, imported):
    async with open_world(SITE | {"home.grid.power": 700}) as world:
        world.start(kind)
        await anyio.sleep(60)
        assert world.kv.at("home.energy.why")["flows"]["import"] == imported

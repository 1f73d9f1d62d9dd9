"""An ems on every node, and links cut in every way: the inverter never has two writers."""

import itertools

import anyio
import pytest

from kvagents.energy.ems.agent import Ems
from kvagents.energy.simulated.scenario import home_entries
from tests.agents.energy.home import open_home

pytestmark = pytest.mark.anyio


@pytest.mark.slow
@pytest.mark.timeout(900)
@pytest.mark.parametrize("size", [2, 3, pytest.param(4, marks=pytest.mark.proof)])
async def test_the_inverter_is_released_between_any_two_writers(size):
    """The rivals have different names, so no claim keeps them apart. Each is known by its charge limit."""
    links = list(itertools.combinations(range(size), 2))
    async with open_home(size=size) as home:
        world, limits, apply = home.world, [5000], home.plant.set

        def record(name, value):
            apply(name, value)
            if name == "battery.set.charge":
                limits.append(value)

        def start_rival(node):
            for path, value in home_entries(battery={"max_power": 4000 + node}).items():
                world.kv.put(path.replace("ems.home", f"ems.rival{node}"), value)
            return world.start(Ems(), f"rival{node}", node)

        home.plant.set = record
        local = start_rival(0)
        for node in range(1, size - 1):
            await anyio.sleep(0.25)  # of two setpoints with the very same time, the inverter's agent sees only one
            start_rival(node)
        for kept in itertools.product((False, True), repeat=len(links)):
            world.link(itertools.compress(links, kept))
            await anyio.sleep(47)
            assert limits[-1] is not None
            world.link(links)  # delivers the setpoints that were held up
            await anyio.sleep(6)
            if limits[-1] == 4000:  # no cut would dislodge the writer at the inverter's own node
                await local.stop()
                await anyio.sleep(41)
                local = start_rival(0)
        writers = [limit for limit, _ in itertools.groupby(limits)]
        assert len(set(writers) - {None}) > 1
        assert all(None in pair for pair in itertools.pairwise(writers))


@pytest.mark.slow
async def test_a_standby_at_the_inverter_takes_over_after_a_cut():
    async with open_home(size=2) as home:
        home.world.start(Ems(), node=0)
        first = home.world.kv.at("home.battery.turn")["obeys"]
        home.world.link([])
        await anyio.sleep(90)
        assert home.world.kv.at("home.battery.turn")["obeys"] not in (first, None)
        assert home.plant.battery == -3000

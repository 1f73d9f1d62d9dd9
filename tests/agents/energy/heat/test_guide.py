"""The examples in the heating guide and on the agent's page."""

import re
from pathlib import Path as FilePath

import anyio
import pytest
import yaml

from kvagents.energy.heat.agent import Heat
from kvagents.energy.heat.config import read_plant
from kvagents.energy.heat.simulated.agent import HouseAgent
from kvagents.energy.heat.simulated.house import ROOT, House, home_entries, plant_of
from kvagents.framework.planning.config import Config
from kvagents.framework.running import registry
from kvhouse.files.compiling import compile_house
from kvhouse.files.folder import merge
from kvnode.core.path import Path
from tests.agents.energy.heat.rigs import DAY, MINUTE, winter
from tests.agents.energy.world import open_world

DOCS = FilePath(__file__).parents[4] / "docs"
GUIDE = (DOCS / "how-to/heating.md").read_text()
FIRST_STEPS = GUIDE.partition("## The first evening")[0]


def blocks(text):
    return re.findall(r"(?ms)^```yaml\n(.*?)^```", text)


def entries_of(text, root):
    """Compile the blocks of a page. Those without sections add to the circuit."""
    files = {f"{number}.yaml": block for number, block in enumerate(blocks(text)) if "agents:" in block}
    entries = dict(compile_house(merge(files)).entries)
    for block in [block for block in blocks(text) if "agents:" not in block]:
        entries[Path.parse("agent.heat.house.rooms")] |= yaml.safe_load(block)
    return {path: value for path, value in entries.items() if path.is_below(Path.parse(root))}


def flat(text):
    plant, problems = read_plant(Config(Path.parse("agent.heat.house"), entries_of(text, "agent.heat")))
    assert not problems
    return plant


def test_the_plant_on_the_page_is_the_one_that_is_measured():
    entries = entries_of((DOCS / "agents/heat.md").read_text(), "agent.heat")
    renamed = {str(path).replace("agent.heat.house", ROOT): value for path, value in entries.items()}
    assert plant_of(renamed) == plant_of(home_entries())


@pytest.mark.parametrize("kind", ["gpio", "onewire"])
def test_relays_and_thermometers_are_valid_and_bound_to_the_paths_of_the_plant(kind):
    root, plant = Path(("agent", kind, "house")), flat(GUIDE)
    entries = entries_of(GUIDE, str(root))
    plan = registry.load(kind).plan(Config(root, entries))
    assert (len(entries), bool(plan.bindings), plan.problems) == (3, True, ())
    bound = {Path.parse(one[key]) for one in entries.values() for key in one.keys() & {"src", "state", "turn", "dest"}}
    used = {path for part in plant.parts for path in (*part.reads.values(), *part.writes.values())}
    assert bound <= {plant.reads["outside"], *used}


@pytest.mark.slow
@pytest.mark.anyio
@pytest.mark.parametrize("text", [FIRST_STEPS, GUIDE], ids=["three entries", "first evening"])
async def test_the_boiler_heats_the_flat_and_goes_out_when_the_agent_stops(text):
    plant = flat(text)
    house = House(plant, winter(1), 76 * DAY)
    house.room = house.radiators = house.heaters["boiler"].out = 17
    async with open_world(entries_of(text, "agent.heat")) as world:
        world.start(HouseAgent(plant, house))
        agent = world.start(Heat(), "house")
        await anyio.sleep(3 * MINUTE)
        assert house.heaters["boiler"].on_s
        assert house.radiators > 17
        assert not world.kv.errors()
        await agent.stop()
        await anyio.sleep(15)
        assert (house.heaters["boiler"].on_s, house.heaters["boiler"].dry_s) == (0, 0)

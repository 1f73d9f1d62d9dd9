"""The examples in the heating guide and on the agent's page."""

import json
import re
import shlex
from pathlib import Path as FilePath

import anyio
import pytest

from kvagents.energy.heat.agent import Heat
from kvagents.energy.heat.config import read_plant
from kvagents.energy.heat.simulated.agent import HouseAgent
from kvagents.energy.heat.simulated.house import ROOT, House, home_entries, plant_of
from kvagents.framework.planning.config import Config
from kvagents.framework.running import registry
from kvnode.core.path import Path
from tests.agents.energy.heat.rigs import DAY, MINUTE, winter
from tests.agents.energy.world import open_world

DOCS = FilePath(__file__).parents[4] / "docs"
GUIDE = (DOCS / "how-to/heating.md").read_text()
FIRST_STEPS = GUIDE.partition("## The first evening")[0]


def entries_of(text, root):
    return {Path.parse(path): json.loads(value) for path, value in re.findall(rf"kv set ({root}\S*) '([^']+)'", text)}


def flat(text):
    plant, problems = read_plant(Config(Path.parse("agent.heat.flat"), entries_of(text, "agent.heat")))
    assert not problems
    return plant


def test_the_plant_on_the_page_is_the_one_that_is_measured():
    rows = re.findall(r"^\| (?:itself|`(\.\w+)`) \| `({.*})` \|$", (DOCS / "agents/heat.md").read_text(), re.MULTILINE)
    assert plant_of({ROOT + name: json.loads(value) for name, value in rows}) == plant_of(home_entries())


@pytest.mark.parametrize("kind", ["gpio", "onewire"])
def test_relays_and_thermometers_are_valid_and_bound_to_the_paths_of_the_plant(kind):
    root, plant = Path(("agent", kind, "cellar")), flat(GUIDE)
    entries, option = entries_of(GUIDE, root), dict(re.findall(rf"install {kind} cellar --(\w+) (\S+)", GUIDE))
    plan = registry.load(kind).plan(Config(root, {root: option, **entries}))
    assert (len(entries), bool(plan.bindings), plan.problems) == (2, True, ())
    bound = {Path.parse(one[key]) for one in entries.values() for key in one.keys() & {"src", "state", "turn", "dest"}}
    used = {path for part in plant.parts for path in (*part.reads.values(), *part.writes.values())}
    assert bound <= {plant.reads["outside"], *used}


@pytest.mark.integration
def test_a_node_accepts_the_settings(node, kv_here):
    node.start()
    for line in re.findall(r"kv ((?:heat )?set [^`\n]+)", GUIDE):
        assert kv_here("--node", node.address, *shlex.split(line)).code == 0, line
    assert "away" in kv_here("--node", node.address, "get", "flat.heating.mode").out


@pytest.mark.anyio
@pytest.mark.parametrize("text", [FIRST_STEPS, GUIDE], ids=["three entries", "first evening"])
async def test_the_boiler_heats_the_flat_and_goes_out_when_the_agent_stops(text):
    plant = flat(text)
    house = House(plant, winter(1), 76 * DAY)
    house.room = house.radiators = house.heaters["boiler"].out = 17
    async with open_world(entries_of(text, "agent.heat")) as world:
        world.start(HouseAgent(plant, house))
        agent = world.start(Heat(), "flat")
        await anyio.sleep(3 * MINUTE)
        assert house.heaters["boiler"].on_s
        assert house.radiators > 17
        assert not world.kv.errors()
        await agent.stop()
        await anyio.sleep(15)
        assert (house.heaters["boiler"].on_s, house.heaters["boiler"].dry_s) == (0, 0)

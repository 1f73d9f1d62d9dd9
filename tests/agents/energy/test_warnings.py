"""An edit that a controller cannot make good is announced."""

from dataclasses import replace

import pytest

from kvagents.framework.running.consequences import affected_by
from kvagents.framework.running.edits import Edit
from kvnode.core.path import Path
from kvnode.model.holds import rest_after
from tests.agents.energy.setups import BOILER, HOUSEHOLD, PACK, VALVE, WALLBOX, installed

pytestmark = [pytest.mark.anyio, pytest.mark.slow]


async def warnings(home, written, deleted=()):
    edit = Edit(
        {Path.parse(f"agent.{name}"): entry for name, entry in written.items()},
        [Path.parse(f"agent.{name}") for name in deleted],
    )
    async with home.kv.connect() as kv:
        return [str(entry).partition(" will ")[2] for entry in await affected_by(kv, edit)]


def bind(home, output, **more):
    home.kv.put("agent.modbus.house.device", {"host": "127.0.0.1", "register": 1, "src": output, **more})


@pytest.mark.parametrize(
    ("setup", "entry", "output"),
    [
        (VALVE, "pid.house.bath", "home.bath.valve"),
        (WALLBOX, "ems.house.car", "home.car.set.current"),
        (HOUSEHOLD, "ems.house", "home.dishwasher.set.on"),
        (PACK, "battery.house", "home.battery.set.relay"),
        (BOILER, "heat.house.boiler", "flat.boiler.set.on"),
    ],
)
async def test_a_device_without_a_fail_safe_value_has_a_rest_value_and_needs_no_warning(setup, entry, output):
    async with installed(setup) as home:
        bind(home, output)
        async with home.kv.connect() as kv:
            command = await kv.get(Path.parse(output))
        assert rest_after(command.author, command.path, command.value, None) is not None
        assert "stays" not in str(await warnings(home, {}, [entry]))


async def test_a_plant_that_runs_on_after_a_typo_leaves_nothing_on():
    async with installed(BOILER) as home:
        bind(home, "flat.boiler.set.on")
        assert await warnings(home, {"heat.house.rooms": BOILER.entries["heat.house.rooms"] | {"dya": 22}}) == []


@pytest.mark.parametrize(
    ("setup", "entry", "lost"),
    [
        (HOUSEHOLD, "ems.house.car", "the energy that it has charged so far"),
        (HOUSEHOLD, "ems.house.dishwasher", "its run, which an open request starts again"),
        (BOILER, "heat.house.boiler", "its present run or rest"),
        (BOILER, "heat.house.rooms", "what it has learned"),
        (VALVE, "pid.house.bath", "any manual value"),
    ],
)
async def test_a_renamed_part_says_what_it_forgets(setup, entry, lost):
    async with installed(replace(setup, outputs={}, settles_s=1)) as home:
        renamed = await warnings(home, {f"{entry}2": setup.entries[entry]}, [entry])
        assert renamed == [f"start afresh under its new name, and forget {lost}"]
        assert await warnings(home, {}, [entry]) == []

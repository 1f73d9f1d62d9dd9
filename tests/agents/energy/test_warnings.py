"""An edit that a controller cannot make good is announced."""

from dataclasses import replace

import pytest

from kvagents.framework.running.consequences import affected_by
from kvagents.framework.running.edits import Edit
from kvnode.core.path import Path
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
    ("setup", "entry", "stays"),
    [
        (VALVE, "pid.house.bath", "home.bath.valve stays at 30"),
        (WALLBOX, "ems.house.car", "home.car.set.current stays at 16"),
        (HOUSEHOLD, "ems.house", "home.dishwasher.set.on stays on"),
        (PACK, "battery.house", "home.battery.set.relay stays on"),
        (BOILER, "heat.house.boiler", "flat.boiler.set.on stays on"),
    ],
)
async def test_a_device_without_a_fail_safe_value_is_named(setup, entry, stays):
    disabled = {entry: setup.entries[entry] | {"enabled": False}}
    async with installed(setup) as home:
        bind(home, stays.split()[0])
        assert stays in str(await warnings(home, {}, [entry]))
        assert stays in str(await warnings(home, disabled))
        bind(home, stays.split()[0], fail_safe=0)
        assert "stays" not in str(await warnings(home, disabled))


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

"""The battery agent on the open pack of the plant."""

from contextlib import asynccontextmanager

import anyio
import pytest

from kvagents.energy.battery.agent import Battery
from kvagents.energy.battery.config import Pack
from kvagents.energy.battery.monitor import Monitor, Readings, power_limits
from kvagents.framework.control import Image, Sample
from kvagents.framework.planning.use import READS
from kvagents.framework.running.survey import survey
from kvnode.core.path import Path
from tests.agents.energy.home import NOW, open_home, steady_plant

ENTRY = {"at": "home.battery", "sensors": "home.pack", "cells": 16, "amp_hours": 190}
PACK = Pack(Path(("battery",)), Path(("pack",)), 16, 190, 95, 95)


@asynccontextmanager
async def charging():
    async with open_home(steady_plant(is_open_pack=True)) as home:
        assert not home.plant.is_connected
        home.world.kv.put("agent.battery.home", ENTRY)
        agent = home.world.start(Battery())
        await anyio.sleep(6)
        assert home.plant.battery == -3000
        yield home, agent


@pytest.mark.slow
@pytest.mark.anyio
@pytest.mark.parametrize(
    ("sensor", "reading", "alarm"),
    [
        ("cell.7", 3.63, "cell 7 overvoltage"),
        ("cell.16", 2.7, "cell 16 undervoltage"),
        ("temperature.1", 60, "too hot"),
        ("temperature.1", -25, "too cold"),
        ("temperature.1", -1, "charging outside the temperature range"),
        ("current", 120, "overcurrent"),
        ("current", -120, "overcurrent"),
        ("cell.1", float("nan"), "home.pack.cell.1 is implausible"),
        ("current", "dropped", "home.pack.current is missing"),
        ("cell.2", "frozen", "home.pack.cell.2 is stale"),
    ],
)
async def test_every_alarm_asks_for_zero_current_and_opens_the_relay_within_2_s(sensor, reading, alarm):
    async with charging() as (home, _):
        home.break_sensor(f"pack.{sensor}", reading)
        await anyio.sleep(15 if reading == "frozen" else 1)
        assert home.world.kv.at("home.battery.limit.charge") == home.world.kv.at("home.battery.limit.discharge") == 0
        assert home.plant.is_connected
        await anyio.sleep(1)
        assert not home.plant.is_connected
        await anyio.sleep(5)
        assert home.why() == f"blocked: battery alarm: {alarm}"
        assert alarm in home.world.kv.errors()


@pytest.mark.slow
@pytest.mark.anyio
async def test_a_crash_opens_the_relay_and_keeps_the_state_of_charge():
    async with charging() as (home, agent):
        home.plant.soc = 100.1
        home.break_sensor("pack.current", 0)
        await anyio.sleep(3)
        await agent.kill()
        home.plant.soc = 90
        await anyio.sleep(16)
        assert not home.plant.is_connected
        home.world.start(Battery())
        await anyio.sleep(35)
        assert (home.plant.is_connected, home.world.kv.at("home.battery.soc")) == (True, 100)


@pytest.mark.parametrize(
    ("cell", "temperature", "shares"),
    [
        (3.3, 20, (1, 1)),
        (3.49, 20, (0.5, 1)),
        (3.58, 20, (0, 1)),
        (2.95, 20, (1, 0.5)),
        (3.3, 5, (0.5, 1)),
        (3.3, 55, (0, 0)),
    ],
)
def test_the_worst_cell_and_temperature_set_the_limits(cell, temperature, shares):
    cells = [cell, *[3.3] * 15]
    assert power_limits(PACK, Readings(0, cells, [20, temperature])) == pytest.approx(
        [share * 95 * sum(cells) for share in shares], abs=1
    )


def image_of(plant):
    return Image({name.removeprefix("pack."): Sample(value) for name, value in plant.readings().items()})


def test_a_whole_cycle_within_its_limits_raises_no_alarm_and_calibrates_the_count():
    plant, monitor, now = steady_plant(is_open_pack=True), Monitor(PACK, None, NOW), 0
    for power, steps in ((-5000, 500), (5000, 400), (5000, 500)):
        for _ in range(steps):
            values = monitor.step(image_of(plant), now := now + 10)
            assert not values["alarm"]
            for name in ("limit.charge", "limit.discharge", "set.relay"):
                plant.set(f"battery.set.{name.split('.')[1]}", values[name])
            plant.set("battery.set.power", power)
            plant.advance(NOW, 10)
        assert values["soc"] == pytest.approx(plant.soc, abs=1)
        assert not values["full_charge"]
    assert plant.soc < 5


def test_the_count_grows_uncertain_until_a_full_charge_is_due():
    image, monitor = image_of(steady_plant(is_open_pack=True)), Monitor(PACK, {"soc": 60, "error": 0, "time": NOW}, NOW)
    assert [monitor.step(image, day * 86400)["full_charge"] for day in range(5)] == [False] * 4 + [True]


def test_the_relay_closes_a_minute_after_the_cause_is_gone():
    good, monitor = image_of(steady_plant(is_open_pack=True)), Monitor(PACK, None, NOW)
    steps = ((Image({}), 0), (good, 1), (Image({}), 2), (good, 3), (good, 61), (good, 62))
    assert [monitor.step(*step)["set.relay"] for step in steps] == [False, True, True, False, False, True]


@pytest.mark.parametrize(("every_s", "closings"), [(100, 5), (80_000, 5), (90_000, 10)])
def test_a_recurring_alarm_locks_the_relay_open(every_s, closings):
    good, monitor = image_of(steady_plant(is_open_pack=True)), Monitor(PACK, None, NOW)
    steps = [(image, n * every_s + at) for n in range(10) for at, image in enumerate((good, Image({}), Image({})))]
    assert sum([monitor.step(*step)["set.relay"] for step in steps][::3]) == closings


@pytest.mark.slow
@pytest.mark.anyio
async def test_the_lock_survives_a_crash_and_ends_on_request(monkeypatch):
    monkeypatch.setattr("kvagents.energy.battery.monitor.MAX_TRIPS", 1)
    async with charging() as (home, agent):
        kv = home.world.kv
        await anyio.sleep(0.1)
        kv.put("home.pack.current", 500)
        await anyio.sleep(3)
        await agent.kill()
        home.world.start(Battery())
        await anyio.sleep(65)
        assert not home.plant.is_connected
        assert "locked after repeated alarms (overcurrent); to unlock: kv set home.battery.unlock true" in kv.errors()
        kv.put("home.battery.unlock", True)
        await anyio.sleep(2)
        assert (home.plant.is_connected, kv.at("home.battery.unlock")) == (True, None)


@pytest.mark.anyio
async def test_a_typo_opens_the_relay():
    async with charging() as (home, _):
        home.world.kv.put("agent.battery.home", ENTRY | {"cels": 16})
        await anyio.sleep(16)
        assert not home.plant.is_connected


def test_a_house_can_find_the_sensors_that_it_must_grant():
    uses = survey({Path.parse("agent.battery.home"): ENTRY}).uses
    read = {str(use.target) for use in uses if use.mode == READS}
    assert {"home.pack.current", "home.pack.cell.1", "home.pack.cell.16", "home.pack.temperature.1"} <= read

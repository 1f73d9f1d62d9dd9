"""The contract that all controllers keep, judged at their devices."""

from dataclasses import replace

import anyio
import pytest

from kvagents.energy.plan import VALID_S
from kvhouse.testing import play
from kvnode.client import ABSENT
from tests.agents.energy.home import NOW, plan
from tests.agents.energy.setups import (
    BOILER,
    HOUSEHOLD,
    PACK,
    PLANT,
    SETUPS,
    SUNNY_CAR,
    VALVE,
    WALLBOX,
    Setup,
    guide,
    installed,
)

pytestmark = [pytest.mark.anyio, pytest.mark.slow]
each_setup = pytest.mark.parametrize("setup", SETUPS.values(), ids=SETUPS)
LONG = ("plant", "sg-ready", "victron on three phases")
recovering = pytest.mark.parametrize(
    "setup",
    [pytest.param(setup, id=name, marks=[pytest.mark.proof] if name in LONG else []) for name, setup in SETUPS.items()],
)

HARMLESS = {
    "ems.house": {"buy": 0.33},
    "ems.house.grid": {"lag": 11},
    "ems.house.battery": {"reserve": 15},
    "ems.house.car": {"priority": 1},
    "ems.house.dishwasher": {"by": "17:00"},
    "schedule.house": {"time_limit": 3},
    "battery.house": {"current_error": 0.2},
    "heat.house": {"cycle": 4},
    "heat.house.boiler": {"rest": "11min"},
    "heat.house.rooms": {"away": 15},
    "pid.house.bath": {"max_age": "1h"},
}
DISHWASHER = "home.dishwasher.set.on"
SHORT_RUN = HOUSEHOLD.but("ems.house.dishwasher", {"profile": [2000]})


async def edit_harmlessly(home):
    for entry, attributes in HARMLESS.items():
        if home.kv.at(f"agent.{entry}"):
            home.edit(entry, attributes)
            await anyio.sleep(1)


async def interrupt(home, how):
    if how == "edit":
        await edit_harmlessly(home)
    else:
        await home.end(how)
        home.start()


@each_setup
async def test_a_harmless_edit_moves_nothing(setup):
    async with installed(setup) as home:
        await edit_harmlessly(home)
        await anyio.sleep(35)
        assert (home.devices.moves, home.kv.errors()) == ([], [])


@recovering
async def test_a_safe_state_has_an_error_for_as_long_as_it_lasts(setup):
    async with installed(setup) as home:
        await home.read({setup.vital: ABSENT})
        await edit_harmlessly(home)
        assert home.devices.outputs.items() >= setup.safe.items()
        assert any(setup.vital in error for error in home.kv.errors())
        await home.read(setup.readings, 1.1 * setup.recovers_s)
        assert home.devices.outputs == setup.outputs
        assert not any(setup.vital in error for error in home.kv.errors())


@recovering
@pytest.mark.parametrize("end", [pytest.param("stop", marks=pytest.mark.proof), "kill"])
async def test_a_restart_returns_to_the_last_decision(setup, end):
    async with installed(setup) as home:
        await home.end(end)
        await anyio.sleep(40)
        assert set(home.devices.outputs.values()) == {None}
        home.start()
        await anyio.sleep(setup.recovers_s + (35 if end == "kill" else 0))
        assert (home.devices.outputs, home.kv.errors()) == (setup.outputs, [])


# -- edits with a meaning --------------------------------------------------------------------------------------


async def test_a_removed_part_is_released_alone_and_takes_its_error_along():
    async with installed(HOUSEHOLD) as home:
        await home.read({"home.car.power": ABSENT})
        assert home.kv.errors() == ["car paused: home.car.power is missing"]
        home.edit("ems.house.car", ABSENT)
        await anyio.sleep(2)
        assert (home.devices.moves, home.kv.errors()) == ([("home.car.set.current", None)], [])


@pytest.mark.parametrize(
    ("setup", "entry", "attributes", "output", "value"),
    [
        (WALLBOX, "ems.house.car", {"max_current": 10}, "home.car.set.current", 10),
        (WALLBOX, "ems.house.grid", {"max_current": 12}, "home.car.set.current", 10),
        (WALLBOX, "ems.house.car", {"mdoe": "pv"}, "home.car.set.current", None),
        (HOUSEHOLD, "ems.house.battery", {"max_power": 1000}, "home.battery.set.power", -1000),
        (PACK, "battery.house", {"high": [3.1, 3.2, 3.25]}, "home.battery.set.relay", False),
        (PLANT, "heat.house.pump", {"min_flow": 1.5}, "home.heat_pump.set.on", False),
        (BOILER, "heat.house.boiler", {"paths": {"set.pump": "flat.other"}}, "flat.boiler.set.on", False),
        (VALVE, "pid.house.bath", {"max": 25}, "home.bath.valve", 25),
    ],
)
async def test_an_edit_with_a_meaning_acts_at_once(setup, entry, attributes, output, value):
    async with installed(setup) as home:
        home.edit(entry, attributes)
        await anyio.sleep(2)
        assert home.devices.moves == [(output, value)]


async def test_a_boiler_under_a_new_name_cools_down_with_its_pump():
    async with installed(replace(BOILER, outputs=BOILER.outputs | {"flat.boiler.set.pump": 100})) as home:
        home.edit("heat.house.gas", BOILER.entries["heat.house.boiler"])
        home.edit("heat.house.boiler", ABSENT)
        await anyio.sleep(50)
        assert home.devices.moves == [("flat.boiler.set.on", False)]


# -- safe states -----------------------------------------------------------------------------------------------


@pytest.mark.parametrize(
    ("setup", "readings", "error"),
    [
        (HOUSEHOLD, {"home.pv.power": ABSENT}, "roof counts as 0 W: home.pv.power is missing"),
        (HOUSEHOLD, {"home.grid.power": ABSENT}, "battery released: home.grid.power is missing"),
        (HOUSEHOLD, {"home.grid.limit.feed": "?"}, "feed-in is limited to 6000 W: home.grid.limit.feed is"),
        (HOUSEHOLD, {"home.grid.dimmed": "?"}, "the connection stays undimmed: home.grid.dimmed is"),
        (HOUSEHOLD, {"home.energy.plan": plan(NOW - VALID_S)}, "self-consumption (the plan has expired)"),
        (HOUSEHOLD, {"home.energy.mode": "chrage"}, "self-consumption (unknown mode"),
        (HOUSEHOLD, {"home.dishwasher.on": False}, "dishwasher should be running: home.dishwasher.on is off"),
        (PLANT, {"home.buffer.water": 90}, "buffer: above 85 °C"),
    ],
)
async def test_each_cause_opens_one_error(setup, readings, error):
    async with installed(setup) as home:
        await home.read(readings, 45)
        assert [message[: len(error)] for message in home.kv.errors()] == [error]


async def test_an_inverter_that_sleeps_at_night_opens_no_error():
    async with installed(SETUPS["modbus"]) as home:
        await home.read({"home.pv.power": 10})
        del home.devices.readings["home.pv.power"]
        await anyio.sleep(70)
        assert home.kv.errors() == []


async def test_a_boiler_whose_setpoints_have_lapsed_says_so():
    async with installed(BOILER) as home:
        home.kv.away = True
        await anyio.sleep(25)
        home.kv.away = False
        await anyio.sleep(20)
        assert home.devices.outputs["flat.boiler.set.on"] is False
        assert home.kv.errors() == ["boiler: shut down, because its setpoints did not reach it for a while"]
        await anyio.sleep(70)
        assert home.kv.errors() == []


# -- decisions that the readings do not show -------------------------------------------------------------------


@pytest.mark.parametrize("how", ["edit", "stop", "kill"])
async def test_a_tripped_relay_stays_open_for_its_minute(how):
    async with installed(PACK) as home:
        await home.read({"home.pack.cell.1": 3.7})
        await home.read(PACK.readings, 6)
        await interrupt(home, how)
        await anyio.sleep(50)
        assert ("home.battery.set.relay", True) not in home.devices.moves
        await anyio.sleep(50)
        assert home.devices.outputs == PACK.outputs


@pytest.mark.parametrize("was_sunny", [False, True])
async def test_a_car_does_not_charge_in_the_dark_after_a_restart(was_sunny):
    """Either its wallbox has charged on its own meanwhile, or the sun has set."""
    dark = {"home.grid.power": 500, "home.car.power": 0}
    paused = replace(SUNNY_CAR, readings=dark, outputs={"home.car.set.current": 0}, settles_s=20)
    async with installed(SUNNY_CAR if was_sunny else paused) as home:
        await home.end("stop")
        await home.read(dark if was_sunny else {"home.grid.power": 4640, "home.car.power": 4140})
        home.start()
        await anyio.sleep(10)
        assert [value for _, value in home.devices.moves] == [None, 0]


async def test_hot_water_that_has_begun_to_heat_is_finished_after_a_restart():
    async with installed(replace(PLANT, outputs={"home.heat_pump.set.water": False})) as home:
        await home.read({"home.buffer.water": 50})
        await home.read({"home.buffer.water": 54, "home.heat_pump.out": 56})
        await interrupt(home, "stop")
        await anyio.sleep(PLANT.recovers_s)
        assert home.devices.outputs == {"home.heat_pump.set.water": True}


async def test_an_edit_keeps_the_history_from_which_the_schedule_forecasts():
    def forecast():
        return home.kv.at("home.energy.plan")["slots"][0]["load"]

    async with installed(Setup(guide("agents/schedule"), {"home.grid.power": 3000}, {}, "", {})) as home:
        default = forecast()
        await anyio.sleep(900)
        await home.read({"home.grid.power": 1000}, 900)
        learned = forecast()
        home.kv.put("home.energy.quarter.load", ABSENT)
        await edit_harmlessly(home)
        assert forecast() == learned != default


async def test_a_harmless_edit_does_not_advance_an_integral():
    slow = VALVE.but("pid.house.bath", {"ki": 0.01, "interval": 600}, outputs={"home.bath.valve": 39}, settles_s=1)
    async with installed(slow) as home:
        await edit_harmlessly(home)
        assert home.devices.outputs["home.bath.valve"] == pytest.approx(39, abs=0.1)


@pytest.mark.parametrize(
    "outage",
    [
        "stop pid/house; run 60 s; expect real valve = 0; start pid/house",
        "power off pi; run 10 min; power on pi",
        "entry temp lost; run 9 s; expect real valve = 0; entry agent.pid.house {max_age: 1d}; entry temp 22",
        "cut plc; run 30 s; entry temp 21; run 5 min; entry temp 22; heal plc",
    ],
)
def test_a_loop_goes_on_from_its_own_output_and_not_from_the_fail_safe_value(outage):
    steps = outage.replace("; ", "\n")
    play(f"""
        hosts pi
        device plc modbus on pi
        setpoint valve on plc {{fail_safe: 0}}
        entry temp 22
        entry agent.pid.house.bath {{input: temp, goal: 22, output: valve, kp: 10, ki: 0.05}}
        agent pid house on pi
        set pid.house.bath.manual 60 for 10 s
        run 45 s
        {steps}
        run 70 s
        expect real valve = 60
    """)


# -- running time ----------------------------------------------------------------------------------------------


@pytest.mark.parametrize(
    ("cause", "end"), [({"home.energy.mode": "off"}, "auto"), ({"home.dishwasher.on": False}, True)]
)
async def test_time_without_power_does_not_count_and_a_finished_run_stays_finished(cause, end):
    async with installed(SHORT_RUN) as home:
        await home.read(cause, 200)
        await home.read(dict.fromkeys(cause, end), 850)
        assert home.devices.outputs[DISHWASHER] is True
        await anyio.sleep(50)
        assert home.devices.outputs[DISHWASHER] is False
        home.edit("ems.house.dishwasher", {"profile": [2000, 200]})
        await interrupt(home, "stop")
        await anyio.sleep(10)
        assert home.devices.outputs[DISHWASHER] is False


async def test_a_run_without_power_ends_with_its_request():
    async with installed(HOUSEHOLD) as home:
        await home.read({"home.dishwasher.request": False}, 45)
        assert home.devices.moves == []
        await home.read({"home.dishwasher.on": False}, 45)
        assert (home.devices.moves, home.kv.errors()) == ([(DISHWASHER, None), (DISHWASHER, False)], [])

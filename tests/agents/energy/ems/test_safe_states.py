"""Each row of the table of safe states, with the real agent on the plant, in virtual time."""

import math

import anyio
import pytest

from kvagents.energy.ems.agent import Ems
from kvagents.energy.plan import VALID_S
from kvagents.energy.simulated.scenario import CAR
from tests.agents.energy.home import NOW, SELF_CONSUMPTION, open_home, plan, steady_plant

pytestmark = pytest.mark.anyio


@pytest.mark.slow
@pytest.mark.parametrize("control", ["limits", "grid", "power"])
async def test_a_stale_meter_releases_the_battery_until_it_is_back(control):
    async with open_home(battery={"control": control}) as home:
        assert home.plant.battery == pytest.approx(-3000, rel=0.1)
        home.break_sensor("grid.power")
        await anyio.sleep(21)
        assert home.plant.battery == (0 if control == "power" else SELF_CONSUMPTION)
        assert home.world.kv.errors() == ["battery released: home.grid.power is stale"]
        home.devices.sensors.faults.clear()
        await anyio.sleep(15)
        assert home.plant.battery == pytest.approx(-3000, rel=0.02)
        assert not home.world.kv.errors()


@pytest.mark.slow
@pytest.mark.parametrize(
    ("sensor", "fault", "within_s", "word"),
    [
        ("battery.soc", "frozen", 306, "stale"),
        ("battery.soc", 655.35, 6, "implausible"),
        ("battery.power", "dropped", 6, "missing"),
        ("grid.power", math.nan, 6, "implausible"),
        ("grid.power", 2**31, 6, "implausible"),
    ],
)
async def test_a_bad_reading_releases_the_battery(sensor, fault, within_s, word):
    async with open_home() as home:
        home.break_sensor(sensor, fault)
        await anyio.sleep(within_s)
        assert home.is_released
        assert home.why() == f"released: home.{sensor} is {word}"


@pytest.mark.slow
async def test_a_meter_that_repeats_itself_is_caught():
    async with open_home(battery={"control": "power"}) as home:
        home.break_sensor("grid.power", "stuck")
        home.world.kv.put("home.energy.mode", "self")
        await anyio.sleep(63)
        assert (home.why(), home.plant.battery) == ("released: home.grid.power is stuck", 0)


async def test_without_the_meter_a_car_charges_at_minimum_current():
    async with open_home(car={**CAR, "mode": "fast", "switch_phases": False}) as home:
        assert home.plant.setpoints["car.set.current"] == 16
        home.break_sensor("grid.power")
        await anyio.sleep(21)
        assert home.plant.setpoints["car.set.current"] == 6


@pytest.mark.slow
@pytest.mark.parametrize("control", ["limits", "grid", "power"])
async def test_stale_bms_limits_block_the_battery_even_without_the_meter(control):
    async with open_home(battery={"control": control}) as home:
        home.break_sensor("battery.limit.charge")
        home.break_sensor("grid.power")
        await anyio.sleep(67)
        assert (home.why(), home.plant.battery) == ("blocked: home.battery.limit.charge is stale", 0)


async def test_stale_pv_counts_as_zero():
    async with open_home(steady_plant(pv=500)) as home:
        home.break_sensor("pv.power")
        await anyio.sleep(70)
        assert (home.plant.battery, home.world.kv.at("home.energy.why")["flows"]["pv"]) == (-3000, 0)


@pytest.mark.slow
@pytest.mark.parametrize(("last", "expected"), [(2000, 2000), (3500, 3000)])
async def test_a_stale_operator_signal_leaves_the_stricter_limit(last, expected):
    async with open_home(grid={"import_fallback": 3000, "max_age": {"limit.import": 20}}) as home:
        home.world.kv.put("home.grid.limit.import", last)
        await anyio.sleep(15)
        assert home.plant.grid == pytest.approx(last, abs=20)
        await anyio.sleep(20)
        assert home.plant.grid == pytest.approx(expected, abs=20)
        assert home.why() == "driving: limited by import limit"


@pytest.mark.slow
@pytest.mark.parametrize("loss", ["crash", "cut", "node of ems", "node of device"])
async def test_a_lost_ems_is_released_within_30_s(loss):
    async with open_home(size=2) as home:
        assert not home.is_released
        if loss == "crash":
            await home.ems.kill()
        elif loss == "cut":
            home.world.link([])
        else:
            home.world.nodes[loss == "node of ems"].away = True
        await anyio.sleep(30)
        assert home.is_released


async def test_without_its_agent_the_inverter_times_out():
    async with open_home() as home:
        home.plant.set = lambda name, value: None  # nothing reaches it any more
        await anyio.sleep(45)
        assert home.plant.battery == -3000
        await anyio.sleep(17)
        assert home.plant.battery == SELF_CONSUMPTION


async def test_an_orderly_end_releases_at_once():
    async with open_home() as home:
        await home.ems.stop()
        await anyio.sleep(0.1)
        assert not home.plant.setpoints


@pytest.mark.slow
async def test_a_restart_waits_for_its_inputs_and_ramps_from_the_measured_power():
    async with open_home(battery={"control": "power", "ramp": 300}) as home:
        await home.ems.kill()
        home.break_sensor("battery.soc", "dropped")
        home.world.start(Ems())
        await anyio.sleep(60)
        assert home.is_released
        assert home.why() == "released: home.battery.soc is missing"
        home.world.kv.writes.clear()
        home.devices.sensors.faults.clear()
        await anyio.sleep(4)
        setpoints = [value for path, value in home.world.kv.writes if str(path) == "home.battery.set.power"]
        assert (setpoints[0], setpoints[0] - setpoints[1]) == (pytest.approx(736, abs=1), 300)


async def test_an_old_plan_gives_way_to_self_consumption_above_the_reserve():
    async with open_home() as home:
        home.world.kv.put("home.energy.plan", plan(NOW - VALID_S + 30))
        await anyio.sleep(15)
        assert home.plant.battery == -3000
        await anyio.sleep(10)
        assert home.plant.battery == SELF_CONSUMPTION
        assert home.why() == "driving: self-consumption (the plan has expired)"
        home.plant.soc = 10
        await anyio.sleep(10)
        assert (home.why(), home.plant.battery) == ("driving: limited by reserve", 0)


@pytest.mark.slow
@pytest.mark.parametrize("jump_s", [90, -90])
async def test_after_a_clock_jump_only_a_new_plan_is_followed(jump_s):
    async with open_home() as home:
        home.world.clock_offset_s += jump_s
        await anyio.sleep(15)
        assert (home.why(), home.plant.battery) == ("driving: self-consumption (the clock jumped)", SELF_CONSUMPTION)
        home.world.kv.put("home.energy.plan", plan(NOW + jump_s))
        await anyio.sleep(7)
        assert home.plant.battery == -3000


@pytest.mark.slow
@pytest.mark.parametrize(("signal", "value"), [("state.power", 700), ("set.contested", True)])
async def test_a_second_master_gets_the_inverter_for_five_minutes(signal, value):
    async with open_home() as home:
        home.world.kv.put(f"home.battery.{signal}", value)
        for wait_s, is_released in ((55, False), (15, True), (285, True), (15, False)):
            await anyio.sleep(wait_s)
            assert home.is_released == is_released
            assert (
                home.world.kv.errors() == ["battery released: another controller writes to the inverter"] * is_released
            )


@pytest.mark.slow
async def test_pv_is_curtailed_only_by_what_the_battery_cannot_take():
    async with open_home(steady_plant(pv=9000), grid={"feed_max": 1000}) as home:
        home.world.kv.put("home.energy.plan", plan(battery=0, value=0))  # would rather feed in
        await anyio.sleep(180)
        assert home.plant.battery == pytest.approx(-5000, abs=20)
        assert home.plant.grid == pytest.approx(-1000, abs=20)


@pytest.mark.slow
async def test_a_trial_raises_no_alarm_and_uses_up_no_request():
    washer = {"type": "load", "at": "home.washer", "profile": [500], "by": "18:00"}
    async with open_home(washer=washer) as home:
        kv = home.world.kv
        home.devices.heeds_trial = False
        kv.put("@.trial", True)
        await anyio.sleep(5)
        kv.put("home.energy.plan", plan(loads={"washer": 500}))
        kv.put("home.washer.request", True)
        home.break_sensor("battery.soc", "dropped")
        await anyio.sleep(60)
        assert (home.why("washer"), kv.errors()) == ("waiting: on trial, so left to the old controller", [])
        kv.put("@.trial", False)
        await anyio.sleep(10)
        assert home.why("washer").startswith("running")
        assert kv.errors() == ["battery released: home.battery.soc is missing"]

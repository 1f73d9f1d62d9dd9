"""Sites that may not feed in: the sun that the limit hides is found, and looking for it costs little."""

from itertools import pairwise
from statistics import fmean

import pytest

from kvagents.energy.simulated.cars import SimulatedCar
from tests.agents.energy.ems.sites import Loop, car

pytestmark = pytest.mark.slow

NO_EXPORT = {"feed_max": 0}
WASHER = {"type": "load", "at": "home.washer", "profile": [2000], "by": "19:00"}


def with_car(pv, **attributes):
    return Loop({"car": SimulatedCar()}, pv=pv, grid=NO_EXPORT, car=car(mode="pv", **attributes))


def starts(log):
    return sum(bool(after.offers["car"] and not before.offers["car"]) for before, after in pairwise(log))


def test_a_car_starts_after_a_minute_of_throttling():
    loop = with_car(9000)
    loop.run(95)
    assert (loop.offer() >= 6, loop.why()) == (True, "trying throttled PV")


def test_a_dull_hour_costs_few_trials():
    log = with_car(2000).run(3600)
    assert 1 <= starts(log) <= 3
    assert fmean(max(one.grid, 0) for one in log) < 250


def test_a_car_comes_back_after_a_cloud():
    loop = with_car(9000)
    loop.run(400)
    loop.weather(pv=300)
    loop.run(360)
    assert loop.offer() == 0
    loop.weather(pv=9000)
    loop.run(720)
    assert loop.plant.pv > 8500


def test_a_car_at_its_most_on_one_phase_tries_three():
    loop = with_car(9000, switch_phases=True, max_current=10)
    loop.run(700)
    assert loop.plant.cars["car"].power > 6500


def test_a_car_gets_what_a_battery_with_priority_cannot_take():
    battery = {"priority_soc": 90, "max_power": 3000}
    loop = Loop({"car": SimulatedCar()}, pv=9500, grid=NO_EXPORT, battery=battery, car=car(mode="pv"))
    loop.run(900)
    assert (loop.plant.pv > 9000, loop.plant.battery < -2400) == (True, True)


def test_an_appliance_starts_on_throttled_sun_but_not_at_dawn():
    loop = Loop(pv=0, grid=NO_EXPORT, washer=WASHER)
    loop.run(2400)
    loop.values["washer/request"] = True
    loop.weather(pv=600)
    loop.run(600)
    assert loop.why("washer") == "waiting for PV surplus"
    loop.weather(pv=9000)
    loop.run(600)
    assert loop.plant.setpoints["washer.set.on"]


def test_a_battery_whose_count_waits_at_99_percent_is_charged_on():
    loop = Loop(pv=4000, grid=NO_EXPORT, battery={})
    loop.values["battery/full_charge"] = False
    loop.plant.soc = 99
    loop.plant.set("pv.set.limit", 500)
    loop.run(60)
    assert loop.plant.battery < -500


def test_a_battery_finds_the_sun_that_the_inverter_throttles_by_itself():
    loop = Loop(pv=4000, grid=NO_EXPORT, battery={"control": "power"})
    loop.plant.feed_max = 0
    loop.run(240)
    assert loop.plant.pv == pytest.approx(4000)


def test_a_battery_does_not_probe_at_night():
    loop = Loop(pv=0, grid=NO_EXPORT, battery={"control": "grid"})
    loop.run(2700)
    assert max(one.grid for one in loop.run(400)) < 100


@pytest.mark.parametrize(("pv", "share"), [(9000, 100), (300, 0)])
def test_a_quarter_hour_says_how_long_it_was_throttled(pv, share):
    loop = Loop(pv=pv, grid=NO_EXPORT)
    loop.run(901)
    assert loop.decision.quarter["throttled"] == pytest.approx(share, abs=3)

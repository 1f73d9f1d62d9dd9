"""The stored decisions of controllers open with today's code."""

from datetime import timedelta

import pytest

from kvagents.energy.battery.monitor import Monitor
from kvagents.energy.heat.controller import HeatController
from kvagents.energy.heat.saved import restore
from kvagents.energy.simulated.scenario import CAR
from tests.agents.energy.battery.test_agent import PACK, image_of
from tests.agents.energy.ems.test_controller import WASHER, Rig
from tests.agents.energy.heat.rigs import HOUR, Desk
from tests.agents.energy.home import NOW, START, steady_plant
from tests.unit.test_house_entries import values_in

RUN, CARS, BATTERY, HEATING = values_in("controllers.jsonl").values()
OF_RELEASE_0_8 = {"by": RUN["by"], "energy": 0.0, "started": START - timedelta(minutes=20)}


@pytest.mark.parametrize("need", [RUN | {"started": START - timedelta(minutes=25)}, OF_RELEASE_0_8])
def test_a_run_gets_its_last_ten_minutes(need):
    rig = Rig(washer=WASHER)
    rig.values |= {"washer/need": need, "washer/request": True}
    rig.restart()
    assert [rig.run({}, seconds)["washer.set.on"] for seconds in (600, 5)] == [True, False]


def test_a_run_is_not_resumed_after_a_long_outage():
    rig = Rig(washer=WASHER)
    rig.values |= {"washer/need": RUN, "washer/request": True}
    rig.restart()
    assert rig.run({}, 5)["washer.set.on"] is False


def test_a_car_goes_on_with_its_phases_and_without_a_delay():
    rig = Rig(car=CAR)
    rig.values["saved"] = CARS
    rig.restart()
    assert rig.car({"grid/power": -6900}) == (3, 10)


def test_a_relay_waits_for_its_minute():
    monitor = Monitor(PACK, BATTERY, NOW)
    healthy = image_of(steady_plant(is_open_pack=True))
    assert [monitor.step(healthy, now)["set.relay"] for now in (0, 59, 60)] == [False, False, True]


def test_a_plant_keeps_its_demand_and_does_not_block_a_heat_pump_again_too_soon():
    plant = Desk(smart={"type": "sg_ready", "at": "home.smart"}).controller.plant
    controller = HeatController(plant, now=0, local=HEATING["local"])
    restore(controller, HEATING)
    assert (controller.is_charging, controller.water.is_wanted, controller.circuits[0].is_on) == (True, True, True)
    assert [controller.sg_ready["smart"].step("later", True, hours * HOUR)["state"] for hours in (4, 5)] == [2, 1]

"""Wallboxes that do not do as they are told, and sites that do not measure everything."""

import pytest

from kvagents.energy.simulated.cars import SimulatedCar
from kvagents.energy.simulated.faults import Fault
from tests.agents.energy.ems.sites import Loop, car


class HeldCar(SimulatedCar):
    """Its wallbox offers `held` amperes instead, unless that is None."""

    held = 12

    def advance(self, time, dt_s, offer, box_phases):
        super().advance(time, dt_s, offer if self.held is None else self.held, box_phases)


@pytest.mark.parametrize("mode", ["off", "fast"])
def test_a_car_that_ignores_its_offer_is_reported_and_the_others_give_way(mode):
    cars = {"car": SimulatedCar(), "van": HeldCar()}
    loop = Loop(cars, grid={"import_max": 15_000}, car=car(mode="fast"), van=car("van", mode=mode))
    loop.run(70)
    assert max(one.grid for one in loop.run(100)) <= 15_100
    assert loop.offer() == 8.9
    assert "more than it is offered" in loop.why("van")
    assert list(loop.decision.not_followed) == ["van"]
    cars["van"].held = None
    loop.run(60)
    assert (loop.offer(), loop.decision.not_followed) == (16, {})


@pytest.mark.parametrize("reports_currents", [True, False])
@pytest.mark.parametrize("attributes", [{"switch_phases": True}, {"phases": 1}])
def test_three_phases_where_one_was_expected_keep_within_the_limit(attributes, reports_currents):
    vehicle = SimulatedCar(can_switch_phases=False, reports_currents=reports_currents)
    loop = Loop({"car": vehicle}, pv=3500, grid={"import_max": 3000}, car=car(mode="min+pv", **attributes))
    loop.run(70)
    assert {one.offers["car"] for one in loop.run(200)} == {6}
    assert ("does not switch" in loop.why()) == ("switch_phases" in attributes)


def test_a_full_car_whose_wallbox_falls_silent_does_not_throttle_the_battery():
    loop = Loop({"car": SimulatedCar(soc=100)}, battery={}, car=car(mode="fast"))
    loop.run(60)
    loop.sensors.faults.append(Fault("car.power", "frozen"))
    loop.run(80)
    assert loop.plant.setpoints["battery.set.discharge"] == 5000


def test_surplus_counts_as_sun_if_the_pv_has_no_reading():
    loop = Loop({"car": SimulatedCar()}, pv=8000, car=car(), roof={"enabled": False})
    loop.run(400)
    (session,) = loop.controller.accounts.ongoing()["sessions"].values()
    assert session["solar"] > 0.95 * session["energy"] > 0.5

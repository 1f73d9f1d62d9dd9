"""Cars, circuits and clipping, each in a closed loop."""

from datetime import UTC, datetime

import pytest

from kvagents.energy.simulated.cars import SimulatedCar
from kvagents.energy.simulated.faults import Fault, ReadTiming
from kvagents.energy.simulated.scenario import home_site
from tests.agents.energy.ems.sites import NO_BATTERY, Loop, car
from tests.agents.energy.home import plan


def two_cars(**van):
    return {"car": SimulatedCar(), "van": SimulatedCar(**van)}


@pytest.mark.parametrize("reports_currents", [True, False])
def test_phases_are_measured_and_forgotten_on_unplugging(reports_currents):
    vehicle = SimulatedCar(phases=1, reports_currents=reports_currents)
    loop = Loop({"car": vehicle}, pv=5200, car=car(mode="min+pv"))
    loop.run(100)
    assert loop.offer() == 16
    vehicle.is_plugged = False
    loop.run(40)
    vehicle.is_plugged, vehicle.phases = True, 3
    assert max(one.offers["car"] for one in loop.run(60)) < 7


def test_phases_switch_after_one_minute_up_and_three_minutes_down():
    vehicle = SimulatedCar()
    loop = Loop({"car": vehicle}, pv=3000, car=car(switch_phases=True))
    for pv, seconds, phases in ((3000, 120, 1), (8000, 60, 1), (8000, 80, 3), (3000, 170, 3), (3000, 100, 1)):
        loop.weather(pv=pv)
        loop.run(seconds)
        assert (vehicle.active_phases, vehicle.current >= 6) == (phases, True)


def test_priority_decides_and_a_full_car_frees_its_share():
    cars = two_cars()
    loop = Loop(cars, grid={"import_max": 12_000}, car=car(mode="fast"), van=car("van", mode="fast", priority=1))
    loop.run(60)
    assert (loop.offer(), loop.offer("van")) == (0, 16)
    cars["van"].soc = 100
    loop.run(70)
    assert (loop.offer(), loop.why("van")) == (16, "the car takes no power")


def test_a_sleeping_car_is_woken_but_not_for_ever():
    cars = two_cars(soc=100)
    cars["car"].is_asleep = True
    loop = Loop(cars, car=car(mode="fast"), van=car("van", mode="fast"))
    offers = [one.offers["van"] for one in loop.run(500)]
    assert cars["car"].current == 16
    assert sum(before > 0 == after for before, after in zip(offers, offers[1:], strict=False)) == 6


@pytest.mark.parametrize(
    ("attributes", "values", "offer"),
    [
        ({"min_soc": 50}, {}, 16),
        ({"mode": "fast"}, {"car/max_soc": 40}, 0),
        ({"price_limit": 0.2}, {"plan": plan()}, 16),
        ({"price_limit": 0.19}, {"plan": plan()}, 0),
        ({"price_limit": 0.2}, {}, 0),
    ],
)
def test_charge_levels_and_the_price_limit(attributes, values, offer):
    loop = Loop({"car": SimulatedCar()}, car=car(**attributes))
    loop.values |= values
    loop.run(20)
    assert loop.offer() == offer


@pytest.mark.parametrize("change", ["configuration", "20:30", datetime(2026, 4, 14, 18, 30, tzinfo=UTC)])
def test_a_changed_deadline_counts_at_once(change):
    loop = Loop({"car": SimulatedCar()}, car=car(mode="target"))
    loop.run(20)
    assert loop.offer() == 0
    if change == "configuration":
        loop.configure(battery=NO_BATTERY, car=car(mode="target", by="20:30"))
    else:
        loop.values["car/by"] = change
    loop.run(5)
    assert (loop.offer(), loop.why()) == (16, "the deadline is near")


def test_plans_repeat_on_their_days():
    plans = [{"by": "06:00", "days": ["mon"]}, {"by": "09:00", "days": ["sat"], "energy": 7}]
    loop = Loop({"car": SimulatedCar()}, car=car(mode="target", plans=plans))
    loop.run(5)
    assert (loop.values["car/need"]["by"], loop.values["car/need"]["energy"]) == (
        datetime(2026, 4, 18, 7, tzinfo=UTC),
        7,
    )


def test_each_session_gets_its_energy():
    vehicle = SimulatedCar()
    loop = Loop({"car": vehicle}, car=car(mode="target", energy=0.2, by="20:05"))
    for _ in range(2):
        before, vehicle.is_plugged = vehicle.soc, True
        loop.run(100)
        assert (loop.why(), vehicle.soc > before + 0.3) == ("target reached", True)
        vehicle.is_plugged = False
        loop.run(10)


@pytest.mark.parametrize(
    ("levels", "pv", "charges"),
    [({}, 6000, True), ({"priority_soc": 70}, 6000, False), ({"buffer_soc": 40, "start_soc": 50}, 0, True)],
)
def test_the_battery_comes_first_or_lends_its_charge(levels, pv, charges):
    loop = Loop({"car": SimulatedCar()}, pv=pv, battery=levels, car=car())
    loop.run(150)
    assert (loop.offer() > 0, loop.plant.grid < 100) == (charges, True)


def test_an_idle_wallbox_does_not_throttle_the_battery():
    loop = Loop({"car": SimulatedCar(standby=8)}, battery={}, car=car())
    loop.run(20)
    assert loop.plant.setpoints["battery.set.discharge"] == 5000


def test_a_lost_wallbox_reading_does_not_drain_the_battery_into_the_car():
    loop = Loop({"car": SimulatedCar()}, battery={}, car=car(mode="fast"))
    loop.run(60)
    loop.sensors.faults.append(Fault("car.power", "frozen"))
    loop.run(90)
    assert loop.plant.battery < 600


def test_nested_circuits_limit_the_worst_phase():
    circuits = {
        "yard": {"type": "circuit", "at": "home.yard", "max_current": 25},
        "garage": {"type": "circuit", "max_current": 10, "circuit": "yard"},
    }
    parts = {"car": car(mode="fast", circuit="garage"), "van": car("van", mode="fast", circuit="yard")}
    loop = Loop(two_cars(), **circuits, **parts)
    for _ in range(60):
        cars = sum(one.current for one in loop.plant.cars.values())
        loop.values |= {"yard/current.l1": cars, "yard/current.l2": cars + 7, "yard/current.l3": cars}
        loop.run(1)
    assert (loop.offer(), loop.why()) == (10, "limited by circuit garage")
    assert (loop.offer("van"), loop.why("van")) == (8, "limited by circuit yard")


@pytest.mark.parametrize(("parent", "message"), [("shed", "no circuit 'shed'"), ("yard", "lies within itself")])
def test_a_circuit_needs_a_way_to_the_grid(parent, message):
    with pytest.raises(ValueError, match=message):
        home_site(yard={"type": "circuit", "max_current": 16, "circuit": parent})


def test_a_meter_that_is_silent_for_a_minute_counts_as_overload():
    loop = Loop({"car": SimulatedCar()}, car=car(mode="fast"))
    loop.run(30)
    loop.sensors.faults.append(Fault("grid.power", "frozen"))
    assert [loop.run(seconds)[-1].offers["car"] for seconds in (25, 50)] == [6, 0]


def test_dimming_caps_the_import_stops_grid_charging_and_is_logged():
    loop = Loop({"car": SimulatedCar(phases=1)}, load=1500, battery={}, car=car(mode="fast"))
    loop.values |= {"mode": "charge", "grid/dimmed": False}
    loop.run(60)
    loop.values["grid/dimmed"] = True
    loop.run(60)
    assert loop.plant.grid <= 4250
    assert loop.plant.battery >= 0
    loop.values["grid/dimmed"] = False
    loop.run(5)
    episode = loop.controller.accounts.records["dimming", "2026-04-14T18:01:00Z"]
    assert ((episode["end"] - episode["start"]).seconds, episode["limit"]) == (60, 4200)


@pytest.mark.parametrize(
    ("limit", "parts"),
    [("feed_max", {"grid": {"feed_max": 5000}}), ("inverter_max", {"battery": {"inverter_max": 5000}})],
)
def test_the_battery_takes_what_the_inverter_would_clip(limit, parts):
    loop = Loop(pv=9000, **({"battery": {}} | parts))
    setattr(loop.plant, limit, 5000)
    loop.values["plan"] = plan(battery=0, value=0)  # would rather feed in
    loop.run(240)
    for _ in range(60):
        loop.run(1)
        assert loop.plant.pv == 9000
    assert loop.plant.grid < -4000


def test_a_battery_that_follows_setpoints_settles_behind_a_slow_meter():
    loop = Loop(load=2000, timings={"grid": ReadTiming(10, 5)}, battery={"control": "power"})
    loop.run(60)
    loop.weather(load=800)
    loop.run(45)
    assert max(abs(one.grid) for one in loop.run(60)) < 100

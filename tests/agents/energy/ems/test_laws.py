"""Laws that hold on random sites with ordinary meters and cars."""

from itertools import groupby, pairwise
from random import Random
from statistics import fmean

import pytest

from kvagents.energy.heat.inputs import Wiring
from kvagents.energy.heat.sg_ready import RAISED
from kvagents.energy.plan import EnergyPlan, Losses, Slot
from kvagents.energy.simulated.cars import SimulatedCar
from kvagents.energy.simulated.faults import Fault, ReadTiming
from kvagents.framework.control import Image, Sample
from tests.agents.energy.ems.sites import NO_BATTERY, Loop, car
from tests.agents.energy.heat.rigs import DIRECT, Desk
from tests.agents.energy.home import NOW

SEEDS = [*range(4), *(pytest.param(seed, marks=pytest.mark.proof) for seed in range(4, 40))]
pytestmark = pytest.mark.parametrize("seed", SEEDS)
REACTION_S = 15 + 8 + 5 + 5 + 5
"""A meter's period and lateness, a cycle, a car's delay, and a cycle to spare."""


def random_site(dice, modes, count=None, has_battery=None, **grid):
    names = ["car", "van"][: count or dice.choice([1, 2])]
    cars = {
        name: SimulatedCar(
            phases=dice.choice([1, 2, 3]),
            delay_s=dice.uniform(0, 5),
            ramp=dice.uniform(0.7, 8),
            standby=dice.uniform(0, 30),
            reports_currents=dice.random() < 0.7,
        )
        for name in names
    }
    parts = {name: car(name, mode=dice.choice(modes), switch_phases=dice.random() < 0.3) for name in names}
    timings = {name: ReadTiming(dice.randint(1, 15), dice.randint(0, 3)) for name in (*names, "battery")}
    timings["grid"] = ReadTiming(dice.randint(1, 15), dice.randint(0, 8))
    has_battery = dice.random() < 0.5 if has_battery is None else has_battery
    return Loop(cars, timings=timings, grid=grid, battery={} if has_battery else NO_BATTERY, **parts)


def longest(flags):
    return max((len(list(run)) for flag, run in groupby(flags) if flag), default=0)


@pytest.mark.slow
def test_no_limit_is_exceeded_for_longer_than_the_devices_need(seed):
    dice = Random(seed)
    limit = dice.uniform(7000, 15_000)
    loop = random_site(dice, ["fast", "fast", "min+pv"], import_max=limit)
    for _ in range(8):
        loop.weather(load=dice.uniform(200, 6500), pv=dice.choice([0, dice.uniform(0, 8000)]))
        one = dice.choice(list(loop.plant.cars.values()))
        one.is_plugged, one.soc = dice.random() < 0.8, dice.choice([40, 40, 99.8])
        loop.run(dice.randint(100, 200))
    over = [one.grid > limit + 150 for one in loop.log]
    assert longest(over) <= REACTION_S
    assert sum(over) < 0.1 * len(over)


@pytest.mark.slow
def test_in_steady_conditions_the_currents_come_to_rest(seed):
    dice = Random(seed)
    loop = random_site(dice, ["fast", "pv", "min+pv"], import_max=dice.uniform(7000, 15_000))
    loop.weather(load=dice.uniform(200, 3000), pv=dice.uniform(0, 10_000))
    loop.run(900)
    log = loop.run(400)
    for name in loop.plant.cars:
        offers = [one.offers[name] for one in log]
        assert max(offers) - min(offers) <= 0.5


def test_surplus_is_used(seed):
    dice = Random(seed)
    loop = random_site(dice, ["pv"], count=1, has_battery=False)
    loop.weather(pv=dice.uniform(5200, 10_000))
    loop.run(600)
    assert loop.plant.grid < 100
    assert loop.plant.grid > -300 or loop.offer() == 16


@pytest.mark.slow
@pytest.mark.parametrize("taker", ["car", "battery"])
def test_no_sun_is_thrown_away_while_something_wants_it(seed, taker):
    dice = Random(seed)
    feed_max, sun = dice.choice([0, 0, 300, 2000]), dice.uniform(5400, 10_000)
    if taker == "car":
        loop = random_site(dice, ["pv", "min+pv"], count=1, feed_max=feed_max)
        loop.plant.soc = 100
    else:
        control = dice.choice(["limits", "grid", "power"])
        timings = {"grid": ReadTiming(dice.randint(1, 10), dice.randint(0, 3))}
        loop = Loop(timings=timings, grid={"feed_max": feed_max}, battery={"control": control})
    if seed % 2:  # the inverter keeps the limit by itself, too
        loop.plant.feed_max = feed_max
    loop.weather(pv=sun)
    loop.run(900)
    log = loop.run(300)
    most = 16 * 230 * loop.plant.cars["car"].phases if taker == "car" else 5000
    assert fmean(one.pv for one in log) > min(sun, 500 + most) - 400
    assert fmean(max(one.grid, 0) for one in log) < 250
    assert fmean(one.grid for one in log) > -feed_max - 200


@pytest.mark.slow
@pytest.mark.parametrize("has_plan", [False, True])
def test_no_sun_is_thrown_away_while_a_heat_pump_could_store_it(seed, has_plan):
    dice = Random(seed)
    pump = {"type": "heat_pump", "at": "home.sg", "max_power": 2500, "capacity": 20, "heat_loss": 200}
    timings = {"grid": ReadTiming(dice.randint(1, 15), dice.randint(0, 8))}
    loop = Loop(timings=timings, grid={"feed_max": dice.choice([0, 0, 300, 2000])}, pump=pump)
    desk = Desk(
        **DIRECT | {"gas": None, "sg": {"type": "sg_ready", "at": "home.sg"}}, agent={"plan": "home.energy.plan"}
    )
    wiring = Wiring(desk.controller.plant)
    assert wiring.paths["site"] == loop.site.dest / "why"
    slots = [Slot(NOW + n * 3600, 3600, *[0] * 8, heat, {}) for n, heat in enumerate((0, 1500))]
    plan = EnergyPlan(NOW, NOW + 7200, slots).value(Losses()) if has_plan else None

    def run(minutes, sun):
        loop.weather(pv=sun)
        for _ in range(minutes):
            log = loop.run(60)
            image = Image({"plan": Sample(plan), "site": Sample(loop.decision.why)})
            desk.inputs.planned = wiring.read(image, NOW + loop.time).planned
            loop.weather(load=3000 if desk.run(60).set["sg"]["state"] == RAISED else 500)
        return log

    assert fmean(one.pv for one in run(20, sun=dice.uniform(6000, 10_000))) > 2900
    assert fmean(one.grid for one in run(15, sun=1000)) < 100


@pytest.mark.slow
def test_a_lost_reading_starts_and_raises_nothing(seed):
    dice = Random(seed)
    loop = random_site(dice, ["fast", "pv", "min+pv"], count=1, has_battery=True, import_max=9000)
    loop.weather(load=dice.uniform(200, 8000), pv=dice.choice([0, 6000]))
    loop.run(200)
    loop.sensors.faults.append(Fault(["grid.power", "battery.power", "car.power"][seed % 3], "frozen"))
    loop.run(70)
    loop.weather(load=200, pv=10_000)
    offers = [one.offers["car"] for one in loop.run(400)]
    assert all(after <= before for before, after in pairwise(offers))


@pytest.mark.slow
def test_a_deadline_that_can_be_met_is_met(seed):
    dice = Random(seed)
    limit, vehicle = dice.uniform(6000, 12_000), SimulatedCar(phases=dice.choice([1, 3]), capacity=10, soc=60)
    parts = {"grid": {"import_max": limit}, "car": car(mode="target", capacity=10, target=75, by="20:40")}
    Loop({"car": vehicle}, **parts).run(2400)
    assert vehicle.soc >= 75

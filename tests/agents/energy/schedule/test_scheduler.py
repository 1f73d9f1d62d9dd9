"""Plans for given inputs."""

import random
from datetime import datetime
from itertools import groupby
from zoneinfo import ZoneInfo

import anyio
import anyio.to_thread
import numpy as np
import pytest

from bench.energy import ALL_DEVICES
from kvagents.energy.ems.loads import Need
from kvagents.energy.plan import EnergyPlan
from kvagents.energy.schedule import agent
from kvagents.energy.schedule.config import ScheduleSettings
from kvagents.energy.schedule.milp import Model, Result, Solver
from kvagents.energy.schedule.scheduler import Scheduler
from kvagents.energy.simulated.scenario import CAR, PLACE, ZONE, home_site
from kvagents.energy.sun import clear_sky
from kvagents.framework.control import Image, Sample
from kvagents.framework.errors import Failed
from kvnode.core.path import Path
from tests.agents.energy.home import NOW, open_home

NIGHT = {"buy": {0: 0.20, 20: 0.32}, "sell": {0: 0.08}}
CHEAP = range(16, 36)  # slots, counted from 20:00


def planned(values=None, now=NOW, settings=None, **parts):
    """A plan for two dark days with 400 W of load."""
    scheduler = Scheduler(
        ScheduleSettings(home_site(**parts), PLACE, **{"timetables": NIGHT, "time_limit_s": 60, **(settings or {})})
    )
    values = {"battery/soc": 10, "pv": 0, **(values or {})}
    return scheduler.plan(Image({name: Sample(value) for name, value in values.items()}), now)


def need(hours, *rest):
    return Need(NOW + hours * 3600, *rest).value()


def running(plan, name):
    return {index: slot["loads"][name] for index, slot in enumerate(plan["slots"]) if slot["loads"][name]}


def test_it_charges_at_night_for_the_day():
    plan = planned()
    assert {slot["buy"] for slot in plan["slots"] if slot["battery"] < 0} == {0.2}
    assert all(slot["grid"] == 0 for slot in plan["slots"][36:48])
    assert plan["cost"] < plan["cost_self"] - 0.5
    assert not plan["breaches"]


@pytest.mark.parametrize("values", [{}, {"battery/full_charge": True}], ids=["hedged", "optimised"])
def test_the_rule_carries_out_every_planned_purchase(values):
    assert {slot["action"] for slot in planned(values)["slots"] if slot["battery"] < 0} == {"charge"}


def test_it_buys_nothing_that_the_sun_will_bring():
    assert not any(
        slot["battery"] < 0 < slot["grid"]
        for slot in planned({"pv": None, "clearness": 90, "battery/soc": 70})["slots"]
    )


def test_the_forecasts_of_two_roofs_are_added_for_as_long_as_both_last():
    values = {"pv": 1000, "pv.1": {"start": NOW, "step": 900, "values": [200, 300]}, "clearness": 0}
    plan = planned(values, settings={"paths": {"pv": (Path.parse("east"), Path.parse("west"))}})
    assert [slot["pv"] for slot in plan["slots"][:3]] == [1200, 1300, 0]


def test_car_and_washer_take_the_cheap_hours():
    plan = planned({"car/need": need(11, 20), "washer/need": need(11)}, car=CAR, washer=ALL_DEVICES["washer"])
    car, washer = running(plan, "car"), running(plan, "washer")
    assert {*car, min(washer)} <= set(CHEAP)
    assert sum(car.values()) / 4000 == pytest.approx(20, abs=0.35)
    assert all(1380 <= watts <= 3680 or 4140 <= watts <= 11_040 for watts in car.values())
    assert list(washer.values()) == ALL_DEVICES["washer"]["profile"]


def test_of_a_run_that_has_begun_only_the_rest_is_planned():
    plan = planned({"dryer/need": need(11, 0, NOW - 900)}, dryer=ALL_DEVICES["dryer"])
    assert running(plan, "dryer") == {0: 2000, 1: 1500}


@pytest.mark.slow
def test_a_heat_pump_keeps_its_minimum_power_and_run_time():
    heat = [slot["heat"] for slot in planned(pump=ALL_DEVICES["pump"])["slots"][:48]]
    runs = [list(run) for is_on, run in groupby([*heat, 800, 800, 800], bool) if is_on]
    assert all(len(run) >= 3 and min(run) >= 800 for run in runs)
    assert sum(heat[slot] for slot in CHEAP) > sum(heat) / 2


@pytest.mark.slow
def test_throttled_sun_is_not_taken_for_cloud():
    site = home_site(grid={"feed_max": 0}, pump=ALL_DEVICES["pump"] | {"heat_loss": 100})

    def plan_after_a_week(throttled):
        scheduler, now = Scheduler(ScheduleSettings(site, PLACE, timetables=NIGHT, time_limit_s=60)), int(NOW // 900)
        for quarter in range(now - 7 * 96, now):
            sun = 10 * clear_sky((quarter + 0.5) * 900, PLACE, 30, 180)
            scheduler.record(quarter, {"pv": min(sun, 0.4) / 4, "throttled": throttled * (sun > 0.4)})
        slots = scheduler.plan(Image({"battery/soc": Sample(50)}), NOW)["slots"]
        heat_kwh = sum(slot["heat"] * slot["step"] for slot in slots if slot["pv"] > 2000) / 3.6e6
        return heat_kwh, sum(max(slot["grid"], 0) * slot["step"] for slot in slots) / 3.6e6

    (_, bought_for_cloud), (heat_on_sun, bought) = plan_after_a_week(0), plan_after_a_week(100)
    assert heat_on_sun > 5
    assert bought < bought_for_cloud / 3


def test_a_demand_charge_flattens_the_import():
    assert max(slot["grid"] for slot in planned(settings={"demand_charge": 10})["slots"]) == 400


def test_a_full_charge_is_planned_on_request():
    assert max(slot["soc"] for slot in planned({"battery/full_charge": True}, battery={"full": 80})["slots"]) == 100


@pytest.mark.slow
@pytest.mark.parametrize(
    ("values", "parts", "breach"),
    [
        ({"battery/soc": 2}, {}, "reserve"),
        ({}, {"grid": {"import_max": 300}}, "connection"),
        ({"car/need": need(1, 40)}, {"car": CAR}, "car"),
        ({"dryer/need": need(0.25)}, {"dryer": ALL_DEVICES["dryer"]}, "dryer late"),
        ({"temperature": -20}, {"pump": ALL_DEVICES["pump"]}, "pump"),
    ],
)
def test_an_impossible_wish_gives_a_plan_that_names_it(values, parts, breach):
    assert list(planned(values, **parts)["breaches"]) == [breach]


@pytest.mark.parametrize(("day", "cheap_hours"), [((3, 28), 4), ((10, 24), 6)])
def test_a_night_tariff_follows_the_clock_change(day, cheap_hours):
    slots = planned(now=datetime(2026, *day, 22, tzinfo=ZoneInfo(ZONE)).timestamp())["slots"]
    assert sum(slot["buy"] == 0.2 for slot in slots[:48]) == 4 * cheap_hours


@pytest.mark.slow
@pytest.mark.timeout(3600)
@pytest.mark.parametrize("count", [5, pytest.param(500, marks=pytest.mark.proof)])
def test_random_problems_give_a_sound_plan_or_a_reason(count):
    reasons = []
    for dice in map(random.Random, range(count)):
        capacity, feed_max, soc = dice.uniform(1, 40), dice.choice([0, 3000, 30_000]), dice.uniform(0, 100)
        parts = {name: ALL_DEVICES[name] for name in dice.sample(sorted(ALL_DEVICES), dice.randrange(3))}
        values = {f"{name}/need": need(dice.uniform(-2, 24), dice.uniform(0, 60)) for name in parts}
        for name, low, high in (
            ("buy", dice.choice([-0.03, 0.13, 0.13]), 0.6),
            ("sell", -0.1, 0.12),
            ("pv", -9000, 12_000),
        ):
            values[name] = {"start": NOW, "step": 3600, "values": [dice.uniform(low, high) for _ in range(30)]}
        parts |= {
            "battery": {"capacity": capacity},
            "grid": {"import_max": dice.uniform(0, 20_000), "feed_max": feed_max},
        }
        try:
            plan = planned({**values, "battery/soc": soc}, settings={"timetables": {}, "time_limit_s": 1}, **parts)
        except Failed as error:
            reasons.append(error.message)
            continue
        for slot in EnergyPlan.from_value(plan).slots[:48]:
            assert slot.grid >= -feed_max
            assert slot.grid <= parts["grid"]["import_max"] + 50 or "connection" in plan["breaches"]
            assert slot.grid + slot.pv + slot.battery >= slot.load + sum(slot.loads.values()) - 3
            assert 0 <= slot.soc <= min(soc - slot.battery / 40 / capacity + 0.2, 100)
            soc = slot.soc
    assert set(reasons) <= {"the solver found no plan: time limit reached"}
    assert len(reasons) <= count / 5


def test_an_infeasible_or_wrong_result_is_never_returned(monkeypatch):
    model = Model()
    model.rows([(model.columns(1, high=1), 1)], low=2)
    with pytest.raises(Failed, match="infeasible"):
        Solver().solve(model)
    monkeypatch.setattr(Solver, "_solve_linear", lambda *_: Result(np.zeros(1), np.zeros(1), 0))
    with pytest.raises(Failed, match="misses a balance by 2"):
        Solver().solve(model)


@pytest.mark.slow
@pytest.mark.anyio
async def test_the_agent_steers_the_plant_learns_and_keeps_its_last_plan_when_it_fails(monkeypatch):
    async def inline(call, *arguments):  # virtual time would not wait for a thread
        return call(*arguments)

    async def no_history(*_):
        raise Failed("no_answer", "series does not answer")

    monkeypatch.setattr(anyio.to_thread, "run_sync", inline)
    monkeypatch.setattr(agent, "read_quarters", no_history)
    async with open_home() as home:
        kv = home.world.kv
        kv.put("agent.schedule.home", {"place": list(PLACE), "buy": "price", "clearness": "fog"})
        kv.put("fog", 0)
        kv.put("price", {"start": NOW, "step": 1800, "values": [0.1, *[0.4] * 99]})
        home.world.start(agent.Schedule())
        await anyio.sleep(910)
        assert home.plant.battery == -5000
        good = kv.at("home.energy.plan")
        assert good["slots"][10]["load"] == pytest.approx(1000, abs=10)
        kv.put("price", "cheap")
        await anyio.sleep(10)
        assert kv.errors() == [
            "no new plan: price: expected a number or a map with start, step and values, not 'cheap'"
        ]
        assert (kv.at("home.energy.plan"), home.plant.battery) == (good, -5000)

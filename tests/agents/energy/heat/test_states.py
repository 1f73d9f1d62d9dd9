"""Each row of the state table, and the guard."""

import math
from functools import cache

import pytest
from hypothesis import given, settings
from hypothesis import strategies as st

from kvagents.energy.heat import MODES
from kvagents.energy.heat.inputs import plausible
from kvagents.energy.heat.report import status_cells, why_lines
from kvagents.energy.heat.source import guard
from tests.agents.energy.heat.rigs import DIRECT, HOUR, MINUTE, Desk


def wanted(name, **readings):
    desk = Desk(**{"pellet" if name == "pump" else "pump": None}).buffer(30)
    desk.read[name] |= readings
    return desk


@pytest.mark.parametrize(
    ("name", "run", "down", "rest"), [("pump", 15, 5, 10), ("pellet", 60, 90, 30)], ids=["heat pump", "pellets"]
)
def test_a_whole_cycle(name, run, down, rest):
    desk = wanted(name)
    desk.until(name, "wait_flow")
    assert (desk.set[name]["on"], desk.set[name]["pump"]) == (False, 100)
    assert desk.until(name, "wait_power") == 20
    assert desk.set[name]["on"]
    assert desk.buffer(66).until(name, "down") == run * MINUTE
    assert desk.set[name]["pump"] > desk.set[name]["on"] == 0
    assert desk.until(name, "off") == down * MINUTE, "it never cools, so this is the time-out"
    assert desk.set[name]["pump"] == desk.sources[name].errors == 0

    desk.buffer(30).until(name, "run")
    desk.buffer(66).until(name, "down")
    desk.read[name] |= {"power": 0, "out": 37.9 if name == "pump" else 61.9}
    assert desk.until(name, "off") == MINUTE
    desk.buffer(30).until(name, "wait_time")
    assert desk.buffer(66).until(name, "off") == 10
    assert desk.buffer(30).until(name, "wait_flow") == rest * MINUTE - 80


@pytest.mark.parametrize(
    ("name", "readings", "state", "minutes", "error"),
    [
        ("pump", {"flow": 0.3}, "wait_flow", 1, "no flow"),
        ("pellet", {"flow": None}, "wait_flow", 1, "no flow"),
        ("pump", {"power": 200}, "wait_power", 4, "did not start"),
        ("pellet", {"power": 0}, "wait_power", 25, "did not start"),
        ("pump", {"in": 38}, "wait_temp", 10, "did not warm up"),
        ("pellet", {"out": 55}, "wait_temp", 75, "did not warm up"),
        ("pump", {"ice": True}, "ice", 15, "did not finish defrosting"),
    ],
)
def test_a_time_out_is_an_error(name, readings, state, minutes, error):
    desk = wanted(name, **readings)
    desk.until(name, state)
    assert desk.until(name, "down") == minutes * MINUTE
    assert desk.why(name)["problem"].startswith(error)


@pytest.mark.parametrize(
    ("name", "readings", "error"),
    [
        ("pump", {"flow": 0}, "no flow"),
        ("pump", {"pump": False}, "no flow"),
        ("pump", {"out": None}, "outlet temperature unknown"),
        ("pump", {"out": 62}, "too hot"),
        ("pellet", {"out": 88}, "too hot"),
    ],
)
def test_a_hazard_stops_a_source_at_once(name, readings, error):
    desk = wanted(name)
    desk.until(name, "run")
    desk.read[name] |= readings
    assert not guard(desk.sources[name].source, desk.read[name], desk.set[name])["on"], "the guard alone would do"
    assert desk.run().why()["summary"] == f"{name} cools down: {error}"


@pytest.mark.parametrize(("part", "readings"), [("pellet", {"out": 80}), ("buffer", {"water": 86})])
def test_heat_ends_a_run_early_without_an_error(part, readings):
    desk = wanted("pellet")
    desk.until("pellet", "run")
    desk.read[part] |= readings
    assert desk.until("pellet", "down") == 10
    assert not desk.sources["pellet"].errors


def test_defrosting_gets_the_full_flow():
    desk = wanted("pump")
    desk.until("pump", "run")
    assert desk.set["pump"]["pump"] < 100
    desk.read["pump"]["ice"] = True
    assert desk.run().set["pump"]["pump"] == 100
    desk.read["pump"]["ice"] = False
    assert desk.until("pump", "run") == 10


def test_a_weak_pump_is_not_throttled_below_the_least_flow():
    desk = wanted("pump", flow=0.5, out=38).run(HOUR)
    assert 60 < desk.set["pump"]["pump"] < 100


def test_retries_back_off_to_an_hour_and_a_good_run_clears_the_error():
    desk, pauses = wanted("pump", flow=0, power=0, out=35), []
    for _ in range(6):
        desk.until("pump", "down")
        pauses.append(desk.until("pump", "wait_flow") / MINUTE)
    assert pauses == [5, 10, 20, 40, 60, 60]
    desk.read["pump"] |= {"flow": 1, "power": 900, "out": 40}
    assert not desk.run(16 * MINUTE).why("pump")["problem"]


@pytest.mark.parametrize("part", ["gas", "rooms"])
@pytest.mark.parametrize("read_back", [False, None])
def test_without_a_meter_the_pump_must_read_back(part, read_back):
    desk = Desk(**DIRECT)
    desk.read["gas"]["out"], desk.read[part]["pump"] = 20, True
    desk.until("gas", "run")
    desk.read[part]["pump"] = read_back
    assert desk.run().why()["summary"] == "gas cools down: no flow"


@cache
def plants():
    return [Desk(**changes).controller.plant for changes in ({}, DIRECT, {"buffer": None, "water": {"at": "w"}})]


VALUES = (None, math.nan, math.inf, "7", True, False, -127, 0, 0.3, 1, 7, 20, 35, 50, 61.5, 70, 86, 99, 5000)


@pytest.mark.slow
@settings(max_examples=40, deadline=None, derandomize=True)
@given(st.randoms(use_true_random=True))
def test_the_laws_hold_and_can_be_explained_whatever_the_inputs(random):
    """The rig checks each step: no fire without flow or above the limit, and no transition outside the table."""
    plant = random.choice(plants())
    desk = Desk(plant).buffer(30)
    for _ in range(25):
        desk.run(random.choice((10, 70, 300)))
        assert all(0 <= value <= 100 for part in desk.set.values() for value in part.values())
        why = desk.why()
        assert "None" not in str([*why_lines(why, None), *(status_cells(row, None) for row in why["parts"])])
        part = random.choice([part for part in plant.parts if part.reads])
        signal = random.choice(list(part.reads))
        desk.read[part.name][signal] = plausible(signal, random.choice(VALUES))
        desk.inputs.outside = random.choice((None, -20, 5, 25))
        desk.inputs.mode, desk.inputs.test = random.choice(MODES), random.choice((None, None, part.name))
        desk.local += random.choice((0, 0, 200 * HOUR, -HOUR))


@pytest.mark.parametrize(("power", "reported_s"), [(15, 40), (1000, 610)])
def test_a_source_that_gives_no_heat_is_reported_and_stopped(power, reported_s):
    desk = Desk().buffer(20)
    desk.until("pump", "run")
    desk.read["pump"] |= {"out": 35, "power": power}
    assert desk.run(reported_s).why("pump")["problem"] == "runs but gives no heat"
    assert desk.run(610 - reported_s).sources["pump"].state == "down"


def test_a_room_below_the_frost_limit_is_reported():
    desk = Desk()
    desk.read["rooms"]["room"] = 5
    assert "below the frost limit" in desk.run().why("rooms")["problem"]

"""Actions and conditions mean what they say, or are reported while the rest of the rule runs."""

from __future__ import annotations

import pytest

from kvnode.core.path import Path
from tests.agents.rules.house import House, plan
from tests.agents.rules.test_forms import device

ABOUT = {
    "home.dry": "switch",
    "home.window": "open",
    "home.temp": "temperature",
    "home.outside": "temperature",
    "home.power": "power",
    "home.pv": {"kind": "power", "unit": "kW"},
    "home.humidity": "humidity",
    "home.mode": {"kind": "choice", "options": ["off", "eco", "comfort"]},
}
VALUES = {"dry": True, "window": False, "temp": 20, "power": 2500, "pv": 1.5, "humidity": 70, "mode": "eco"}
VALUES["outside"] = -20


@pytest.mark.parametrize(
    "condition",
    [
        "dry == 'on'",
        "dry == on and window == 'closed'",
        "! window && dry",
        "dry AND NOT window",
        "mode == 'Eco' and mode != off",
        "mode not in ('off', 'comfort') and mode in ['eco']",
        "power > 2 kW and power < 3kW and pv < 1600 W",
        "abs(power - 2 kW) < 0.6 kW",
        "temp < 69 °F and humidity > 65 % and humidity % 7 == 0",
        "day_of_week == 'Thu'",
        "outside < -3 °F and outside > -5 °F",
        "not plain and plain == false and 'ff' in plain",
    ],
)
def test_a_condition_as_people_type_it(condition):
    home = House({"x": {"in": "home", "while": condition, "do": {"ok": True}}}, about=ABOUT, plain="off", **VALUES)
    assert home.log() == ["00:00:00 home.ok = True"]


@pytest.mark.parametrize(
    ("condition", "message", "runs"),
    [
        ("dry == 'ture'", 'dry: expected on or off, not "ture"; did you mean true?', True),
        ("mode in ('eco', 'confort')", "did you mean comfort?", True),
        ("home.dry > 50", "home.dry: expected on or off, not 50", True),
        ("pv > power", "pv is in kW, but power is in W", True),
        ("day_of_week == 'monday'", "expected one of mon, tue", True),
        ("mode == 'eco' or 'comfort'", "or 'comfort' is always true", True),
        ("temp > 21,5", "write a decimal point", False),
        ("dry, window", "join conditions with and, or", False),
        ("temp = 21", "compare with ==", False),
        ("hour > 22:00", "hour is a number", False),
        ("{{ dry }}", "write it without {{ }}", False),
        ("temp > 2 kW", "cannot convert 2 kW to °C", False),
        ("temp - 2 °F > 18", "cannot convert 2 °F", False),
        ("next(dry)", "dry has no options", False),
    ],
)
def test_a_condition_with_a_mistake(condition, message, runs):
    found = plan({"x": {"in": "home", "while": condition, "do": {"ok": True}}}, about=ABOUT)
    (problem,) = found.problems
    assert message in problem.message
    assert bool(found.bindings) is runs


def test_a_value_that_is_called_on_stays_a_name():
    home = House({"x": {"in": "home", "while": "on", "do": {"ok": True}}}, on=False)
    assert home.log() == []


def test_a_text_that_was_stored_in_a_switch_is_read_or_reported():
    home = House({"x": {"in": "home", "while": "window", "do": {"ok": True}}}, about=ABOUT, window="closed")
    home.set("01:00", "home.window", "ajar")
    assert home.log() == []
    (error,) = home.engine.errors().values()
    assert error.message == 'home.window is fault (expected open or closed, not "ajar")'


def test_a_rule_runs_without_the_action_that_does_not_fit():
    found = plan({"x": {"in": "home", "while": "true", "do": {"dry": "off", "mode": "confort"}}}, about=ABOUT)
    assert [(str(one.path), one.code) for one in found.problems] == [("agent.rules.house.x.do", "value")]
    (rule,) = found.bindings.values()
    assert [(str(write.path), write.value) for write in rule.writes] == [("home.dry", False)]


def test_a_computed_value_is_checked_when_it_is_set():
    home = House({"x": {"in": "home", "when": "word", "do": {"mode": {"expr": "value"}}}}, about=ABOUT, word="")
    home.set("01:00", "home.word", "warm")
    assert [one.code for one in home.engine.errors().values()] == ["value"]
    home.set("02:00", "home.word", "Comfort")
    assert home.log() == ["02:00:00 home.mode = comfort"]
    assert list(home.engine.errors().values()) == [None]


def test_next_goes_round():
    home = House({"x": {"in": "home", "when": "key", "do": {"mode": {"expr": "next(mode)"}}}}, about=ABOUT, mode="eco")
    for _ in range(3):
        home.send(Path.parse("home.key"), True)
    assert [line.split()[-1] for line in home.log()] == ["comfort", "off", "eco"]


@pytest.mark.parametrize(
    ("do", "message"),
    [
        ({"home.lamp.brightness": 50}, "home.lamp has no brightness"),
        ({"home.blind.postion": 50}, "home.blind has no postion; did you mean position?"),
        ({"home.blind.position": 255}, "home.blind.position: expected at most 100, not 255"),
        ({"home.dry": {"expr": "5 if home.window else on"}}, "home.dry: expected on or off, not 5"),
        ({"home.temp": 21, "5": None}, "YAML ends a value at the comma before 5: write a decimal point"),
    ],
)
def test_parts_and_limits_of_devices(do, message):
    paths = {"home.lamp": "light", "home.blind": "cover", "home.blind.position": "cover"}
    sources = {path: device(path, kind) for path, kind in paths.items()}
    (problem,) = plan({"x": {"while": "true", "do": do}}, sources=sources, about=ABOUT).problems
    assert problem.message == message

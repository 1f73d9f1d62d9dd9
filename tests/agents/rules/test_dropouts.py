"""An input that is unknown for a moment restarts no timer, and shortens none."""

from __future__ import annotations

from datetime import datetime

import pytest

from kvagents.rules.model.state import State
from tests.agents.rules.house import House


def drop_out(home, minute, path, value, problem="lost"):
    home.set(f"{minute}:00", path, value, problem=problem)
    home.set(f"{minute}:01", path, value)


@pytest.mark.parametrize("problem", ["lost", "stale", "unknown"])
def test_a_run_time_limit_acts(problem):
    home = House({"limit": {"in": "home", "while": "heater", "for": "1 h", "do": {"heater": False}}}, heater=True)
    drop_out(home, "00:20", "home.heater", True, problem)
    home.restart()
    drop_out(home, "00:50", "home.heater", True, problem)
    home.until("03:00")
    assert home.log() == ["01:00:00 home.heater = False"]


def test_nothing_starts_until_the_input_is_back():
    home = House({"x": {"in": "home", "while": "open", "for": "10 min", "do": {"alarm": True}}}, open=True)
    home.set("00:05", "home.open", True, problem="lost")
    home.set("00:20", "home.open", True)
    assert home.log() == ["00:20:00 home.alarm = True"]


def test_linger_of_a_rule_that_keeps_going_runs_on():
    rule = {"in": "home", "while": "wind > 12", "linger": "15 min", "stale": "keep", "else": {"calm": True}}
    home = House({"storm": rule}, wind=20)
    home.set("01:00", "home.wind", 3)
    drop_out(home, "01:10", "home.wind", 3)
    home.until("02:00")
    assert home.log() == ["01:15:00 home.calm = True"]


def test_linger_does_not_count_a_dropout_as_the_end():
    home = House({"x": {"in": "home", "while": "washer > 3", "linger": "3 min", "else": {"done": True}}}, washer=500)
    home.set("01:00", "home.washer", 500, problem="lost")
    home.set("01:02", "home.washer", 0)
    home.until("02:00")
    assert home.log() == ["01:05:00 home.done = True"]


@pytest.mark.parametrize(("back", "runs"), [("06:00:01", True), ("06:11:00", False)])
def test_a_time_waits_for_its_condition_within_late(back, runs):
    home = House({"x": {"in": "home", "at": "06:00", "if": "rain < 3", "do": {"valve": True}}}, rain=0)
    home.set("05:59:59", "home.rain", 0, problem="lost")
    home.set(back, "home.rain", 0)
    home.until("12:00")
    assert home.log() == ([f"{back} home.valve = True"] if runs else [])


def test_the_stored_form_of_timers_and_earlier_values():
    time = datetime.fromisoformat("2026-06-04T12:00Z")
    repeat = {"did": "do", "waits": [], "due": time, "given": {"value": "hold"}}
    entry = {"active": True, "lost": time, "repeat": repeat, "earlier": {"home.lamp": False}}
    assert State.from_value(entry).value() == entry

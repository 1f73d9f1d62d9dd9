"""Expressions read the recent past of a value, and the sun's direction."""

from __future__ import annotations

from datetime import timedelta
from pathlib import Path as FilePath
from typing import Any

import pytest

from kvagents.framework.past import PastChange
from kvagents.rules.model.state import State
from kvagents.rules.simulation.replay import Replay
from kvagents.rules.simulation.virtual import VirtualHouse
from kvnode.core.path import Path
from kvnode.data.text.value_text import parse_json
from tests.agents.rules.house import ROOT, House, at, plan, problems
from tests.agents.rules.test_examples import RULES

pytestmark = pytest.mark.slow

IT = ROOT / ("it",)
FIXTURE = FilePath(__file__).parents[2] / "fixtures/house-entries/rule-past.jsonl"
BOTH = {"it": {"in": "home", "compute": {"quiet": "since(door)", "result": "mean_over(temp, 1 h)"}}}
RESULT = Path.parse("home.result")


def computing(expression: str, **more: Any) -> House:
    return House({"it": {"in": "home", "compute": {"result": expression}}}, **more)


@pytest.mark.parametrize("restarts", [False, True])
@pytest.mark.parametrize(
    ("function", "expected"),
    [("sum_over", 48), ("mean_over", 18), ("min_over", 12), ("max_over", 24), ("change_over", -6)],
)
def test_functions_of_a_period(function: str, expected: int, restarts: bool) -> None:
    home = computing(f"{function}(temp, 1 h)", temp=99)
    home.set("00:10", "home.temp", 18)
    home.until("00:50")
    assert home.value(RESULT) is None
    assert home.engine.errors()[IT] == ("explained", "home.temp is not recorded for the whole period yet")
    for clock, value in {"01:20": 24, "01:40": 12, "01:50": 12}.items():
        home.set(clock, "home.temp", value)
        if restarts:
            home.restart(home.now + timedelta(minutes=2))
    home.until("02:00")
    assert (home.value(RESULT), home.engine.errors()[IT]) == (expected, None)


@pytest.mark.parametrize(("back", "expected"), [("02:04", 20), ("02:10", None)])
def test_a_long_gap_starts_the_record_anew(back: str, expected: int | None) -> None:
    down, lost = (computing("mean_over(temp, 1 h)", temp=20) for _ in range(2))
    down.until("02:00")
    down.restart(at(back))
    lost.set("02:00", "home.temp", 20, problem="lost")
    lost.set(back, "home.temp", 20)
    assert down.value(RESULT) == lost.value(RESULT) == expected


def test_a_report_of_the_same_value_is_no_change_even_after_a_restart() -> None:
    home = House({"quiet": RULES["quiet"]}, entrance__door=False)
    home.set("08:00", "home.entrance.door", True)
    home.set("08:00:10", "home.entrance.door", False)
    home.set("20:00", "home.entrance.door", False)
    home.restart(at("07:00", day=6))
    home.advance(at("12:00", day=6))
    assert home.log() == ["08:01:00 home.notify ! The door has not moved for two days"]


def test_the_garden_is_watered_unless_it_has_rained_although_the_gauge_starts_again_at_midnight() -> None:
    home = House({"water": RULES["water"]}, about={"home.garden.rain": "rain"}, garden__rain=0)
    for day, clock, total in [(4, "22:00", 2), (5, "00:00", 0), (5, "03:00", 1.5), (6, "00:00", 0), (6, "07:00", 0)]:
        home.advance(at(clock, day))
        home.tell(Path.parse("home.garden.rain"), total)
    assert [done.time.day for done in home.done if done.value] == [4, 6]


def test_a_replay_knows_the_past_from_its_start() -> None:
    rules = plan({name: RULES[name] for name in ("water", "quiet")}, about={"home.garden.rain": "rain"}).bindings
    replay = Replay(list(rules.values()), at("00:00", day=5))
    assert replay.begins == at("00:00", day=4)
    replay.feed(PastChange(at("12:00", day=3), Path.parse("home.entrance.door"), False))
    replay.feed(PastChange(at("13:00", day=3), Path.parse("home.garden.rain"), 0))
    replay.feed(PastChange(at("20:00", day=4), Path.parse("home.garden.rain"), 4))
    assert [(line.time, line.rule) for line in replay.finish(at("13:00", day=5))] == [(at("12:01", day=5), "quiet")]


def test_the_trace_shows_the_past_as_it_was_asked_for_and_the_sun() -> None:
    rule = {"in": "home", "while": "since(door) > 1 min and azimuth > 170", "do": {"x": 1}}
    home = House({"it": rule}, "13:03", door=False)
    home.until("13:10")
    inputs = home.engine.state(IT).runs[0].inputs
    assert {name: round(found["value"]) for name, found in inputs.items()} == {"since(door)": 120, "azimuth": 180}


def test_a_busy_sensor_costs_one_write_a_minute() -> None:
    home = House({"it": {"in": "home", "while": "mean_over(power, 1 h) > 5000", "do": {"x": 1}}}, power=0)
    writes = 0
    for second in range(1, 600):
        home.set(f"00:{second // 60}:{second % 60}", "home.power", second)
        writes += len(home.engine.changed())
    assert writes == 10


def test_a_stored_record_is_read() -> None:
    state = State.from_value(parse_json(FIXTURE.read_text())["value"])
    assert state is not None
    home = VirtualHouse(at("01:00"), {Path.parse("home.temp"): 22, Path.parse("home.door"): True})
    home.begin(plan(BOTH).bindings.values(), {IT: state})
    assert (home.value(RESULT), home.value(Path.parse("home.quiet"))) == (21, 1800)


def test_the_sun_is_in_the_south_at_noon_unless_a_value_has_that_name() -> None:
    assert computing("round(azimuth)", now="13:05").value(RESULT) == 180
    assert computing("azimuth", about={"home.azimuth": "count"}, azimuth=7).value(RESULT) == 7


@pytest.mark.parametrize(
    ("condition", "complaint"),
    [
        ("mean_over(temp) > 3", "write it as mean_over(temp, 24 h)"),
        ("since(temp + 1) > 3", "write it as since(door)"),
        ("max_over(temp, 5 s) > 3", "at least a minute"),
        ("max_over(mode, 5 h) > 3", "home.mode is not a number"),
    ],
)
def test_mistakes(condition: str, complaint: str) -> None:
    (found,) = problems({"it": {"in": "home", "while": condition, "do": {"x": 1}}}, about={"home.mode": "text"})
    assert complaint in found


def test_a_time_within_the_first_period_is_not_reported_as_missed() -> None:
    rule = {"in": "home", "at": "06:00", "if": "max_over(temp, 24 h) > 25", "do": {"valve": True}}
    home = House({"it": rule}, temp=30)
    home.until("23:00")
    assert (home.engine.errors()[IT].code, home.log()) == ("explained", [])
    home.advance(at("07:00", day=5))
    assert (home.engine.errors()[IT], home.log()) == (None, ["06:00:00 home.valve = True"])


@pytest.mark.parametrize(("kind", "expected"), [("count", 2), ("energy", 0)])
def test_only_a_meter_skips_its_zeros(kind: str, expected: int) -> None:
    home = computing("change_over(total, 1 h)", total=2, about={"home.total": kind})
    home.set("00:30", "home.total", 0)
    home.set("00:40", "home.total", 2)
    home.until("01:10")
    assert home.value(RESULT) == expected

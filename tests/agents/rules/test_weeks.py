"""A week is a value, which rules read as the value that is in force."""

from __future__ import annotations

from datetime import UTC, datetime
from pathlib import Path as FilePath
from typing import Any

import pytest

from kvagents.framework.past import PastChange
from kvagents.rules.model.state import State
from kvagents.rules.simulation.replay import Replay
from kvagents.rules.simulation.virtual import VirtualHouse
from kvnode.core.path import Path
from kvnode.data.text.value_text import parse_json
from kvnode.model.kinds import kind
from kvnode.model.literals import Domain, Misfit
from tests.agents.rules.house import BERLIN, ROOT, House, at, plan, problems

FIXTURE = FilePath(__file__).parents[2] / "fixtures/house-entries/week.jsonl"
WEEK, STATE = (parse_json(line)["value"] for line in FIXTURE.read_text().splitlines())
ABOUT = {"home.heating": {"kind": "week", "unit": "°C"}}
FOLLOW = {"it": {"in": "home", "when": "heating", "do": {"goal": {"expr": "value"}}}}
HEATING, IT = Path.parse("home.heating"), ROOT / ("it",)


@pytest.mark.parametrize(
    ("unit", "given", "stored"),
    [
        (
            "°C",
            {"Mon-Fri": {"22:00": 17, "6:00": "21,5"}, "sat": {"08:00": "68 °F"}},
            "mon-fri 06:00 21.5, 22:00 17; sat 08:00 20",
        ),
        ("°C", " saturday, sun 8:00 = 21,5 23:00 17;\n", "saturday, sun 08:00 21.5, 23:00 17"),
        (None, {"fri-mon": {"06:00": True, "07:00": "No"}}, "fri-mon 06:00 on, 07:00 off"),
    ],
)
def test_a_week_is_stored_as_text(unit: str | None, given: Any, stored: str) -> None:
    domain = Domain(kind("week"), unit)
    assert domain.fit(given) == domain.fit(stored) == stored


@pytest.mark.parametrize(
    ("given", "complaint"),
    [
        (21, "expected a week such as"),
        ("", "expected a week such as"),
        ("mon 06:00", "not 'mon 06:00'"),
        ("m 06:00 21", "expected days"),
        ("mon 25:00 21", "25:00 is not a time"),
        ("mon 06:00 warm", "expected a number in °C"),
        ("mon-fri 06:00 21; fri 06:00 19", "friday has 06:00 twice"),
        ({"mon": {"dawn": 21}}, "'dawn' is not a time"),
        ("mon 06:00-08:00", "the range from 06:00 has no value"),
        ("mon 06:00 21, 22:00 17, sat-sun 08:00 21", "put a semicolon"),
        ("mon 06:00 21; away sunday 15", "expected one absence"),
        ("mon 06:00 21; away 2027-01-09T08:00..2027-01-02T08:00 15", "must end after it begins"),
        ({"mon": 21}, "mon: expected times and values"),
    ],
)
def test_mistakes(given: Any, complaint: str) -> None:
    with pytest.raises(Misfit, match=complaint):
        Domain(kind("week"), "°C").fit(given)


def test_a_change_by_hand_lasts_until_the_next_slot() -> None:
    home = House(FOLLOW, "05:00", ABOUT, heating=WEEK)
    home.set("07:00", "home.goal", 23)
    home.restart(at("07:30"))
    home.set("08:00", "home.heating", WEEK.replace("23:00", "23:30"))
    home.set("09:00", "home.heating", WEEK.replace("17.5", "18"))
    home.restart(at("23:30"))
    assert home.log() == [
        "05:00:00 home.goal = 17",
        "06:00:00 home.goal = 21",
        "08:30:00 home.goal = 17.5",
        "09:00:00 home.goal = 18",
        "23:30:00 home.goal = 17",
    ]


def test_a_slot_is_a_wish_so_that_it_reaches_a_thermostat_that_was_away() -> None:
    home = House(FOLLOW, "07:00", ABOUT, heating=WEEK)
    assert home.engine.state(IT).wants[Path.parse("home.goal")].is_wish


def test_an_absence_replaces_the_slots_and_a_change_by_hand() -> None:
    home = House(FOLLOW, "05:00", ABOUT, heating=WEEK)
    home.set("05:10", "home.goal", 23)
    home.set("05:20", "home.heating", f"{WEEK}; away 2026-06-04T05:20..2026-06-04T07:00 17")
    home.until("08:00")
    assert home.log() == ["05:00:00 home.goal = 17", "05:20:00 home.goal = 17", "07:00:00 home.goal = 21"]


def test_a_stored_state_is_read() -> None:
    home = VirtualHouse(at("07:00"), {HEATING: WEEK})
    state = State.from_value(STATE)
    assert state is not None
    home.begin(plan(FOLLOW, about=ABOUT).bindings.values(), {IT: state})
    home.advance(at("09:00"))
    assert [done.value for done in home.done] == [17.5]


def test_a_condition_reads_the_value_in_force() -> None:
    rule = {"in": "home", "while": "heating > 20 °C", "do": {"pump": True}, "else": {"pump": False}}
    home = House({"it": rule}, about=ABOUT, heating=WEEK)
    home.until("12:00")
    assert home.log() == ["06:00:00 home.pump = True", "08:30:00 home.pump = False"]


def test_a_broken_week_is_an_error() -> None:
    home = House(FOLLOW, about=ABOUT, heating="mon 06:00 warm")
    assert "expected a number in °C" in str(home.engine.errors()[IT])
    home.set("01:00", "home.heating", WEEK)
    assert (home.engine.errors()[IT], home.log()) == (None, ["01:00:00 home.goal = 17"])


@pytest.mark.parametrize(
    ("day", "expected"),
    [((3, 29), ["01:00 4", "03:00 2", "06:00 3"]), ((10, 25), ["02:00 4", "02:30 1", "03:00 2", "06:00 3"])],
)
def test_both_changes_of_the_clocks_in_a_replay(day: tuple[int, int], expected: list[str]) -> None:
    start = datetime(2026, *day, tzinfo=UTC)
    replay = Replay(list(plan(FOLLOW, about=ABOUT).bindings.values()), start)
    replay.feed(PastChange(time=start, path=HEATING, value="sun 02:30 1, 03:00 2, 06:00 3, 22:00 4"))
    lines = replay.finish(start.replace(hour=12))
    assert [f"{line.time.astimezone(BERLIN):%H:%M} {line.value}" for line in lines] == expected


@pytest.mark.parametrize(
    ("typed", "stored"),
    [
        ("mon-sun 06:00-08:00 on", "mon-sun 06:00 on, 08:00 off"),
        ("6:00 on, 10pm off", "mon-sun 06:00 on, 22:00 off"),
        ("Mo-Fr 06.00 21.50, 22.00 17.00", "mon-fri 06:00 21.5, 22:00 17.0"),
        ("Sa, So: 6.00 = 21,5 22.00 = 17", "sat-sun 06:00 21.5, 22:00 17"),
        ("6 a.m. to 8 a.m. on weekdays", "mon-fri 06:00 on, 08:00 off"),
        ("daily 6.00-8.00, 17.00-19.00", "mon-sun 06:00 on, 08:00 off, 17:00 on, 19:00 off"),
        ("sat 6:00 - 8:00 and 17:00 - 19:00 on", "sat 06:00 on, 08:00 off, 17:00 on, 19:00 off"),
        ("sun 22:00-6:00 on", "mon 06:00 off; sun 22:00 on"),
        ("weekends 00:00-24:00", "mon 00:00 off; sat-sun 00:00 on"),
        ("fri 18:00 on, 24:00 off", "fri 18:00 on; sat 00:00 off"),
        ("fri 6pm on, midnight off", "fri 18:00 on; sat 00:00 off"),
        ("daily 6-22 21, 22-6 17", "mon-sun 06:00 21, 22:00 17"),
        ("mon 06:00 -18, 22:00 -20.50", "mon 06:00 -18, 22:00 -20.5"),
        ("sat 06:00 weekend, 09:00 Radio 1, 12:00 off peak", "sat 06:00 weekend, 09:00 Radio 1, 12:00 off peak"),
        (
            {"weekdays": "6am-8am", "sat": {6.3: True, "9pm": False}},
            "mon-fri 06:00 on, 08:00 off; sat 06:30 on, 21:00 off",
        ),
    ],
)
def test_a_week_is_read_as_people_type_it(typed: Any, stored: str) -> None:
    domain = Domain(kind("week"))
    assert domain.fit(typed) == domain.fit(stored) == stored


@pytest.mark.parametrize(
    ("typed", "cause"),
    [
        ("mon 06:00-08:00 21", "ends on monday 08:00, and no value follows"),
        ("mon 06:00-08:00 off", "no value follows"),
        ("mon 06:00-08:00, 17:00-19:00 21", "the range from 06:00 has no value"),
        ("sun 22:00-06:00 on; mon 05:00-07:00 on", "monday 05:00 lies within the range from sunday 22:00"),
        ("mon 06:00 on; 22:00 off", "22:00 has no days"),
        ("mon 06:00 on, 22 off", "write each time as in 22:00"),
        ("mon 06:00 on, sunset off", "write each time as in 22:00"),
        ("mon 06:00 on sat 08:00 off", "put a semicolon"),
        ("mon 6-8pm on", "6 may be am or pm"),
        ("mon 06:00 -, 08:00 on", "'-' is not a value"),
        ("mon 06:00 / 08:00 on", "'/' is not a value"),
        ("mon 06:00-sunset on", "is not a value"),
        ("mon 06:00 on, 08:00 off again", "remove the text after off"),
        ("mon 06:00 21 / 22:00 17", "separate the times with commas"),
        ("mon 08:00-5 on", 'write "05:00" or "17:00"'),
        ("mon sunset on", "a week has fixed times"),
        pytest.param("mon 06:00 on; " * 1000, "too large", id="large"),
    ],
)
def test_an_unclear_week_is_refused_with_its_cause(typed: str, cause: str) -> None:
    with pytest.raises(Misfit, match=cause):
        Domain(kind("week")).fit(typed)


@pytest.mark.parametrize("rule", [FOLLOW["it"], {"in": "home", "while": "heating", "do": {"goal": True}}])
def test_a_week_with_a_value_that_its_target_cannot_take_switches_nothing_on(rule: dict[str, Any]) -> None:
    week = "mon-sun 06:00 on, 08:00 of"
    (problem,) = problems(
        {"it": rule}, about={"home.heating": {"kind": "week", "initial": week}, "home.goal": "switch"}
    )
    assert "monday 08:00 does not fit" in problem
    home = House({"it": rule}, "07:00", {"home.heating": "week", "home.goal": "switch"}, heating=week)
    assert 'expected on or off, not "of"' in home.engine.errors()[IT].message
    assert home.log() == []


def test_a_rule_may_keep_some_values_of_a_week_from_its_target() -> None:
    about = {"home.heating": {"kind": "week", "initial": "mon 06:00 21, 08:00 manual"}, "home.goal": "setpoint"}
    assert problems({"it": FOLLOW["it"] | {"if": "value != 'manual'"}}, about=about) == []


def test_a_week_of_unknown_words_does_not_keep_a_state_rule_active() -> None:
    about = {"home.heating": {"kind": "week", "initial": "Mo-Fr 6:00 an, 22:00 aus"}}
    (problem,) = problems({"it": {"in": "home", "while": "heating", "do": {"goal": True}}}, about=about)
    assert 'expected on or off, not "an"' in problem


def test_a_rule_can_compare_a_new_slot_with_the_one_before() -> None:
    rule = {"in": "home", "when": "heating", "if": "old == 17 and value > 17", "do": {"boost": True}}
    home = House({"it": rule}, "05:00", ABOUT, heating="mon-sun 06:00 21, 12:00 22, 22:00 17")
    home.until("23:00")
    assert home.log() == ["06:00:00 home.boost = True"]

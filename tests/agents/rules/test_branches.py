"""One rule has several causes, and its steps branch."""

from __future__ import annotations

from typing import Any

import pytest

from kvagents.rules.checking.meaning import meaning_of
from kvagents.rules.model.fact import Fact
from kvnode.core.path import Path
from tests.agents.rules.house import ROOT, House, at, plan, problems

IT = ROOT / ("it",)
WATER = {
    "in": "home",
    "when": "key",
    "do": [
        {
            "choose": [
                {"if": "value == 1", "then": [{"front": True}, "10 min", {"front": False}]},
                {
                    "if": "value == 2",
                    "then": ["10 min", {"if": "dry", "then": {"back": True}, "else": {"back": False}}],
                },
                {"else": {"event": {"notify": "What?"}}},
            ]
        },
        {"done": True},
    ],
}


def test_a_run_knows_which_of_its_causes_it_has() -> None:
    rule = {"in": "home", "when": ["door", "home.gate"], "at": ["07:00", "alarm"], "do": {"last": {"expr": "cause"}}}
    home = House({"it": rule}, about={"home.alarm": "time_of_day"}, door=False, gate=False, alarm="08:00")
    home.set("06:00", "home.gate", True)
    home.set("09:00", "home.door", True)
    assert [line.split()[-1] for line in home.log()] == ["home.gate", "07:00", "alarm", "door"]
    newest = home.engine.state(IT).runs[0]
    assert (newest.why, newest.inputs["value"]["of"]) == ("when home.door", "home.door")


def test_with_one_cause_that_name_is_still_a_value() -> None:
    home = House({"it": {"in": "home", "when": "door", "do": {"last": {"expr": "cause"}}}}, door=False, cause="wind")
    home.set("06:00", "home.door", True)
    assert home.log() == ["06:00:00 home.last = wind"]


def test_parts_of_the_day_that_touch_or_overlap_are_one() -> None:
    spans = ["06:00..08:00", "08:00..09:00 thu", "08:30..10:00", "17:00..22:00 sat"]
    home = House({"it": {"in": "home", "during": spans, "do": {"goal": 21}, "else": {"goal": 17}}})
    home.until("23:00")
    assert home.log() == ["06:00:00 home.goal = 21", "10:00:00 home.goal = 17"]


@pytest.mark.parametrize("is_down", [False, True])
def test_a_first_value_triggers_once_if_the_rule_asks_for_it(is_down: bool) -> None:
    rule = {"in": "home", "when": "leak", "if": "value", "do": {"valve": False}}
    home = House({"it": rule | {"initially": "act"}, "plain": rule | {"do": {"other": False}}})
    if is_down:
        home.restart(at("06:00"), {Path.parse("home.leak"): Fact(True, at("05:00"))})
    else:
        home.set("06:00", "home.leak", True)
    home.restart(at("07:00"))
    assert home.log() == ["06:00:00 home.valve = False"]


def test_the_first_case_that_holds_is_taken_and_traced() -> None:
    home = House({"it": WATER}, key=0, dry=False)
    home.set("06:00", "home.key", 2)
    home.set("06:05", "home.dry", True)
    home.set("07:00", "home.key", 3)
    assert home.log() == [
        "06:10:00 home.back = True",
        "06:10:00 home.done = True",
        "07:00:00 home.done = True",
        "07:00:00 home.notify ! What?",
    ]
    assert [run.chose for run in home.engine.state(IT).runs] == [["else"], ["if value == 2", "if dry"]]


def test_a_restart_goes_on_in_the_same_case() -> None:
    home = House({"it": WATER}, key=0, dry=True, front=False)
    home.set("06:00", "home.key", 1)
    home.restart(at("06:05"))
    home.until("07:00")
    assert home.log()[1:] == ["06:10:00 home.front = False", "06:10:00 home.done = True"]


def test_a_new_run_that_takes_another_case_undoes_what_the_last_one_began() -> None:
    home = House({"it": WATER}, key=0, dry=True, front=False)
    home.set("06:00", "home.key", 1)
    home.set("06:05", "home.key", 2)
    assert home.log() == ["06:00:00 home.front = True", "06:05:00 home.front = False"]


def test_an_unknown_condition_cancels_the_run() -> None:
    home = House({"it": WATER}, key=0)
    home.set("06:00", "home.key", 2)
    home.until("07:00")
    assert home.log() == []
    assert home.engine.errors()[IT] == (
        "input",
        "the run is cancelled, because a branch is unknown: home.dry is missing",
    )


def test_the_plan_shows_the_cases() -> None:
    assert list(meaning_of(plan({"it": WATER}).bindings[IT]))[5:] == [
        "do: else if value == 2",
        "do:   wait 600 s",
        "do:   if home.dry",
        "do:     home.back = true",
        "do:   else",
        "do:     home.back = false",
        "do: else",
        'do:   send "What?" to home.notify',
        "do: home.done = true",
    ]


@pytest.mark.parametrize(
    ("more", "complaint"),
    [
        ({"do": {"if": "dry", "than": {"lamp": True}}}, "than is beside a branch"),
        ({"do": {"if": "dry"}}, "each case needs if and then"),
        ({"do": {"choose": [{"else": {}}, {"if": "dry", "then": {}}]}}, "the last one may have else"),
        ({"if": "cause == 'dor'"}, "did you mean door?"),
        ({"while": "dry"}, "cannot have both while and when"),
        ({"when": []}, "when"),
    ],
)
def test_mistakes(more: dict[str, Any], complaint: str) -> None:
    (found,) = problems({"it": {"in": "home", "when": ["door", "gate"], "do": {"lamp": True}} | more})
    assert complaint in found

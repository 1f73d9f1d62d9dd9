"""The reasons and the errors of rules reach a page as phrases, without paths, also those that 1.0.0 has stored."""

from __future__ import annotations

import json
from pathlib import Path as FilePath
from typing import Any

import msgspec
import pytest

from kvagents.framework import Config
from kvagents.rules.model.reasons import Because, read_reason
from kvagents.rules.page.wording.complaints import complaint
from kvagents.rules.page.wording.runs import Run, RunWording
from kvagents.rules.parsing.catalogue import Catalogue
from tests.agents.rules.house import ROOT, problems
from tests.agents.rules.speaking import spoken, tree_of

pytestmark = pytest.mark.needs("node")

ABOUT = {
    "home.temp": {"kind": "temperature", "name": "Bath"},
    "home.lamp": {"kind": "light", "name": "Lamp"},
    "home.door": {"kind": "open", "name": "Door"},
    "home.goal": {"kind": "setpoint", "name": "Goal", "max": 25},
}
CATALOGUE = Catalogue(Config(ROOT, {}, tree_of(ABOUT)), ROOT)
INPUTS = {
    "t": {"of": "home.temp", "value": 22.5},
    "anyone": {"of": "any home.people.+", "value": False},
    "since(door)": {"of": "(seconds since home.door changed)", "value": 7200.2},
    "mean_over(t, 1 h)": {"of": "(mean of home.temp over 1 h)", "value": None, "trouble": "unknown"},
    "lamp": {"of": "any of home.lamp, home.desk_lamp", "value": None, "trouble": "lost"},
    "sun": {"of": "the sun's height", "value": -3.5},
    "answer": {"of": "ntfy", "value": "Close", "is_answer": True},
}
STORED_BY_1_0_0 = {
    "while t > 21 and not anyone": "While Bath is above 21 °C and nobody is at home",
    "until since(door) > 1 h": "Until Door has not changed for over 1 h",
    "t > 21 or sun < 0 is false": "Because Bath is at most 21 °C and it is light outside",
    "lamp is true": "Because Lamp is on or desk lamp is on",
    "when home.door": "Started by Door",
    "when t>25": "Once Bath is above 25 °C",
    "at 7am weekdays": "At 07:00 Mon\N{EN DASH}Fri",
    "at every 15 min": "Every 15 min",
    "at alarm - 20 min": "At the time that was set",
    "it is not 6-22 or sunset..23:00": "Outside 06:00 \N{EN DASH} 22:00 or sunset \N{EN DASH} 23:00",
    "home.door = true": "When Door becomes open",
    "the house regularly does this 5 min before the rule": "The house regularly does this 5 min before the rule",
    "repeat": "Repeated",
    "this instance may no longer run it": "Because its computer could no longer run it",
    "home.temp is lost (the agent knx/house is not running)": "Because its condition could not be checked",
    "while t > 21 and (": "For a reason that is no longer known",
}


def worded(**run: Any) -> dict[str, Any]:
    return RunWording(CATALOGUE, msgspec.convert(run, Run)).row()


@pytest.mark.parametrize("code", Because)
def test_a_reason_is_read_as_it_was_written(code: Because):
    assert read_reason(code.text("a < 3")) == (code, "a < 3" if "{}" in code.value else "")


def test_stored_reasons_become_words():
    reasons = [[worded(why=why, inputs=INPUTS)["reason"]] for why in STORED_BY_1_0_0]
    assert spoken(reasons) == list(STORED_BY_1_0_0.values())
    assert spoken(reasons, "de")[2] == "Weil Bath höchstens 21 °C beträgt und es draußen hell ist"


def test_inputs_and_outputs_become_words():
    row = worded(why="repeat", inputs=INPUTS, wrote={"home.goal": 8}, sent={"home.notify": {"message": "Hot"}})
    assert spoken([[line["says"]] for line in row["inputs"] + row["outputs"]]) == [
        "Bath was 22.5 °C",
        "At that time: nobody is at home",
        "The time since Door changed was 2 h",
        "The mean of Bath over 1 h was not known",
        "Lamp or desk lamp was out of contact",
        "The height of the sun was -3.5°",
        "The answer was “Close”",
        "Goal was set to 8 °C",
        "Sent “Hot”",
    ]


def test_the_runs_in_the_fixtures_of_earlier_releases_are_understood():
    def runs_in(value: Any) -> list[Any]:
        if not isinstance(value, dict | list):
            return []
        inner = value.values() if isinstance(value, dict) else value
        return [value] if "did" in value and "why" in value else [run for item in inner for run in runs_in(item)]

    files = (FilePath(__file__).parents[2] / "fixtures/house-entries").glob("rule*.jsonl")
    runs = runs_in([json.loads(line) for file in files for line in file.read_text(encoding="utf-8").splitlines()])
    rows = [worded(**run) for run in runs]
    assert len(rows) >= 4
    assert "no_result" not in {row["code"] for row in rows}
    texts = spoken([[row["reason"], *(line["says"] for line in row["inputs"] + row["outputs"])] for row in rows], "de")
    assert [text for text in texts if "home." in text or "nicht mehr bekannt" in text] == []


ON = {"lamp": True}
MISTAKES = {
    "“temp <” is not a valid expression.": {"while": "temp <", "do": ON},
    "The condition “hour > 22 and hour < 6” is never true.": {"while": "hour > 22 and hour < 6", "do": ON},
    "Goal takes at most 25, not 30.": {"when": "door", "do": {"goal": 30}},
    "Lamp does not take the value “warm”.": {"when": "door", "do": {"lamp": "warm"}},
    "The house has no device for: all lights in Attic.": {"when": "door", "do": {"light in Attic": True}},
    "The interval must divide a day, as 15 minutes do.": {"at": "every 7 min", "do": ON},
    "The repetition would never end. Choose until when it goes on.": {"when": "door", "repeat": 5, "do": ON},
    "A rule can repeat at most ten times a second.": {"while": "door", "repeat": 0.01, "do": ON},
    "Times can vary by at most 6 hours.": {"at": "07:00", "random": "7 h", "do": ON},
    "A rise or fall needs a period of at least a minute.": {"while": "change_over(temp, 5 s) > 1", "do": ON},
    "Add what the rule does after it has waited.": {"when": "door", "do": [ON, "5 min"]},
    "Choose when the rule acts, and what it does.": {"when": "door"},
    "A rule has no attribute “wenn”.": {"wenn": "door", "do": ON},
    "“bald” is not a length of time, such as “5 min”.": {"while": "door", "for": "bald", "do": ON},
    "“morgens” is not a time of day, such as “07:30”.": {"at": "morgens", "do": ON},
    "“soon” is not a date with a time.": {"when": "door", "paused": "soon", "do": ON},
    "There is no time zone “Berlin”. Use a name such as “Europe/Berlin”.": {"at": "7am", "zone": "Berlin", "do": ON},
    "A rule cannot have both “while” and “when”. Make two rules.": {"while": "door", "when": "door", "do": ON},
    "The units in “temp > 3 W” do not match.": {"while": "temp > 3 W", "do": ON},
    "The rule is part of a loop, in which rules start each other: “It” → “It”.": {
        "when": "lamp",
        "do": {"lamp": {"expr": "not lamp"}},
    },
}


def test_the_messages_of_the_check_become_sentences():
    messages = [problems({"it": {"in": "home", **rule}}, about=ABOUT)[0] for rule in MISTAKES.values()]
    messages += ["home.temp is lost (the gateway is down); home.door is missing"]
    complaints = [complaint(CATALOGUE, message) for message in messages]
    sentences = [one["sentences"] for one in complaints]
    assert spoken(sentences) == [*MISTAKES, "Bath is out of contact. Door has no value."]
    assert all(spoken(sentences, "de"))
    assert [
        text for text in spoken([[one["detail"]] for one in complaints]) if "agent." in text or "home." in text
    ] == []


def test_any_other_message_keeps_its_words_and_gets_names():
    other = complaint(CATALOGUE, "agent.rules.house.it: the node refuses home.lamp and home.lmap to rules/house.fire")
    assert other["sentences"] == []
    assert spoken([[other["detail"]]]) == ["The node refuses Lamp and home.lmap to Fire"]

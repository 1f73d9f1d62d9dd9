"""A cause under the wrong key is sent to the right one, where it then works."""

from __future__ import annotations

from typing import Any

import pytest

from kvagents.framework import Config
from kvagents.rules.checking.checks import read_plan
from kvnode.core.path import Path
from tests.agents.rules.house import HOUSE, ROOT
from tests.agents.rules.test_one_check import FROM_FILES, VALUES

TEMPERATURE = {"@.about.home.temp": {"kind": "temperature"}}
each_tree = pytest.mark.parametrize("tree", [FROM_FILES, VALUES], ids=["house", "no house"])


def problems(tree: dict[str, Any], rule: dict[str, Any]) -> list[str]:
    entries = {ROOT: HOUSE | {"place": [52.5, 13.4]}, ROOT / "r": {"do": {"home.lamp": True}} | rule}
    config = Config(ROOT, entries, {Path.parse(path): value for path, value in (tree | TEMPERATURE).items()})
    return [str(problem) for problem in read_plan(config).problems]


@each_tree
@pytest.mark.parametrize("place", [{}, {"in": "home"}], ids=["full paths", "in a room"])
@pytest.mark.parametrize(
    ("wrong", "text", "right"),
    [
        ("when", "home.temp > 25", "while"),
        ("when", "home.temp>25", "while"),
        ("when", "home.door == true", "while"),
        ("when", "not home.door", "while"),
        ("when", "home.door and home.temp", "while"),
        ("when", "07:00", "at"),
        ("when", "sunset - 30 min", "at"),
        ("when", "every 5 min", "at"),
        ("when", "22:00..06:00", "during"),
        ("while", "22:00-06:00", "during"),
        ("while", "07:00", "at"),
        ("at", "home.temp > 25", "while"),
        ("at", "22:00..06:00", "during"),
        ("at", "home.door", "when"),
        ("during", "home.temp > 25", "while"),
        ("during", "07:00", "at"),
        ("if", "home.temp > 25", "while"),
    ],
)
def test_the_message_names_the_key_that_works(tree, place, wrong: str, text: str, right: str) -> None:
    (problem,) = problems(tree, place | {wrong: text})
    assert f"use {right} in place of {wrong}" in problem
    assert problems(tree, place | {right: text}) == []


def test_a_condition_of_short_names_is_recognised_too() -> None:
    (problem,) = problems(VALUES, {"in": "home", "when": "temp > 25"})
    assert "use while in place of when, or to act only once, when: {becomes: temp > 25}" in problem
    assert problems(VALUES, {"in": "home", "when": {"becomes": "temp > 25"}}) == []


def test_a_name_that_merely_looks_like_a_condition_stays_a_name() -> None:
    assert problems(VALUES, {"when": "home.salt and pepper"}) == []
    assert problems(VALUES | {"@.about.home.a>b": {"kind": "switch"}}, {"when": "home.a>b"}) == []


def test_then_is_not_taken_for_when() -> None:
    assert "did you mean do?" in problems(VALUES, {"while": "home.door", "then": {}})[0]


def test_an_end_without_a_beginning_asks_for_while() -> None:
    assert "has an end, but no cause: add while" in problems(VALUES, {"until": "home.door"})[0]

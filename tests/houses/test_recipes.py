"""Each rule that the docs show does what its scenario says."""

from __future__ import annotations

import json

import pytest

from kvhouse.testing import play
from tests.houses.recipe_stories import PLAYED, RECIPES, RULES, SHOWN, companions, scenario


def test_scenarios_and_recipes_match() -> None:
    files = list(RECIPES.rglob("*.txt"))
    others = {f"{name}.txt" for file in files for name in companions(file.read_text())}
    assert {str(file.relative_to(RECIPES)) for file in files} | others == {file for file, _ in SHOWN}


@pytest.mark.slow
@pytest.mark.parametrize(("file", "rule"), PLAYED, ids=[file for file, _ in PLAYED])
def test_recipe(file: str, rule: str) -> None:
    play(scenario(file, rule))


@pytest.mark.slow
def test_the_valves_of_the_zones_close_when_the_host_of_the_rules_dies() -> None:
    text = f"""
        date 2027-06-21T05:59:50Z
        hosts shed pi
        device board gpio on shed
        relay home.lawn.master on board {{fail_safe: false, renew_within: 1260}}
        relay home.lawn.front on board {{fail_safe: false, renew_within: 1260}}
        set home.lawn.meter 0
        set home.lawn.start 0
        entry agent.rules.house {{zone: UTC}}
        entry agent.rules.house.zones {json.dumps(RULES["zones"])}
        agent rules house on pi
        within 15 s expect real home.lawn.front = true
        power off pi
        run 1250 s
        expect real home.lawn.master = true
        within 15 s expect real home.lawn.master = false
        expect real home.lawn.front = false
    """
    play(text)

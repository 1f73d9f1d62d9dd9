"""Each rule that the docs show does what its scenario says, also when a person then commands the opposite."""

from __future__ import annotations

import json
from collections.abc import Iterator

import pytest

from kvhouse.testing import ScenarioError, play
from tests.houses.recipe_stories import PLAYED, RECIPES, RULES, SHOWN, companions, scenario
from tests.houses.second_steps import SecondStep, second_steps, sets_a_value


def commands() -> Iterator[object]:
    """Yield each second step with each route. The slow tests take the routes in turn, and the proofs the rest."""
    steps = [(file, step) for file, rule in PLAYED for step in second_steps(file, rule)]
    for number, (file, step) in enumerate(steps):
        for route in step.routes:
            tier = pytest.mark.slow if route == step.routes[number % len(step.routes)] else pytest.mark.proof
            yield pytest.param(step, route, id=f"{file}, {step.path} {step.value}, {route}", marks=tier)


def test_scenarios_and_recipes_match() -> None:
    files = list(RECIPES.rglob("*.txt"))
    others = {f"{name}.txt" for file in files for name in companions(file.read_text())}
    assert {str(file.relative_to(RECIPES)) for file in files} | others == {file for file, _ in SHOWN}


@pytest.mark.slow
@pytest.mark.parametrize(("file", "rule"), PLAYED, ids=[file for file, _ in PLAYED])
def test_recipe(file: str, rule: str) -> None:
    play(scenario(file, rule))


def test_each_recipe_that_sets_a_value_has_a_second_step() -> None:
    for file, text in PLAYED:
        rule = json.loads(text)
        assert sets_a_value([rule.get("do"), rule.get("else")]) == any(second_steps(file, text)), file


@pytest.mark.parametrize(("step", "route"), list(commands()))
def test_the_opposite_command(step: SecondStep, route: str) -> None:
    play(step.scenario(route))


@pytest.mark.slow
def test_a_value_that_is_back_by_the_end_has_not_lasted() -> None:
    text = """
        hosts pi
        device board gpio on pi
        relay home.lamp on board
        agent rules house on pi
        entry agent.rules.house.blink {in: home, when: go, do: [5 s, {lamp: true}, 5 s, {lamp: false}]}
        run 5 s
        send home.go true
        for 30 s expect real home.lamp = false
    """
    with pytest.raises(ScenarioError, match="it is True"):
        play(text)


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

"""Each rule of the random houses has its inverse, and the laws hold for that too."""

from __future__ import annotations

import json
import os
import pkgutil
import re
from collections.abc import Callable, Iterator
from functools import cache
from importlib import import_module
from typing import Any, NamedTuple

import pytest

from kvhouse import testing
from kvhouse.testing import generate_edits, play
from kvhouse.testing.generate import generate
from kvhouse.testing.mirror_steps import PREFIX
from kvhouse.testing.mirrors import RULE_STEPS, Side, mirror, mirror_half, random_mirror
from kvhouse.testing.opposites import Mirror, inverse_rule
from kvhouse.testing.search import breaches
from kvnode.testing.console import seed_range
from tests.houses.test_planted_bugs import BUGS, Bug, plant, yields
from tests.support.rule_steps import entries_of

FAMILIES = {
    module.name: import_module(f"{testing.__name__}.{module.name}").generate
    for module in pkgutil.iter_modules(testing.__path__)
    if module.name.startswith("generate")
}
MIRRORED_FAMILIES = [name for name, make in FAMILIES.items() if random_mirror(make(1), 1) != make(1)]
HOUSE = """\
hosts pi
device box gpio on pi
device bus mqtt on pi
contact home.button on box
relay home.pump on bus {fail_safe: false}
relay home.socket on bus
rule home.pump runs 30 s at home.button
agent rules house on pi
run 16 s
press home.button
try set home.socket true
expect real home.pump = true
check laws
"""


# -- the mechanism ---------------------------------------------------------------------------------------------------


@pytest.mark.parametrize(
    ("rule", "inverse"),
    [
        pytest.param(
            {"in": "home", "while": "float", "do": {"pump": True}, "else": ["2 s", {"pump": False}]},
            {"in": "home", "while": "not float", "do": {"pump": False}, "else": ["2 s", {"pump": True}]},
            id="keep-off for keep-on",
        ),
        pytest.param(
            {"while": "home.temp < 18", "until": "home.temp >= 19", "do": {"home.goal": 12, "home.lamp": True}},
            {"while": "home.temp > 22", "until": "home.temp <= 21", "do": {"home.goal": 28, "home.lamp": True}},
            id="cooling for heating",
        ),
        pytest.param(
            {"when": "home.float", "do": {"if": "not value", "then": {"restore": "home.pump"}}},
            {"when": "home.float", "do": {"if": "value", "then": {"restore": "home.pump"}}},
            id="normally open for normally closed",
        ),
        pytest.param(
            {"use": {"input": "home.temp"}, "when": "input", "do": {"home.goal": {"expr": "value"}}},
            {"use": {"input": "home.temp"}, "when": "input", "do": {"home.goal": {"expr": "40 - ((40 - value))"}}},
            id="a copy of a mirrored number",
        ),
    ],
)
def test_the_inverse_of_a_rule(rule, inverse):
    mirrors = {"home.float": Mirror(None), "home.pump": Mirror(None), "home.temp": Mirror(40), "home.goal": Mirror(40)}
    assert inverse_rule(rule, mirrors) == inverse


def test_only_the_points_of_rules_are_mirrored():
    assert mirror(HOUSE, Side.BOTH).splitlines()[3:] == [
        "mirrored contact home.button on box",
        "mirrored relay home.pump on bus {fail_safe: true}",
        "relay home.socket on bus",
        "mirrored rule home.pump runs 30 s at home.button",
        "agent rules house on pi",
        "run 16 s",
        "turn home.button false",
        "run 3.8 s",
        "turn home.button true",
        "try set home.socket true",
        "expect real home.pump = false",
        "check mirrored laws",
    ]


def test_half_of_all_seeds_give_a_mirror_image():
    images = [mirror_half(HOUSE, seed) for seed in range(100)]
    assert 40 <= images.count(HOUSE) <= 60
    assert len(set(images)) == 4


def test_the_devices_do_the_opposite_and_the_laws_read_the_original():
    journal = play(mirror(HOUSE, Side.BOTH))
    assert [move.value for move in journal.channels["home.button"].moves] == [False, True, False]
    assert [move.value for move in journal.channels["home.pump"].writes][-2:] == [True, False]


# -- each rule has its inverse ---------------------------------------------------------------------------------------


class Rule(NamedTuple):
    """A rule's text without its polarity, and the polarities of its condition and its output, if they have one."""

    shape: str
    condition: str
    output: str


def written_values(action: Any) -> Iterator[Any]:
    if isinstance(action, list):
        for step in action:
            yield from written_values(step)
    elif isinstance(action, dict):
        for key, value in action.items():
            if key in ("then", "else"):
                yield from written_values(value)
            elif key not in ("if", "restore", "event"):
                yield value


def polarity_of_output(entry: dict[str, Any]) -> str:
    values = list(written_values([entry.get("do"), entry.get("else")]))
    if len(values) == 2 and all(type(value) is int for value in values):
        return "up" if values[0] > values[1] else "down"
    return json.dumps(values[0]) if values else ""


def rule_of(entry: dict[str, Any], has_opposite: bool) -> Rule:
    text = json.dumps(entry)
    conditions = re.findall(r'"(?:while|if)": "([^"]*)"', text)
    shape = re.sub(r'not |true|false|[<>]|\d+|"expr": "[^"]*"', "", text)
    is_threshold = any(sign in condition for condition in conditions for sign in "<>")
    condition = ""
    if conditions and not is_threshold:  # with the opposite output, a threshold for heating is one for cooling
        condition = "closed" if conditions[0].startswith("not ") else "open"
    return Rule(shape, condition, polarity_of_output(entry) if has_opposite else "")


@cache
def rules_of_steps(steps: tuple[str, ...], one_way_outputs: tuple[str, ...]) -> set[Rule]:
    entries = (entry for _, entry in entries_of(steps))
    return {rule_of(entry, not any(f'"{path}"' in json.dumps(entry) for path in one_way_outputs)) for entry in entries}


def rules_of(story: str) -> set[Rule]:
    steps = tuple(line for line in story.splitlines() if line.startswith((PREFIX, *RULE_STEPS)))
    one_way_outputs = re.findall(r"^(?:action|pulse|setpoint(?=.*kind: brightness)) (\S+)", story, re.MULTILINE)
    return rules_of_steps(steps, tuple(one_way_outputs))


def has_inverses(rule: Rule, others: set[Rule]) -> bool:
    alike = [other for other in others if other.shape == rule.shape]
    has_other_contact = not rule.condition or any(other.condition != rule.condition for other in alike)
    has_other_output = not rule.output or any(other.output != rule.output for other in alike)
    return has_other_contact and has_other_output


def rules_without_inverses(make: Callable[[int], str], seeds: int) -> set[Rule]:
    """Return the rules of the first few houses whose inverses are in none of these `seeds`, nor their mirror images."""
    lonely = {rule for seed in range(8) for rule in rules_of(make(seed))}
    reachable: set[Rule] = set()
    for seed in range(seeds):
        story = make(seed)
        reachable |= rules_of(story) | rules_of(mirror(story, Side.BOTH))
        lonely = {rule for rule in lonely if not has_inverses(rule, reachable)}
        if not lonely:
            break
    return lonely


@pytest.mark.parametrize("family", FAMILIES)
def test_each_rule_of_a_family_has_its_inverses(family):
    assert rules_without_inverses(FAMILIES[family], seeds=500) == set()


@pytest.mark.parametrize(
    "rules",
    [
        pytest.param(["while: float, do: {pump: true}", "while: not float, do: {pump: true}"], id="never off"),
        pytest.param(["while: float, do: {pump: true}", "while: float, do: {pump: false}"], id="never closed"),
    ],
)
def test_a_family_that_lacks_an_inverse_is_noticed(rules):
    def make(seed: int) -> str:
        return f"entry agent.rules.house.one {{{rules[seed % 2]}}}\ncheck endings\n"

    assert len(rules_without_inverses(make, seeds=8)) == 2


# -- the laws --------------------------------------------------------------------------------------------------------


@pytest.mark.proof
@pytest.mark.parametrize("seed", seed_range(os.environ.get("SEEDS", "1..6")))
@pytest.mark.parametrize("family", MIRRORED_FAMILIES)
def test_the_laws_hold_in_mirror_images(family, seed):
    assert breaches(random_mirror(FAMILIES[family](seed), seed), seed) == []


@pytest.mark.proof
@pytest.mark.parametrize(
    "name",
    [
        "a hand hold stops no rule",
        "the rules place no safety hold",
        "there is no fail-safe value",
        "steps of the clock go unnoticed",
        "a restart forgets which commands were done",
    ],
)
def test_a_law_catches_its_bug_in_the_mirror_image_too(name, monkeypatch):
    bug = BUGS[name]
    story = mirror(generate(bug.seed), Side.BOTH)
    assert story != generate(bug.seed)
    plant(bug, monkeypatch)
    assert bug.law in [broken.law for broken in breaches(story, bug.seed)]


@pytest.mark.proof
def test_a_relay_that_is_left_off_in_silence_breaks_a_law(monkeypatch):
    bug = Bug(3, "edits_name_what_stays", {"kvagents.framework.toolbox.letting_go.report_left": yields(None)})
    plant(bug, monkeypatch)
    story = mirror(generate_edits.generate(bug.seed), Side.OUTPUTS)
    assert bug.law in [broken.law for broken in breaches(story, bug.seed)]

"""Every valid rule becomes a true sentence, in English and in German, and nothing of it is left out."""

from __future__ import annotations

import ast
import json
import pkgutil
import re
from collections.abc import Iterator, Mapping
from importlib import import_module
from itertools import product
from pathlib import Path as FilePath
from typing import Any
from unittest.mock import AsyncMock, MagicMock

import anyio
import pytest
from ruamel.yaml import YAML

from kvagents.framework import Config
from kvagents.framework.planning.expression import FUNCTIONS
from kvagents.rules.checking.checks import read_plan
from kvagents.rules.page import wording
from kvagents.rules.parsing.language import CAUSES
from kvhouse import testing
from kvhouse.testing.house import NOON
from kvhouse.testing.scenario import _Player
from kvnode.data.text import yaml_text
from tests.agents.rules.house import HOUSE, ROOT
from tests.agents.rules.speaking import phrases, spoken, tree_of
from tests.agents.web.test_german import GERMAN

REPOSITORY = FilePath(__file__).parents[3]
KINDS = {"lamp": "light", "fan": "fan", "door": "open", "motion": "motion", "temp": "temperature", "goal": "setpoint"}
KINDS |= {"power": "power", "blind": "cover", "bolt": "lock", "key": "button", "alarm": "time_of_day", "wet": "leak"}
TREE = tree_of({f"home.{name}": kind for name, kind in KINDS.items()} | {"home.mode": {"options": ["eco", "away"]}})
ALARM = tree_of({"home.bedroom.alarm": "time_of_day"})
ON = {"lamp": True}
UNREADABLE = "has a mistake"
needs_node = pytest.mark.needs("node")

CONDITIONS = {
    "not (door and temp < 19.5)": "door is closed or temp is at least 19.5 °C",
    "not (door or motion) && !lamp": "door is closed and motion detects no motion and lamp is off",
    "door and (lamp or not fan)": "door is open and (lamp is on or fan is off)",
    "door == 'closed' or lamp != on": "door is closed or lamp is off",
    "20 > temp": "temp is below 20 °C",
    "not 18 <= temp < 22": "temp is below 18 °C or temp is at least 22 °C",
    "power > 2 kW and temp > -4 °F": "power is above 2 kW and temp is above -4 °F",
    "temp < goal - 0.3": "temp is below goal minus 0.3 °C",
    "temp - (goal - 1) > 2": "temp minus (goal minus 1 °C) is above 2 °C",
    "(power + 1) * 2 / 3 > power ** 2": "(power plus 1 W) times 2 divided by 3 is above power to the power of 2",
    "mode in ('eco', 'away')": "mode is “eco” or “away”",
    "not mode in ('eco')": "mode is not “eco”",
    "'co' in mode": "mode contains “co”",
    "hour >= 22.5 or hour < 6": "it is between 22:30 and 06:00",
    "not (hour >= 6 and hour < 22)": "it is not between 06:00 and 22:00",
    "hour >= 6 or hour < 22": "it is 06:00 or later or it is before 22:00",
    "day_of_week not in ('sat', 'sun')": "it is not Sat or Sun",
    "not sun < 0": "it is light outside",
    "sun < -6": "the height of the sun is below -6°",
    "since(door) > 7200": "door has not changed for over 2 h",
    "mean_over(temp, 1h 30min) > 20": "the mean of temp over 90 min is above 20 °C",
    "change_over(temp, 10 min) <= -2": "temp has fallen by 2 °C within 10 min",
    "not holds(temp < 5)": "it is not certain that temp is below 5 °C",
    "temp < 5 if known(temp) else door": "(temp is below 5 °C if temp is known, otherwise door is open)",
    "power": "power is not 0 W",
}
SELECTIONS = {
    ("any light in home", "not it"): "no light is on",
    ("all light in home", "not it"): "not each light is on",
    ("any light in home where not value", "it"): "any light is off",
    ("max temperature in home", "it > 25"): "the highest temperature is above 25 °C",
    ("count open in home", "it > 1"): "the number of window or door (where its value is open) is above 1",
    ("any power in home where 1 < value < 5", "it"): (
        "for any power it is so that its value is above 1 W and its value is below 5 W"
    ),
}
RULES = {
    "While temp is below 19 °C: turn lamp on. Once temp is above 21 °C, after 5 min: the rule ends.": {
        "while": "temp < 19", "until": "temp > 21", "linger": 300, "do": ON
    },
    "During 22:00 \N{EN DASH} 06:00 Sat, Sun, if door is open at the start: close blind, lock bolt.": {
        "during": "10pm to 6am weekends", "if": "door", "do": {"blind": "closed", "bolt": True}
    },
    "When door becomes closed or when key is pressed: toggle lamp.": {
        "when": ["door", "key"], "if": "cause != 'door' or not value", "do": {"lamp": {"expr": "not lamp"}}
    },
    "When temp changes, if its value is above its former value: turn fan on if door is open, and else off.": {
        "when": "temp", "if": "value > old", "do": {"fan": {"expr": "door == on"}}
    },
    "At 07:00 or once door is open for at least 5 min: if it was started because door is open (turn lamp on).": {
        "at": "7am",
        "when": {"becomes": "door", "for": "5 min", "as": "ajar"},
        "do": {"if": "cause == 'ajar'", "then": ON},
    },
    "20 min before alarm: wait [goal] times 1 min, set goal to the lower of temp and 22 °C.": {
        "at": "alarm - 20 min", "do": ["{{ goal }} min", {"goal": {"expr": "min(temp, 22)"}}]
    },
    "While wet is wet: do nothing. When that ends: send “Dry at [the time]” (title “Cellar”).": {
        "while": "wet",
        "else": {"event": {"home.notify": {"message": {"template": "Dry at {{ %H:%M }}"}, "title": "Cellar"}}},
    },
    "This rule has a mistake, and does not run.": {"while": "temp <", "do": ON},
}  # fmt: skip


@needs_node
def test_sentences_say_what_the_rule_does():
    cases = {f"While {words}: turn lamp on.": {"while": test, "do": ON} for test, words in CONDITIONS.items()}
    for (selection, test), words in SELECTIONS.items():
        cases[f"While {words}: turn lamp on."] = {"use": {"it": selection}, "while": test, "do": ON}
    cases |= RULES
    worded = [phrases({"in": "home", **rule}, TREE) for rule in cases.values()]
    assert spoken(worded) == list(cases)
    assert (
        spoken(worded, "de")[0]
        == "Solange door geschlossen ist oder temp mindestens 19.5 °C beträgt: lamp einschalten."
    )


@pytest.mark.parametrize("function", FUNCTIONS)
def test_each_function_has_words(function: str):
    arguments = "temp, 1, 2" if function == "clamp" else "temp"
    assert UNREADABLE not in str(phrases({"in": "home", "compute": {"x": f"{function}({arguments})"}}, TREE))


def test_each_attribute_has_words():
    """`in` and `use` give names, and the page shows the others beside the sentence, or not at all."""
    schema = json.loads((REPOSITORY / "schema/agent-rules.schema.json").read_text(encoding="utf-8"))
    state = {"in": "home", "while": "door", "during": "6-22", "do": ON}
    trigger = {"in": "home", "when": "key", "at": "07:00", "do": ON}
    of_states = {"until": "motion", "if": "fan", "for": 5, "linger": 5, "repeat": 5, "else": ON, "initially": "wait"}
    of_states |= {"level": "safety", "rank": 2, "hands": 5, "stale": "keep", "alone": True, "zone": "UTC"}
    of_triggers = {"match": {"a": 1}, "random": 5, "again": "ignore", "late": 5, "initially": "act"}
    for rule, more in ((state, of_states), (trigger, of_triggers)):
        for key, value in more.items():
            worded = phrases(rule | {key: value}, TREE)
            assert worded != phrases(rule, TREE), key
            assert UNREADABLE not in str(worded), key
    others = {"compute", "use", "paused", "enabled", "place"}
    assert {*state, *trigger, *of_states, *of_triggers, *others} == schema["properties"].keys()


def test_each_template_has_a_german_one():
    templates = set()
    for file in FilePath(wording.__file__).parent.glob("*.py"):
        nodes = list(ast.walk(ast.parse(file.read_text(encoding="utf-8"))))
        docstrings = {node.value for node in nodes if isinstance(node, ast.Expr)}
        said = {node.args[0] for node in nodes if isinstance(node, ast.Call) and ast.unparse(node.func) == "say"}
        forms = {key for node in nodes if isinstance(node, ast.Dict) for key in node.keys}
        for node in set(nodes) - docstrings - forms:
            if isinstance(node, ast.Constant) and (node in said or re.search(r"\{\w+\}", str(node.value))):
                templates.add(node.value)
    assert len(templates) > 150
    assert sorted(templates - GERMAN.keys()) == []


# -- the rules of the manual, of the family's house, and of random houses -------------------------------------------


def rules_in(given: Any) -> Iterator[dict[str, Any]]:
    if isinstance(given, dict):
        if given.keys() & set(CAUSES) and given.keys() & {"do", "else", "compute"}:
            yield given
        else:
            for inner in given.values():
                yield from rules_in(inner)


def rules_of_the_manual() -> Iterator[dict[str, Any]]:
    for page in (REPOSITORY / "README.md", *sorted((REPOSITORY / "docs").rglob("*.md"))):
        for block in re.findall(r"^```yaml\n(.*?)^```", page.read_text(encoding="utf-8"), re.DOTALL | re.MULTILINE):
            if re.search(r"\b(do|else|compute):", block):
                yield from rules_in(YAML(typ="base" if "!secret" in block else "safe", pure=True).load(block))
    yield from rules_in(next(yaml_text.load_all((REPOSITORY / "tests/family/house/rules.yaml").read_text("utf-8"))))


def variants(given: Any) -> Iterator[Any]:
    """Yield copies with one thing changed: a number, a truth, a comparison or a connective, or a part left out."""
    if isinstance(given, dict | list):
        items = dict(given) if isinstance(given, dict) else dict(enumerate(given))
        for key, item in items.items():
            rest = {other: value for other, value in items.items() if other != key}
            for changed in ([rest] if item not in ({}, []) else []) + [items | {key: it} for it in variants(item)]:
                yield changed if isinstance(given, dict) else list(changed.values())
    elif isinstance(given, bool):
        yield not given
    elif isinstance(given, int | float):
        yield given + 1
    elif isinstance(given, str):
        others = {
            "<": ">",
            ">": "<",
            "==": "!=",
            "!=": "==",
            " and ": " or ",
            " or ": " and ",
            "not ": "",
            " + ": " - ",
        }
        for found in re.finditer(r"(?<![\w.])\d+|" + "|".join(map(re.escape, others)), given):
            new = str(int(found[0]) + 1).zfill(len(found[0])) if found[0].isdigit() else others[found[0]]
            yield given[: found.start()] + new + given[found.end() :]


def parsed(entry: Mapping[str, Any]) -> Any:
    path = ROOT / ("it",)
    return read_plan(Config(ROOT, {ROOT: HOUSE, path: entry}, ALARM)).bindings.get(path)


def check_nothing_is_dropped(rules: list[dict[str, Any]]) -> None:
    """A change that the engine can tell changes the sentence, which has neither code nor a path."""
    pairs = []
    for given in rules:
        entry = {"in": "home"} | {
            key: value for key, value in given.items() if key not in ("place", "enabled", "paused")
        }
        rule = parsed(entry)
        assert rule is not None, entry
        others = [other for other in variants(entry) if other.get("in") == entry["in"]]
        pairs += [(entry, other) for other in others if parsed(other) not in (None, rule)]
    for language in ("en", "de"):
        texts = spoken([phrases(entry, ALARM) for pair in pairs for entry in pair], language)
        for (entry, other), text, other_text in zip(pairs, texts[::2], texts[1::2], strict=True):
            assert text != other_text, (entry, other)
            own_words = re.sub(r"[“„][^“”]*[”“]", "", text)
            assert not re.search(r"[<>=*{}_']|home\.|undefined|mistake|Fehler", own_words), (entry, text)


@needs_node
@pytest.mark.slow
def test_the_rules_of_the_manual_lose_nothing():
    rules = list(rules_of_the_manual())
    assert len(rules) > 60
    check_nothing_is_dropped(rules)


def rules_of_random_houses() -> list[dict[str, Any]]:
    """Take the steps of each generator that make a rule, in a house that only notes its entries."""
    house = MagicMock(load=AsyncMock(), now=NOON, age_s=0.0, devices={})
    generators = [found.name for found in pkgutil.iter_modules(testing.__path__) if found.name.startswith("generate")]

    async def take_steps() -> None:
        for name, seed in product(generators, range(12)):
            player = _Player(house, {}, (), watches=False)
            for line in import_module(f"{testing.__name__}.{name}").generate(seed).splitlines():
                if line.startswith(("rule ", "version ", "entry agent.rules.")):
                    await player._dispatch(line)

    anyio.run(take_steps)
    entries = (entry for call in house.load.call_args_list for entry in rules_in(call.args[0]))
    return list({repr(entry): entry for entry in entries if parsed(entry)}.values())


@needs_node
@pytest.mark.slow
def test_the_rules_of_random_houses_lose_nothing():
    rules = rules_of_random_houses()
    assert len(rules) > 60
    check_nothing_is_dropped(rules)

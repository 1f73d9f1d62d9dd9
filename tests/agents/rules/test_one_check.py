"""The check that ``kv plan``, the page and the running agent share: loops, missing things, and unused keys."""

from __future__ import annotations

from itertools import permutations
from pathlib import Path as FilePath
from typing import Any

import anyio
import pytest

from kvagents.framework import Config
from kvagents.rules.agent import Rules
from kvagents.rules.checking.checks import read_plan
from kvnode.core.path import Path
from kvnode.data.text.value_text import parse_json
from tests.agents.rules.house import HOUSE, ROOT, plan
from tests.support.virtual_node import VirtualNode, anyio_backend, running

__all__ = ["anyio_backend"]

RECORD = parse_json((FilePath(__file__).parents[2] / "fixtures/house-entries/house-provided.jsonl").read_text())[
    "value"
]
VALUES = {"@.about.home.door": {"kind": "open"}, "@.about.home.lamp": {"kind": "light"}}
FROM_FILES = VALUES | {"@.house": RECORD}
PHONE = {"agent.notify.house": {"events": "home.notify.eva"}, "agent.notify.house.phone": {"gotify": "https://g.lan"}}
FOLLOW = {"in": "home", "while": "a", "do": {"b": True}, "else": {"b": False}}
INVERT = {"in": "home", "while": "b", "do": {"a": False}, "else": {"a": True}}


def warnings(tree: dict[str, Any], *rules: dict[str, Any]) -> list[str]:
    entries = {ROOT: HOUSE} | {ROOT / (f"r{number}",): rule for number, rule in enumerate(rules)}
    found = read_plan(Config(ROOT, entries, {Path.parse(path): value for path, value in tree.items()}))
    assert len(found.bindings) == len(rules)
    assert all(problem.is_warning for problem in found.problems)
    return [f"{problem.path[-1]}: {problem.message}" for problem in found.problems]


def sending(path: str, message: Any = "Hello") -> dict[str, Any]:
    return {"when": "home.door", "do": {"event": {path: message}}}


@pytest.mark.parametrize("names", list(permutations("xyz")))
def test_only_the_rule_that_has_closed_a_loop_is_left_out(names: tuple[str, ...]) -> None:
    bystander = {"in": "home", "while": "a", "do": {"b": True}}
    found = plan(dict(zip(names, (FOLLOW, INVERT, bystander), strict=True)))
    assert {rule.name for rule in found.bindings.values()} == {names[0], names[2]}


def test_each_rule_that_closes_a_loop_is_left_out() -> None:
    assert list(plan({"x": FOLLOW, "y": INVERT, "z": INVERT}).bindings) == [ROOT / ("x",)]


@pytest.mark.anyio
@pytest.mark.parametrize(("older", "newer"), ["az", "za"])
async def test_a_loop_that_is_written_into_the_tree_does_not_stop_the_older_rule(older: str, newer: str) -> None:
    tree = VirtualNode({f"{ROOT}.{older}": FOLLOW, "home.a": False, "home.b": False})
    for value in (True, False):  # the second time, the agent has been restarted
        async with running(Rules(), tree):
            if value:
                tree.put(f"{ROOT}.{newer}", INVERT)
            await anyio.sleep(1)
            tree.put("home.a", value)
            await anyio.sleep(1)
            assert tree.at("home.b") is value
            assert "part of a loop" in tree.error(f"rules.house.{newer}")


@pytest.mark.anyio
@pytest.mark.parametrize("start", ["home.ping", "home.pong"])
async def test_a_loop_that_shows_only_as_it_runs_suspends_the_newer_rule(start: str) -> None:
    tree = VirtualNode({f"{ROOT}.older": {"when": "home.ping", "if": "value", "do": {"event": {"home.pong": True}}}})
    async with running(Rules(), tree):
        tree.put(f"{ROOT}.newer", {"when": "home.pong", "if": "value", "do": {"event": {"home.ping": True}}})
        await anyio.sleep(1)
        await tree.send(start, True)
        await anyio.sleep(1)
        assert "newer is suspended" in tree.error("rules.house.newer")
        assert tree.error("rules.house.older") is None


@pytest.mark.parametrize(
    ("rule", "warning"),
    [
        ({"when": "home.dor", "do": {"home.lamp": True}}, "when: nothing provides home.dor; did you mean home.door?"),
        ({"when": "home.door", "do": {"home.lmap": True}}, "do: nothing provides home.lmap; did you mean home.lamp?"),
        (
            {"at": "07:00", "if": "home.guests", "do": {"home.lamp": True}},
            "if: nothing provides home.guests; if people or rules set it, list it under values",
        ),
        (sending("home.notify"), "do: no channel takes the messages at home.notify; add one to the notify agent"),
    ],
)
def test_what_a_house_lacks_is_reported_but_without_files_anything_may_exist(rule: Any, warning: str) -> None:
    assert warnings(FROM_FILES, rule) == [warning]
    assert warnings(VALUES, rule) == []


@pytest.mark.anyio
@pytest.mark.parametrize("cause", [{"when": "home.door", "if": "home.guests"}, {"while": "home.guests"}])
async def test_a_missing_value_is_one_error(cause: dict[str, str]) -> None:
    tree = VirtualNode(FROM_FILES | {"home.door": False, f"{ROOT}.hall": cause | {"do": {"home.lamp": True}}})
    async with running(Rules(), tree):
        await anyio.sleep(1)
        tree.put("home.door", True)
        await anyio.sleep(120)
        (error,) = tree.errors()
        assert "nothing provides home.guests" in error

        tree.put("@.about.home.guests", {"kind": "switch"})
        await anyio.sleep(120)
        assert tree.errors() == ["home.guests is missing"]


def test_listed_values_and_those_between_rules_exist() -> None:
    first = {"when": "home.scene.film", "if": "home.energy.surplus > 1", "do": {"home.flag": True}}
    second = {"when": ["home.flag", "home.notify.own"], "do": {"mqtt.some.topic": 1}}
    assert warnings(FROM_FILES, first, second, sending("home.notify.own")) == []


@pytest.mark.parametrize(
    ("path", "message", "warning"),
    [
        ("home.notify.eva", {"message": "Hi", "title": "A", "priority": {"expr": "'low'"}}, None),
        ("home.scene.film", {"any": "map"}, None),
        ("home.notify.evaa", "Hi", "no channel takes the messages at home.notify.evaa; did you mean home.notify.eva?"),
        ("home.notfy.eva", "Hi", "no channel takes the messages at home.notfy.eva; did you mean home.notify.eva?"),
        ("home.notify.eva", {"message": "Hi", "titel": "A"}, "the channel phone drops the key titel of the message; "),
        ("home.notify.eva", {"message": "Hi", "actions": ["Close"]}, "the channel phone has no buttons"),
        ("home.notify.eva", {"message": "Hi", "priority": "critical"}, "the priority critical is dropped"),
        ("home.notify.eva", {"text": "Hi"}, "the map has no key message"),
    ],
)
def test_a_message_is_checked_against_its_channels(path: str, message: Any, warning: str | None) -> None:
    found = warnings(VALUES | PHONE, sending(path, message))
    assert [line.startswith(f"do: {warning}") for line in found] == ([] if warning is None else [True])


def test_a_disabled_channel_takes_nothing() -> None:
    disabled = PHONE | {"agent.notify.house": {"enabled": False}}
    assert warnings(FROM_FILES | disabled, sending("home.notify"))


@pytest.mark.parametrize(
    ("rule", "warning"),
    [
        (FOLLOW | {"again": "ignore"}, "again: applies only with when or at"),
        (FOLLOW | {"use": {"c": "home.c"}}, "use: the rule does not use c"),
        (sending("home.x") | {"stale": "keep"}, "stale: applies only with while or during"),
        (sending("home.x") | {"hands": "1 h"}, "hands: applies only with a do or else that sets a value"),
        ({"at": "07:00", "initially": "act", "do": {"home.x": 1}}, "initially: applies only with while"),
    ],
)
def test_an_attribute_without_effect_is_reported(rule: dict[str, Any], warning: str) -> None:
    (found,) = warnings({}, rule)
    assert found.startswith(warning)

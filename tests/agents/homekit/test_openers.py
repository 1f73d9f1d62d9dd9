"""Whatever may open an entrance needs `doors`. The effects are those that the real rules publish."""

from __future__ import annotations

from types import SimpleNamespace
from typing import Any

import pytest

from kvagents.framework import Config
from kvagents.homekit.agent import HomeKit
from kvagents.homekit.selection import select
from kvagents.homekit.tile import Tile
from kvagents.rules.checking.checks import read_plan
from kvagents.rules.runtime.outline import publish_effects
from kvnode.building.access.household import refusal
from kvnode.core.path import Path
from kvnode.model.household import Household
from kvnode.model.points import Points
from kvnode.model.sources import Source
from kvnode.security.rights import Rights
from tests.agents.homekit.test_accessories import DRIVER, LINK, ROOT, write

P = Path.parse
RULES = P("agent.rules.house")
OUTPUTS = {"lock": "lock", "gate": "cover", "blind": "cover", "lamp": "light", "plug": "switch", "central": "switch"}
ABOUTS = {
    "lock": {"name": "Front door"},
    "gate": {"entrance": True},
    "buzzer": {"kind": "switch", "entrance": True},
    "alarm": {"kind": "choice", "options": ["disarmed", "armed_away"]},
    "welcome": {"kind": "button"},
    "away": {"kind": "switch"},
    "scene": {"kind": "choice", "options": ["guests", "film"]},
}


def house(rules: list[dict[str, Any]], **abouts: Any) -> Points:
    tree = {P(f"@.about.home.{name}"): about for name, about in (ABOUTS | abouts).items()}
    for name, kind in OUTPUTS.items():
        source = Source("knx/house", ROOT, kind=kind, set=P(f"home.{name}.set"), accepts="level")
        tree[P(f"@.sources.home.{name}")] = source.value()
    entries = {RULES / (f"r{number}",): {"in": "home"} | rule for number, rule in enumerate(rules)}
    plan = read_plan(Config(RULES, {RULES: {"zone": "UTC"}} | entries, tree))
    assert len(plan.bindings) == len(rules), plan.problems
    points = Points()
    for path, value in tree.items():
        points.take(path, value)
    facts: dict[str, Any] = {}
    publish_effects(plan.bindings.values(), points, SimpleNamespace(facts=facts.update))
    points.take(P("@.status.agent.rules.house"), {"state": "stopped"} | {k: v for k, v in facts.items() if v})
    return points


def chosen(points: Points, **config: Any):
    things, left_out = select(points, HomeKit().plan(Config(ROOT, {ROOT: config})).bindings[ROOT], ())
    return {str(thing.path): thing for thing in things}, [str(one) for one in left_out if one.opening is not None]


def when(cause: str, do: Any, **more: Any) -> dict[str, Any]:
    return {"when": f"home.{cause}", "do": do, **more}


UNLOCK = {"home.lock": False}


@pytest.mark.parametrize(
    ("rules", "withheld"),
    [
        ([when("welcome", UNLOCK)], ["welcome"]),
        ([when("welcome", {"home.gate": 100})], ["welcome"]),
        ([when("welcome", {"home.gate": {"expr": "home.blind"}})], ["welcome"]),
        ([when("welcome", {"home.buzzer": True})], ["welcome"]),
        ([when("welcome", {"home.alarm": "disarmed"})], ["welcome"]),
        ([when("welcome", ["5 s", {"if": "home.lamp", "then": UNLOCK}])], ["welcome"]),
        ([{"while": "home.away", "do": {"home.lock": True}, "else": UNLOCK}], ["away"]),
        ([when("plug", UNLOCK)], ["plug"]),
        ([when("welcome", {"home.plug": True}), when("plug", UNLOCK, **{"if": "value"})], ["plug", "welcome"]),
        ([when("lamp", {"home.plug": True}), when("plug", UNLOCK)], ["lamp", "plug"]),
        ([{"use": {"lit": "any light in home"}, "while": "lit", "do": UNLOCK}], ["lamp"]),
        ([when("welcome", {"home.lock": True, "home.gate": 0, "home.alarm": "armed_away", "home.lamp": True})], []),
        ([when("welcome", {"home.plug": False}), when("plug", UNLOCK, **{"if": "value"})], ["plug"]),
    ],
)
def test_all_that_may_open_an_entrance_is_left_out_and_nothing_else(rules, withheld):
    everything, _ = chosen(house([]))
    things, reasons = chosen(house(rules))
    assert sorted(everything.keys() - things.keys()) == [f"home.{name}" for name in withheld]
    assert len(reasons) == len(withheld)


def test_the_reason_names_the_entrance_and_the_rule_and_a_pattern_does_not_suffice():
    things, reasons = chosen(house([when("welcome", UNLOCK)]), pattern="home.welcome")
    assert (things, reasons) == ({}, ["home.welcome may open Front door through the rule r0"])
    assert chosen(house([when("welcome", UNLOCK)]), exclude="home.welcome")[1] == []


def test_a_group_of_a_bus_is_left_out_for_its_members():
    things, (reason,) = chosen(house([], central={"members": ["home.plug", "home.buzzer"]}))
    assert "home.central" not in things
    assert reason == "home.central may open Buzzer as one of its members"


def test_a_group_is_left_out_for_a_member_that_triggers_a_rule():
    points = house([when("plug", UNLOCK)], sockets={"members": ["home.plug", "home.central"]})
    assert {"home.sockets", "home.plug"}.isdisjoint(chosen(points)[0])


def test_only_the_option_that_opens_is_left_out():
    things, (reason,) = chosen(house([when("scene", UNLOCK, **{"if": "value == 'guests'"})]))
    assert reason.startswith("guests of home.scene may open")
    assert write(Tile(DRIVER, things["home.scene"], LINK).panels[0], On=True) == {"scene": "film"}


@pytest.mark.parametrize(
    ("rule", "name", "opens", "closes"),
    [
        (when("welcome", UNLOCK), "welcome", True, None),
        (when("scene", UNLOCK, **{"if": "value == 'guests'"}), "scene", "guests", None),
        ({"while": "home.away", "do": UNLOCK}, "away", True, False),
        ({"while": "home.away", "do": {"home.lock": True}, "else": UNLOCK}, "away", False, True),
        (when("lamp", UNLOCK, **{"if": "value"}), "lamp", True, False),
        (when("lamp", UNLOCK), "lamp", True, None),
        (when("plug", UNLOCK), "plug", True, None),
    ],
)
def test_a_scene_that_doors_names_is_a_lock_which_opens_only_by_unlocking(rule, name, opens, closes):
    things, reasons = chosen(house([rule]), doors=f"home.{name}")
    thing = things[f"home.{name}"]
    assert (thing.functions[0].service.name, reasons) == ("LockMechanism", [])
    panel = Tile(DRIVER, thing, LINK).panels[0]
    assert write(panel, LockTargetState=0) == {name: opens}
    assert write(panel, LockTargetState=1).get(name) is closes


def test_a_blind_that_doors_names_is_a_garage_door():
    things, _ = chosen(house([when("blind", UNLOCK)]), doors="home.blind")
    assert [function.service.name for function in things["home.blind"].functions] == ["GarageDoorOpener"]


def test_a_dimmer_that_opens_by_its_level_stays_left_out():
    points = house([when("dimmer", UNLOCK)], dimmer={"kind": "brightness"})
    assert "home.dimmer" in chosen(house([], dimmer={"kind": "brightness"}))[0]
    assert "home.dimmer" not in chosen(points, doors="home.dimmer")[0]


def test_a_child_cannot_open_an_entrance_by_a_device_that_triggers_a_rule():
    household = Household(house([when("plug", UNLOCK, **{"if": "value"})]))
    child = Rights((), is_child=True, opens_entrances=False)
    assert refusal(household, child, P("home.plug.set"), True) == "open Front door, which is an entrance"
    assert refusal(household, child, P("home.plug.set"), False) is None
    assert refusal(household, child, P("home.lamp.set"), True) is None

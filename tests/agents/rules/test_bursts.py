"""Changes that arrive faster than the node reports what rules write, as after a takeover or a split."""

from __future__ import annotations

from datetime import timedelta
from itertools import permutations, product

import anyio
import pytest

from kvagents.rules.agent import Rules
from kvagents.rules.engine.engine import Engine
from kvagents.rules.model.fact import Fact
from kvnode.core.path import Path
from kvnode.model.sources import ACTION, Source
from tests.agents.rules.house import at, plan
from tests.support.virtual_node import VirtualNode, anyio_backend, running

__all__ = ["anyio_backend"]
pytestmark = pytest.mark.anyio


def house(rules, **values) -> VirtualNode:
    entries = {f"agent.rules.house.{name}": {"in": "home", **rule} for name, rule in rules.items()}
    return VirtualNode(entries | {f"home.{name}": value for name, value in values.items()})


async def burst(tree: VirtualNode, *changes) -> None:
    for name, value in changes:
        tree.put(f"home.{name}", value)
    await anyio.sleep(1)


@pytest.mark.parametrize("order", list(permutations(["bell", "at_home", "door"])), ids="-".join)
async def test_a_condition_sees_all_that_has_arrived_with_the_trigger(order):
    rules = {
        "alarm": {"when": "door", "if": "not at_home", "do": {"siren": True}},
        "chime": {"when": "bell", "do": {"chime": True}},
    }
    tree = house(rules, bell=False, at_home=False, door=False)
    async with running(Rules(), tree):
        await burst(tree, *((name, True) for name in order))
        assert (tree.written("home.chime"), tree.written("home.siren")) == ([True], [])
        await burst(tree, ("at_home", False), ("door", False))
        assert tree.written("home.siren") == [True]


@pytest.mark.slow
@pytest.mark.parametrize("presses", list(product(["up", "down"], repeat=3)), ids="-".join)
async def test_the_last_press_decides(presses):
    tree = house({name: {"when": name, "do": {"blind": name}} for name in ("up", "down")}, up=0, down=0)
    async with running(Rules(), tree):
        await burst(tree, *((name, number) for number, name in enumerate(presses, 1)))
        assert tree.at("home.blind") == presses[-1]


@pytest.mark.slow
@pytest.mark.parametrize("presses", list(product(["up", "down"], repeat=3)), ids="-".join)
async def test_the_events_of_different_rules_keep_their_order(presses):
    rules = {name: {"when": name, "do": {"event": {"home.pressed": f"{name} "}}} for name in ("up", "down")}
    rules["log"] = {"when": "pressed", "do": {"log": {"template": "{{ log }}{{ value }}"}}}
    tree = house(rules, up=0, down=0, log="")
    async with running(Rules(), tree):
        await burst(tree, *((name, number) for number, name in enumerate(presses, 1)))
        assert tuple(tree.at("home.log").split()) == presses


COUNTER = {
    "in": {"when": "entered", "do": {"people": {"expr": "people + 1"}}},
    "out": {"when": "left", "do": {"people": {"expr": "people - 1"}}},
}


async def test_a_counter_counts_each_change_and_can_be_reset():
    tree = house(COUNTER, entered=0, left=0, people=0)
    async with running(Rules(), tree):
        await burst(tree, ("entered", 1), ("entered", 2), ("left", 1), ("entered", 3), ("entered", 4))
        assert tree.at("home.people") == 3
        await burst(tree, ("people", 0), ("entered", 5))
        assert tree.at("home.people") == 1


@pytest.mark.parametrize("presses", range(1, 5))
async def test_rules_with_opposite_conditions_take_turns(presses):
    rules = {
        "begin": {"when": "button", "if": "not party", "do": {"party": True}},
        "end": {"when": "button", "if": "party", "do": {"party": False}},
    }
    tree = house(rules, button=0, party=False)
    async with running(Rules(), tree):
        await burst(tree, *(("button", number + 1) for number in range(presses)))
        assert tree.at("home.party") is (presses % 2 == 1)


async def test_a_step_sees_the_steps_before_it_but_not_itself():
    steps = [{"a": {"expr": "b"}, "b": {"expr": "a"}}, {"c": {"expr": "a"}}]
    tree = house({"swap": {"when": "go", "do": steps}}, go=0, a=1, b=2)
    async with running(Rules(), tree):
        await burst(tree, ("go", 1))
        assert [tree.at(f"home.{name}") for name in "abc"] == [2, 1, 2]


BELL, COMMAND = Path.parse("home.bell"), Path.parse("home.door.set")
NOW = at("12:00")


def engine_with(do, **values) -> Engine:
    """An engine with one rule for the bell. No node reports its writes."""
    door = Source("knx/house", Path.parse("agent.knx.house.door"), kind="button", set=COMMAND, accepts=ACTION)
    (rule,) = plan({"door": {"in": "home", "when": "bell", "do": do}}, sources={"home.door": door}).bindings.values()
    engine = Engine()
    for name, value in values.items():
        engine.on_change(Path.parse(f"home.{name}"), Fact(value, NOW, dot="attic:1"), NOW)
    engine.add(rule, None, NOW)
    return engine


def writes(engine: Engine, after_s: float) -> list[str]:
    return [str(path) for act in engine.step(NOW + timedelta(seconds=after_s)) for path in act.writes]


@pytest.mark.parametrize(("after_s", "count"), [(1, 2), (6, 1), (-3600, 1)])
def test_a_write_that_never_arrives_is_forgotten(after_s, count):
    engine = engine_with({"rings": {"expr": "rings + 1"}}, rings=0)
    for now in (NOW, NOW + timedelta(seconds=after_s)):
        engine.on_event(BELL, True, now)
        (act,) = engine.step(now)
    assert act.writes == {Path.parse("home.rings"): count}


def test_a_step_waits_for_a_flag_to_be_cleared_even_if_it_was_never_reported_as_set():
    engine = engine_with([{"busy": True}, "until not busy", {"lamp": True}], busy=False)
    engine.on_event(BELL, True, NOW)
    assert writes(engine, 0) == ["home.busy"]
    engine.on_change(Path.parse("home.busy"), Fact(False, NOW, "person", dot="attic:3"), NOW)
    assert writes(engine, 0.1) == ["home.lamp"]


@pytest.mark.parametrize(("outcome", "paths"), [("sent", ["home.lamp"]), ("failed", ["home.door.set", "home.lamp"])])
def test_an_action_that_the_other_side_has_carried_out_is_left_out(outcome, paths):
    engine = engine_with({"door": True, "lamp": True})
    engine.on_change(BELL, Fact(True, NOW, "knx/house", is_remote=True), NOW, is_event=True)
    engine.on_change(COMMAND, Fact(True, NOW, "rules/house.door", dot="cellar:7", is_remote=True), NOW)
    record = {"last": {"dot": "cellar:7", "outcome": outcome}}
    engine.on_record(Path.parse(f"@.commands.knx.house.{COMMAND}"), record)
    assert writes(engine, 0) == paths

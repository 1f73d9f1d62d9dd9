"""Changes that arrive together, as after a takeover or a split, act as if they had come one by one."""

from __future__ import annotations

from datetime import timedelta
from itertools import permutations, product

import anyio
import pytest

from kvagents.rules.agent import Rules
from kvagents.rules.engine import Engine
from kvagents.rules.facts import Fact
from kvnode.core.path import Path
from kvnode.data.sources import ACTION, Source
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


@pytest.mark.parametrize("presses", list(product(["up", "down"], repeat=3)), ids="-".join)
async def test_the_last_press_decides(presses):
    tree = house({name: {"when": name, "do": {"blind": name}} for name in ("up", "down")}, up=0, down=0)
    async with running(Rules(), tree):
        await burst(tree, *((name, number) for number, name in enumerate(presses, 1)))
        assert tree.at("home.blind") == presses[-1]


BELL, COMMAND = Path.parse("home.bell"), Path.parse("home.door.set")
NOW = at("12:00")


def ring_in_a_backlog(do) -> Engine:
    door = Source("knx/house", Path.parse("agent.knx.house.door"), kind="button", set=COMMAND, accepts=ACTION)
    (rule,) = plan({"door": {"in": "home", "when": "bell", "do": do}}, sources={"home.door": door}).bindings.values()
    engine = Engine()
    engine.add(rule, None, NOW)
    engine.hear(BELL, Fact(True, NOW, "knx/house", is_remote=True), NOW, is_event=True, backlog_s=1)
    return engine


def writes(engine: Engine, after_s: float) -> list[str]:
    return [str(path) for act in engine.step(NOW + timedelta(seconds=after_s)) for path in act.writes]


def test_an_action_waits_for_the_record_that_follows_its_trigger():
    engine = ring_in_a_backlog({"door": True, "lamp": True})
    assert writes(engine, 0) == []
    engine.hear(COMMAND, Fact(True, NOW, "rules/house.door", dot="cellar:7", is_remote=True), NOW)
    assert writes(engine, 0.1) == []
    engine.hear_record(Path.parse(f"@.commands.knx.house.{COMMAND}"), {"last": {"dot": "cellar:7", "outcome": "sent"}})
    assert writes(engine, 0.2) == ["home.lamp"]
    assert engine.due(NOW) is None


@pytest.mark.parametrize("step_s", [0, -3600])
def test_an_action_without_such_a_record_runs_after_the_backlog(step_s):
    engine = ring_in_a_backlog({"door": True})
    assert writes(engine, 0) == []
    now = NOW + timedelta(seconds=step_s)
    engine.shift(now - NOW, now)
    assert writes(engine, step_s) == []
    assert engine.due(now) == now + timedelta(seconds=1)
    assert writes(engine, step_s + 1) == ["home.door.set"]


def test_a_rule_without_actions_does_not_wait_for_a_backlog():
    assert writes(ring_in_a_backlog({"lamp": True}), 0) == ["home.lamp"]

"""Only the rules that use what ``kv rename`` moves wait for the plan that follows."""

from __future__ import annotations

import anyio
import pytest

from kvagents.rules.agent import Rules
from kvagents.rules.model.renames import notes_of
from kvnode.core.path import Path
from tests.agents.rules.test_who_decides import SRC, Blind, house
from tests.support.virtual_node import VirtualNode, anyio_backend, running

__all__ = ["anyio_backend"]
P = Path.parse
RULES = {
    "agent.rules.house.light": {"in": "home.hall", "while": "motion", "do": {"lamp": True}},
    "agent.rules.house.draught": {"use": {"open": "any home.windows.+"}, "while": "open", "do": {"home.fan": False}},
}


async def put(tree: VirtualNode, path: Path | str, value: object) -> None:
    tree.put(path, value)
    await anyio.sleep(0.1)


async def announce(tree: VirtualNode, old: str, new: str) -> None:
    """Write the note of a rename, which the plan has yet to follow."""
    await put(tree, notes_of(P("agent.rules.house")) / (1,), [P(old), P(new)])


@pytest.mark.anyio
@pytest.mark.parametrize(
    ("old", "new", "waits"),
    [
        ("home.hall.bedside", "home.hall.reading", False),
        ("home.hall.lamp", "home.hall.ceiling", True),
        ("home.hall.motion", "home.hall.presence", True),
        ("home.hall", "home.lobby", True),
        ("home.windows.left", "home.left", False),
        ("home.fan", "home.vent", False),
    ],
)
async def test_a_lamp_waits_for_the_new_plan_only_if_its_rule_is_concerned(old: str, new: str, waits: bool) -> None:
    tree = VirtualNode(RULES | {"home.hall.motion": False})
    async with running(Rules(), tree):
        await anyio.sleep(10)
        await announce(tree, old, new)
        await put(tree, "home.hall.motion", True)
        assert tree.written("home.hall.lamp") == ([] if waits else [True])


@pytest.mark.anyio
@pytest.mark.parametrize(("old", "new"), [("home.windows.left", "home.left"), ("home.left", "home.windows.left")])
async def test_a_rule_with_a_pattern_waits_and_goes_on_if_no_plan_comes(old: str, new: str) -> None:
    tree = VirtualNode(RULES | {"home.windows.right": False})
    async with running(Rules(), tree):
        await anyio.sleep(10)
        await announce(tree, old, new)
        await put(tree, "home.windows.right", True)
        assert tree.written("home.fan") == []
        await anyio.sleep(5)
        assert tree.written("home.fan") == [False]


@pytest.mark.anyio
async def test_triggers_and_timers_of_a_waiting_rule_reach_the_new_path() -> None:
    def rules(lamp: str) -> dict[str, object]:
        return {
            "agent.rules.house.dim": {"when": "home.knob", "do": {f"{lamp}.level": {"expr": "value"}}},
            "agent.rules.house.late": {"while": "home.dark", "for": 1, "do": {f"{lamp}.on": True}},
        }

    tree = VirtualNode(rules("home.old") | {"home.knob": 0, "home.dark": False})
    async with running(Rules(), tree):
        await anyio.sleep(10)
        await put(tree, "home.dark", True)
        await announce(tree, "home.old", "home.new")
        await put(tree, "home.knob", 7)
        await anyio.sleep(1)
        for path, rule in rules("home.new").items():
            tree.put(path, rule)
        await anyio.sleep(0.2)
        assert (tree.written("home.old.level"), tree.written("home.old.on")) == ([], [])
        assert (tree.written("home.new.level"), tree.written("home.new.on")) == ([7], [True])


@pytest.mark.anyio
@pytest.mark.parametrize(("is_windy", "at_once", "in_the_end"), [(False, [30], [30]), (True, [], [100])])
async def test_a_weaker_rule_waits_only_if_a_waiting_rival_is_due(
    is_windy: bool, at_once: list[int], in_the_end: list[int]
) -> None:
    rules = {
        "agent.rules.house.shade": {"while": "home.sun", "do": {"home.blind": 30}},
        "agent.rules.house.wind": {"while": "home.wind", "rank": 5, "do": {"home.blind": 100, "home.awning": 0}},
    }
    tree = VirtualNode(rules | {"home.sun": False, "home.wind": False})
    async with running(Rules(), tree):
        await anyio.sleep(10)
        await announce(tree, "home.awning", "home.canopy")
        await put(tree, "home.wind", is_windy)
        await put(tree, "home.sun", True)
        assert tree.written("home.blind") == at_once
        await anyio.sleep(5)
        assert tree.written("home.blind") == in_the_end


@pytest.mark.anyio
@pytest.mark.parametrize("is_leaking", [False, True])
async def test_all_rules_wait_if_a_safety_hold_moves(is_leaking: bool) -> None:
    leak = {"level": "safety", "while": "home.leak", "do": {"home.valve": False}}
    tree = VirtualNode(RULES | {"agent.rules.house.leak": leak, "home.leak": is_leaking, "home.hall.motion": False})
    async with running(Rules(), tree):
        await anyio.sleep(10)
        await announce(tree, "home.valve", "home.main")
        await put(tree, "home.hall.motion", True)
        assert tree.written("home.hall.lamp") == ([] if is_leaking else [True])


@pytest.mark.anyio
async def test_a_waiting_rule_renews_its_value_only_afterwards() -> None:
    tree = house(fail_safe=0, renew_within=6)
    async with running(Blind(), tree), running(Rules(), tree):
        await anyio.sleep(10)
        await put(tree, "home.sunny", True)
        await announce(tree, str(P(SRC).parent), "home.shutter")
        await anyio.sleep(3)
        assert len(tree.written(SRC)) == 1
        await anyio.sleep(2.2)
        assert len(tree.written(SRC)) == 2

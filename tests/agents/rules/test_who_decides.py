"""Rules, people and a device's agent together: wishes, hand holds and safety holds. In virtual time."""

from __future__ import annotations

from collections.abc import AsyncIterator
from contextlib import asynccontextmanager
from typing import Any

import anyio
import pytest

from kvagents.rules.agent import Rules
from kvnode.client import ABSENT
from kvnode.core.path import Path
from tests.support.virtual_node import VirtualNode, anyio_backend, running
from tests.unit.kvagents.framework.driving.test_outcomes import Planned

__all__ = ["anyio_backend"]
pytestmark = [pytest.mark.anyio, pytest.mark.slow]

SRC, RECORD = "home.blind.set", "@.commands.pump.house.home.blind.set"
HOLD = "@.holds.home.blind.set.rules/house:.storm"
SHADE = {"in": "home", "while": "sunny", "do": {"blind": 80}, "else": {"blind": 10}}
STORM = {"in": "home", "while": "windy", "level": "safety", "do": {"blind": 0}}


class Blind(Planned):
    """Reports its position when it starts, and whenever it moves."""

    async def run(self, path: Any, spec: Any, link: Any) -> None:
        async with anyio.create_task_group() as tasks:
            tasks.start_soon(super().run, path, spec, link)
            await anyio.sleep(0.2)
            self.feed.tell(self.raw)

    async def set(self, raw: Any) -> Any:
        answer = await super().set(raw)
        self.feed.tell(answer)
        return answer

    async def move(self, raw: Any) -> None:
        await anyio.sleep(10)
        self.raw = raw
        self.feed.tell(raw)
        await anyio.sleep(2)


def house(**more: Any) -> VirtualNode:
    rules = {"agent.rules.house.shade": SHADE, "agent.rules.house.storm": STORM}
    blind = {"agent.pump.house": {"dest": "home.blind", "src": True, "stale_after": None, **more}}
    return VirtualNode(rules | blind | {"home.sunny": False, "home.windy": False})


@asynccontextmanager
async def all_running(tree: VirtualNode, blind: Blind) -> AsyncIterator[None]:
    async with running(blind, tree), running(Rules(), tree):
        await say(tree, "home.sunny", True)
        assert blind.raw == 80
        yield


async def say(tree: VirtualNode, path: str, value: Any, author: str = "eva", lease_s: float | None = None) -> Any:
    """Write, and return the outcome that the write had first."""
    tree.author, seen = author, len(tree.writes)
    tree.put(path, value, lease_s=lease_s)
    dot = None if value is ABSENT else str((await tree.get(path)).dot)
    await anyio.sleep(2)
    lasts = (record.get("last", {}) for place, record in tree.writes[seen:] if str(place) == RECORD)
    return next((last for last in lasts if last.get("dot") == dot), None)


async def test_a_wish_is_reached_after_any_outage():
    tree, blind = house(), Blind()
    async with running(Rules(), tree):
        async with running(blind, tree):
            await say(tree, "home.sunny", True)
        await say(tree, "home.sunny", False)
        await anyio.sleep(700)
        async with running(blind, tree):
            await anyio.sleep(2)
            assert blind.done == [80, 10]
        async with running(blind, tree):
            await anyio.sleep(10)
            assert blind.done == [80, 10], "it is not sent twice"


async def test_a_wish_outlasts_a_device_that_fails():
    tree, blind = house(), Blind()
    async with all_running(tree, blind):
        blind.broken = True
        await say(tree, "home.sunny", False)
        await anyio.sleep(1000)
        blind.broken = False
        await anyio.sleep(400)
        assert blind.raw == 10


async def test_a_change_at_the_device_during_the_outage_beats_the_wish():
    tree, blind = house(), Blind()
    async with running(Rules(), tree):
        async with running(blind, tree):
            await say(tree, "home.sunny", True)
        await say(tree, "home.sunny", False)
        blind.raw = 55
        async with running(blind, tree):
            await anyio.sleep(60)
            assert (blind.raw, tree.at(RECORD)["last"]["message"]) == (55, "it was changed at the device")
            await say(tree, "home.sunny", True)
            assert blind.raw == 80


@pytest.mark.parametrize("at_the_wall", [False, True])
async def test_a_manual_change_lasts_until_the_next_edge_or_a_release(at_the_wall):
    tree, blind = house(), Blind()
    async with all_running(tree, blind):
        for end, position in (
            (lambda: say(tree, SRC, 55, "eva [release]"), 80),
            (lambda: say(tree, "home.sunny", False), 10),
        ):
            await (blind.move(55) if at_the_wall else say(tree, SRC, 55))
            await anyio.sleep(150)
            assert blind.raw == 55
            await end()
            assert blind.raw == position


async def test_a_wish_returns_over_a_command_that_has_expired():
    tree, blind = house(), Blind()
    async with running(Rules(), tree):
        async with running(blind, tree):
            await say(tree, "home.sunny", True)
        await say(tree, "home.sunny", False)
        await say(tree, SRC, 55)
        await anyio.sleep(100)
        async with running(blind, tree):
            await anyio.sleep(10)
            assert blind.done == [80, 10]


async def test_a_wish_applies_again_after_the_fail_safe_value():
    tree, blind = house(fail_safe=0), Blind()
    async with running(Rules(), tree):
        for _ in range(2):
            async with running(blind, tree):
                await say(tree, "home.sunny", True)
    assert blind.done == [80, 0, 80, 0]


async def test_a_blind_on_its_way_is_not_moved_by_hand():
    tree, blind = house(), Blind(sticks=True)
    async with running(blind, tree), running(Rules(), tree):
        await say(tree, "home.sunny", True)
        for position in (20, 40, 60, 80):
            await blind.move(position)
        assert tree.at(RECORD)["choice"] is None


async def test_a_rule_that_reacts_to_a_wall_switch_knows_of_that_manual_change():
    tree, blind = house(), Blind()
    tree.put("agent.rules.house.shade", {"in": "home", "while": "blind > 90", "do": {"blind": 90}})
    async with running(blind, tree), running(Rules(), tree):
        await blind.move(100)
        assert blind.raw == 90


async def test_a_hand_hold_outlasts_rules_controllers_and_restarts():
    tree, blind = house(), Blind()
    async with running(Rules(), tree):
        async with running(blind, tree):
            await say(tree, "home.sunny", True)
            assert (await say(tree, SRC, 55, "eva [hold 200]"))["outcome"] == "done"
            assert (await say(tree, SRC, 5, "pid/house"))["message"] == "it is held by eva"
            await say(tree, "home.sunny", False)
            await anyio.sleep(80)
        async with running(blind, tree):
            await anyio.sleep(70)
            assert blind.done == [80, 55]
            await anyio.sleep(60)
            assert blind.done == [80, 55, 10]


async def test_the_wish_returns_when_a_hold_ends():
    tree, blind = house(), Blind()
    async with all_running(tree, blind):
        await say(tree, SRC, 55, "eva [hold 100]")
        await anyio.sleep(105)
        assert blind.done == [80, 55, 80]


async def test_a_hand_hold_suspends_renewals_and_the_end_of_a_lease():
    tree, blind = house(fail_safe=0, renew_within=30), Blind()
    async with running(blind, tree):
        await say(tree, SRC, 5, "pid/house", lease_s=5)
        await say(tree, SRC, 55, "eva [hold 100]")
        await say(tree, SRC, 6, "pid/house", lease_s=5)
        await say(tree, SRC, ABSENT, "pid/house")
        await anyio.sleep(80)
        assert blind.done == [5, 55]
        await anyio.sleep(30)
        assert blind.done == [5, 55, 0]


async def test_a_safety_hold_outranks_everyone_and_stays_when_its_rule_dies():
    tree, blind = house(fail_safe=100), Blind()
    async with running(blind, tree):
        async with running(Rules(), tree, crash=True):
            await say(tree, "home.sunny", True)
            await say(tree, "home.windy", True)
            assert (blind.raw, tree.at(HOLD)) == (0, {"value": 0, "rank": 0})
        for author in ("eva", "eva [hold 60]", "pid/house"):
            last = await say(tree, SRC, 55, author)
            assert (last["outcome"], last["message"]) == ("overruled", "the safety rule rules/house.storm holds it")
        await blind.move(30)
    async with running(blind, tree):
        await anyio.sleep(100)
        assert set(blind.done[1:]) == {0}
        assert blind.raw == 0
        async with running(Rules(), tree):
            await say(tree, "home.windy", False)
            assert (blind.raw, tree.at(HOLD)) == (80, None)


@pytest.mark.parametrize(("meanwhile", "position"), [(None, 55), ("home.sunny", 10)])
async def test_after_a_safety_hold_the_output_goes_back(meanwhile, position):
    tree, blind = house(), Blind()
    async with all_running(tree, blind):
        await say(tree, SRC, 55)
        await say(tree, "home.windy", True)
        if meanwhile:
            await say(tree, meanwhile, False)
        await say(tree, "home.windy", False)
        assert blind.done == [80, 55, 0, position]


async def test_a_device_that_defies_a_safety_hold_is_tried_ever_more_rarely():
    tree, blind = house(), Blind()
    async with all_running(tree, blind):
        blind.sticks = True
        await say(tree, "home.windy", True)
        await anyio.sleep(4000)
        assert 5 < blind.done.count(0) < 12
        assert "does not take 0, as the rule house.storm demands" in tree.error("pump.house.command")
        await blind.move(0)
        assert tree.error("pump.house.command") is None


async def test_a_hold_that_nobody_enforces_is_an_error_and_goes_with_its_rule():
    tree, blind = house(), Blind()
    async with running(blind, tree):
        pass
    async with running(Rules(), tree):
        await say(tree, "home.windy", True)
        await anyio.sleep(20)
        assert "no agent enforces" in tree.error("rules.house.storm")
        await say(tree, "agent.rules.house.storm", ABSENT)
        await anyio.sleep(5)
        assert tree.at(HOLD) is None


async def test_on_a_plain_value_a_safety_rule_ranks_first():
    tree = VirtualNode({"agent.rules.house.shade": SHADE | {"rank": 9}, "agent.rules.house.storm": STORM})
    async with running(Rules(), tree):
        for path, value in (("home.windy", True), ("home.sunny", True), ("home.windy", False)):
            await say(tree, path, value)
    assert tree.written("home.blind") == [0, 80]


async def test_a_command_by_a_clock_that_is_behind_is_not_taken_for_an_old_one():
    tree, blind = house(), Blind()
    async with running(blind, tree):
        await say(tree, SRC, 1)
    async with running(blind, tree):
        earlier = (await tree.get(SRC)).time
        tree.wall, wall = lambda: earlier, tree.wall
        tree.put(SRC, 2)
        tree.wall = wall
        await anyio.sleep(1)
    assert blind.done == [1, 2]


@pytest.mark.parametrize(
    ("rules", "leads"),
    [
        ({"shade": SHADE}, True),
        ({"shade": SHADE, "storm": STORM}, False),
        ({"shade": SHADE | {"do": {"blind": {"expr": "blind + 10"}}}}, False),
        ({"shade": SHADE | {"do": [{"blind": 80}, "1 min", {"blind": 10}]}}, False),
        ({"shade": {"in": "home", "when": "sunny", "do": {"blind": 80}}}, False),
    ],
)
async def test_a_command_leaves_before_the_state_only_if_a_second_one_would_do_no_harm(rules: Any, leads: bool):
    tree = house()
    tree.put("agent.rules.house.storm", ABSENT)
    for name, rule in rules.items():
        tree.put(f"agent.rules.house.{name}", rule)
    async with running(Blind(), tree), running(Rules(), tree):
        await anyio.sleep(20)
        tree.refuses.add(Path.parse("@.rules.house.shade"))
        tree.writes.clear()
        await say(tree, "home.sunny", True)
        assert tree.written(SRC) == [80] * leads


async def test_the_state_waits_for_the_report_on_a_leading_command_but_not_for_ever():
    tree, state = house(), "@.rules.house.shade"
    tree.put("agent.rules.house.storm", ABSENT)
    async with running(Rules(), tree):
        async with running(Blind(), tree):
            await anyio.sleep(20)
            tree.writes.clear()
            await say(tree, "home.sunny", True)
            order = [str(path) for path, _ in tree.writes]
            assert order.index(SRC) < order.index(RECORD) < order.index(state)
        await say(tree, "home.sunny", False)
        assert tree.at(state)["active"] is False


@pytest.mark.parametrize(("is_sunny", "position"), [(True, 80), (False, 10)])
async def test_a_rule_that_has_lost_the_state_of_its_last_command_ends_up_right(is_sunny: bool, position: int):
    tree, blind = house(), Blind()
    tree.put("agent.rules.house.storm", ABSENT)
    async with running(blind, tree):
        async with running(Rules(), tree, crash=True):
            await say(tree, "home.sunny", True)
            await say(tree, "home.sunny", False)
            tree.refuses.add(Path.parse("@.rules.house.shade"))
            await say(tree, "home.sunny", True)
            assert blind.raw == 80
        tree.refuses.clear()
        await say(tree, "home.sunny", is_sunny)
        async with running(Rules(), tree):
            await anyio.sleep(60)
            assert blind.raw == position

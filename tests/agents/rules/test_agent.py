"""The whole agent in virtual time: restarts, edits, refusals and partitions."""

from __future__ import annotations

from typing import Any
from unittest.mock import AsyncMock

import anyio
import pytest

from kvagents.framework.claims.process import Process
from kvagents.framework.cli.named_entries import open_errors
from kvagents.framework.link import Link
from kvagents.rules.agent import Rules
from kvagents.rules.home_assistant import Entities, translate
from kvagents.rules.runtime import succession
from kvnode.client import ABSENT
from kvnode.core.path import Path
from kvnode.model.sources import Source
from tests.support.virtual_node import VirtualNode, anyio_backend, running

__all__ = ["anyio_backend"]
pytestmark = pytest.mark.anyio

RULE = "agent.rules.house.one"
FOLLOW = {"in": "home", "while": "motion", "do": {"lamp": True}, "else": {"lamp": False}}


async def change(tree: VirtualNode, path: str, value: Any, then_s: float = 1) -> None:
    tree.put(path, value)
    await anyio.sleep(then_s)


@pytest.mark.slow
@pytest.mark.parametrize("crash", [False, True])
@pytest.mark.parametrize("first", [[{"valve": True}], []])
async def test_a_valve_closes_at_each_stop_and_opens_again_until_its_time_is_up(crash: bool, first: list[Any]):
    tree = VirtualNode({RULE: {"in": "home", "when": "go", "do": [*first, "2 min", {"valve": False}]}, "home.go": 0})
    async with running(Rules(), tree, crash=crash):
        await change(tree, "home.go", 1)
    for _ in range(2):
        async with running(Rules(), tree):
            await anyio.sleep(20)
    paused = [True, False] * len(first) * (2 if crash else 3)
    assert tree.written("home.valve") == paused
    async with running(Rules(), tree):
        await anyio.sleep(120)
    assert tree.written("home.valve") == paused + [True] * len(first) + [False]


async def test_after_a_partition_one_instance_corrects_what_the_other_wrote():
    here, there = VirtualNode({RULE: FOLLOW, "home.motion": False}), VirtualNode()
    here.join(there)
    async with running(Rules(), here, process=Process("a", 1)), running(Rules(), there, process=Process("b", 1)):
        here.cut()
        await change(here, "home.motion", True, 40)
        await change(there, "home.motion", True)
        await change(there, "home.motion", False)
        assert (here.at("home.lamp"), there.at("home.lamp")) == (True, False)
        await change(here, "home.motion", True)  # the latest input is on this side, the latest command on the other
        here.join(there)
        await anyio.sleep(30)
        assert (here.at("home.lamp"), there.at("home.lamp")) == (True, True)
        here.writes.clear()
        there.writes.clear()
        await change(here, "home.motion", False, 30)
        assert here.written("home.lamp") + there.written("home.lamp") == [False]


@pytest.mark.parametrize(("author", "lamp"), [("rules/house.one", True), ("person", False)])
async def test_a_late_command_of_another_instance_is_corrected_but_not_a_persons(author: str, lamp: bool):
    tree = VirtualNode({RULE: FOLLOW, "home.motion": True})
    async with running(Rules(), tree):
        tree.author = author
        await change(tree, "home.lamp", False, 20)
        assert tree.at("home.lamp") is lamp


async def test_alone_stops_on_an_isolated_node_while_other_rules_continue():
    pump = {"in": "home", "while": "motion", "alone": True, "do": {"pump": True}, "else": {"pump": False}}
    here, there = VirtualNode({RULE: pump, "agent.rules.house.two": FOLLOW, "home.motion": True}), VirtualNode()
    here.join(there)
    async with running(Rules(), here):
        assert here.at("home.pump") is True
        here.cut()
        await anyio.sleep(40)
        assert (here.at("home.pump"), here.at("home.lamp")) == (False, True)
        assert "no other node confirms" in here.error("rules.house.one")
        here.join(there)
        await anyio.sleep(20)
        assert (there.at("home.pump"), here.error("rules.house.one")) == (True, None)


@pytest.mark.parametrize("trigger", ["while", "when"])
async def test_a_lamp_that_is_declared_just_as_a_rule_acts_gets_a_command_and_no_false_reading(trigger: str):
    tree = VirtualNode({RULE: {"in": "home", trigger: "motion", "do": {"lamp": True}}, "home.motion": False})
    lamp = Source("mqtt/house", Path.parse("agent.mqtt.house.lamp"), set=Path.parse("home.lamp.set"))
    async with running(Rules(), tree):
        tree.put("@.sources.home.lamp", lamp.value())
        await change(tree, "home.motion", True, 10)
    assert (tree.written("home.lamp"), tree.written("home.lamp.set")) == ([], [True])


async def test_a_refused_event_is_reported_and_not_retried():
    tree = VirtualNode({RULE: {"when": "home.go", "do": {"event": {"home.notify": {"expr": "value"}}}}, "home.go": 0})
    tree.refuses.add(Path.parse("home.notify"))
    async with running(Rules(), tree):
        await change(tree, "home.go", 1, 10)
        assert "refuses the event at home.notify" in tree.error("rules.house.one")
        tree.refuses.clear()
        await change(tree, "home.go", 2, 10)
        assert (tree.sent, tree.error("rules.house.one")) == ([("home.notify", 2)], None)


async def test_a_rule_hears_another_rules_event_once_and_after_its_writes():
    start = {"when": "home.go", "do": {"home.level": {"expr": "value"}, "event": {"home.scene": True}}}
    scene = {"when": "home.scene", "do": {"home.sum": {"expr": "home.sum + home.level"}}}
    tree = VirtualNode({RULE: start, "agent.rules.house.scene": scene, "home.go": 0, "home.sum": 0, "home.level": 0})
    async with running(Rules(), tree):
        await change(tree, "home.go", 1)
        await change(tree, "home.go", 10)
        assert tree.at("home.sum") == 11


async def test_the_rules_of_an_imported_automation_work_together():
    motion = {"trigger": "state", "entity_id": "binary_sensor.motion"}
    lamp = {word: {"action": f"light.turn_{word}", "entity_id": "light.lamp"} for word in ("on", "off")}
    automation = {
        "mode": "restart",
        "triggers": [motion | {"to": "on", "id": "moves"}, motion | {"to": "off", "for": 10}],
        "actions": {
            "if": {"condition": "trigger", "id": "moves"},
            "then": lamp["on"],
            "else": [{"delay": 60}, lamp["off"]],
        },
    }
    (found,) = translate([automation], Entities({}))
    rules = {f"agent.rules.house.{name}": rule for name, rule in found.rules.items()}
    tree = VirtualNode({**rules, **found.values, "home.binary_sensor.motion": False})
    async with running(Rules(), tree):
        for moves, wait_s, is_lit in ((True, 5, True), (False, 40, True), (True, 90, True), (False, 75, False)):
            await change(tree, "home.binary_sensor.motion", moves, wait_s)
            assert tree.at("home.light.lamp") is is_lit


async def test_an_event_at_a_buttons_path_counts_once():
    source = Source("gpio/x", Path.parse("agent.gpio.x"), kind="button").value()
    button = {"home.go": "short", "@.sources.home.go": source, "@.status.agent.gpio.x": {"state": "running"}}
    tree = VirtualNode({RULE: {"when": "home.go", "do": {"home.lamp": 1}}, **button})
    async with running(Rules(), tree):
        await tree.send("home.go", "short")
        await anyio.sleep(20)
    assert tree.written("home.lamp") == [1]


async def test_deleting_a_rule_drops_what_it_had_postponed():
    other = {"when": "home.go", "do": {"home.x": 1}}
    tree = VirtualNode(
        {RULE: FOLLOW | {"hands": 20}, "agent.rules.house.two": other, "home.lamp": False, "home.motion": True}
    )
    async with running(Rules(), tree):
        await change(tree, RULE, ABSENT, 30)
    assert (tree.at("home.lamp"), tree.at("@.rules.house.one"), tree.at("@.errors.rules.house")) == (False, None, None)


async def test_a_deleted_value_leaves_its_group():
    tree = VirtualNode({RULE: FOLLOW | {"use": {"motion": "any people.+"}}, "people.a": True, "people.b": False})
    async with running(Rules(), tree):
        await change(tree, "people.a", ABSENT)
        assert (tree.written("home.lamp"), tree.error("rules.house.one")) == ([True, False], None)


async def test_after_an_outage_only_the_latest_command_is_written():
    rules = {f"{RULE}{n}": {"at": f"12:00:{n}0", "zone": "UTC", "do": {"home.lamp": n}} for n in (2, 1)}
    tree = VirtualNode(rules)
    async with running(Rules(), tree):
        tree.away = True
        await anyio.sleep(30)
        tree.away = False
        await anyio.sleep(5)
    assert tree.written("home.lamp") == [2]


@pytest.mark.parametrize("value", [True, False, 0])
async def test_a_late_command_is_dropped_and_reported_whatever_its_value(value: Any):
    tree = VirtualNode({RULE: {"at": "12:00:10", "zone": "UTC", "do": {"home.lock": value}}})
    async with running(Rules(), tree):
        tree.away = True
        await anyio.sleep(80)
        tree.away = False
        await anyio.sleep(5)
        assert tree.written("home.lock") == []
        assert "the command to home.lock was dropped" in tree.error("rules.house.one")


async def test_a_rule_that_fails_to_start_leaves_no_subscription(monkeypatch: pytest.MonkeyPatch):
    subscribed, subscribe = [], Link.subscribe

    def counting(link: Link, path: Path, *args: Any, **options: Any) -> Any:
        subscribed.append(path)
        unsubscribe = subscribe(link, path, *args, **options)
        return lambda: (subscribed.remove(path), unsubscribe())

    monkeypatch.setattr(Link, "subscribe", counting)
    monkeypatch.setattr("kvagents.rules.runtime.intake.MAX_MEMBERS", 1)
    rule = {"when": "home.go", "use": {"anyone": "any people.+"}, "if": "anyone", "do": {"home.lamp": True}}
    tree = VirtualNode({RULE: rule, "people.a": True, "people.b": True})
    async with running(Rules(), tree):
        await anyio.sleep(20)
        assert "matches 2 values" in tree.error("rules.house.one")
    assert subscribed == []


@pytest.mark.slow
@pytest.mark.parametrize(("time", "written"), [("12:01", []), ("12:09", []), ("12:11", [1])])
async def test_an_edited_time_applies_from_the_edit_on(time: str, written: list[int]):
    rule = {"at": "18:00", "late": "5 min", "do": {"home.blind": 1}}
    tree = VirtualNode({"agent.rules.house": {"zone": "UTC"}, RULE: rule})
    async with running(Rules(), tree):
        await anyio.sleep(600)
        await change(tree, RULE, rule | {"at": time}, 100)
    async with running(Rules(), tree):
        assert (tree.written("home.blind"), tree.written("@.errors.rules.house.one")) == (written, [])


@pytest.mark.parametrize("is_running", [True, False])
async def test_a_lower_rank_returns_when_a_rule_is_deleted_but_not_when_it_is_edited(is_running: bool):
    alarm = {"in": "home", "while": "smoke", "rank": 9, "do": {"lamp": 100}}
    lower = FOLLOW | {"do": {"lamp": 30}}
    tree = VirtualNode({RULE: alarm, "agent.rules.house.two": lower, "home.motion": True, "home.smoke": False})
    async with running(Rules(), tree):
        await change(tree, "home.smoke", True)
        await change(tree, RULE, alarm | {"rank": 8}, 10)
        assert tree.written("home.lamp") == [30, 100]
        if is_running:
            await change(tree, RULE, ABSENT, 10)
            assert tree.at("home.lamp") == 30
    if not is_running:
        tree.put(RULE, ABSENT)
    async with running(Rules(), tree):
        await anyio.sleep(10)
    assert tree.written("home.lamp") == [30, 100, 30]
    assert "held" not in tree.at("@.rules.house.two")["wants"]["home.lamp"]


@pytest.mark.slow
@pytest.mark.parametrize(
    ("edit", "written"),
    [({"at": "12:01"}, []), ({"at": "12:09"}, []), ({"zone": "Etc/GMT-1"}, []), ({"at": ["12:08", "19:00"]}, [1])],
)
async def test_an_edit_while_the_agent_is_stopped_makes_up_only_for_times_that_it_kept(edit: dict, written: list[int]):
    rule = {"at": ["12:08", "13:09"], "zone": "UTC", "late": "5 min", "do": {"home.blind": 1}}
    tree = VirtualNode({RULE: rule})
    async with running(Rules(), tree):
        pass
    await anyio.sleep(600)
    tree.put(RULE, rule | edit)
    async with running(Rules(), tree):
        await anyio.sleep(60)
        assert (tree.written("home.blind"), tree.written("@.errors.rules.house.one")) == (written, [])


async def test_an_edit_of_many_rules_looks_for_deleted_ones_only_once(monkeypatch: pytest.MonkeyPatch):
    group = "agent.rules.house.lamps"
    tree = VirtualNode({RULE: FOLLOW, **{f"{group}.r{n}": FOLLOW | {"in": f"room{n}"} for n in range(10)}})
    async with running(Rules(), tree):
        await anyio.sleep(10)
        monkeypatch.setattr(succession, "values_below", reads := AsyncMock(wraps=succession.values_below))
        await change(tree, group, {"hands": 5}, 10)
        assert reads.await_count == 4  # the renames and the states before the edit; the holds and the states afterwards


@pytest.mark.slow
@pytest.mark.parametrize("above", ["house", "house.group"])
@pytest.mark.parametrize("stray", [{"rank": 1}, {"if": "false"}, {"linger": 5}, {"when": "home.go"}])
async def test_rules_run_below_a_faulty_group_and_its_error_stays_open(above: str, stray: dict[str, Any]):
    tree = VirtualNode({f"agent.rules.{above}": stray, "agent.rules.house.group.one": FOLLOW, "home.motion": False})
    async with running(Rules(), tree), tree.connect() as kv:
        await change(tree, "home.motion", True, 20)
        assert tree.at("home.lamp") is True
        assert await open_errors(kv, "rules")
        await change(tree, f"agent.rules.{above}", {})
        assert not await open_errors(kv, "rules")


async def test_an_error_of_the_instance_that_lost_a_partition_does_not_stay():
    tree = VirtualNode({RULE: FOLLOW, "home.motion": False, f"{RULE}_typo": {"whlie": "motion"}})
    async with running(Rules(), tree):
        await anyio.sleep(20)
        own = tree.at("@.errors.rules.house.one_typo")
        tree.put("@.errors.rules.house.one", own | {"path": Path.parse(RULE), "message": "home.motion is lost"})
        tree.put("@.errors.rules.house.one_typo", ABSENT)
        await anyio.sleep(130)
        assert (tree.error("rules.house.one"), tree.error("rules.house.one_typo")) == (None, own["message"])

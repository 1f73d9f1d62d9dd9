"""What a rule with ``when`` leaves for the next lead, and what that one does with it."""

from __future__ import annotations

from pathlib import Path

import anyio
import pytest

from kvagents.framework.link import Link
from kvagents.framework.running.agent import Agent
from kvagents.mqtt.agent import Mqtt
from kvagents.rules.agent import Rules
from kvnode.data.text.value_text import parse_json
from tests.support.virtual_node import T0, VirtualNode, anyio_backend, running

__all__ = ["anyio_backend"]
pytestmark = [pytest.mark.anyio, pytest.mark.slow]

RULE, STATE = "agent.rules.house.chime", "@.rules.house.chime"
FIXTURE = Path(__file__).parents[2] / "fixtures/house-entries/rule-seen.jsonl"
STATUS_FIXTURE = FIXTURE.with_name("status-carried-over.jsonl")
CHIME = {"in": "home", "when": "window", "if": "value", "do": {"chime": True}}


@pytest.fixture
def roaming(monkeypatch):
    monkeypatch.setattr(Link, "roams", True)


async def states_written(rule, values) -> list:
    tree = VirtualNode({RULE: rule, "home.window": values[0]})
    async with running(Rules(), tree):
        for value in values[1:]:
            tree.put("home.window", value)
            await anyio.sleep(1)
    return [state.get("seen") for state in tree.written(STATE)]


async def test_a_single_host_writes_nothing_for_a_change_that_does_not_run():
    assert await states_written(CHIME, [True, False]) == [None]


async def test_each_state_of_a_contact_is_kept(roaming):
    assert await states_written(CHIME, [True, False, True]) == [True, False, True]


async def test_numbers_that_do_not_run_the_rule_cost_one_write(roaming):
    assert await states_written(CHIME | {"if": "value > 50"}, [1, 2, 3, 4, 60, 5, 6]) == [1, None, 60, None]


@pytest.mark.parametrize(("is_open", "rings"), [(True, [True]), (False, [])])
async def test_the_next_lead_reads_the_stored_state(roaming, monkeypatch, is_open, rings):
    monkeypatch.setattr(Agent, "_taken_over", lambda self: T0)
    stored = parse_json(FIXTURE.read_text())["value"]
    tree = VirtualNode({RULE: CHIME, STATE: stored, "home.window": is_open})
    async with running(Rules(), tree):
        assert tree.written("home.chime") == rings


async def test_each_of_several_causes_is_kept(roaming):
    tree = VirtualNode({RULE: CHIME | {"when": ["door", "window"]}, "home.window": True, "home.door": False})
    async with running(Rules(), tree):
        tree.put("home.window", False)
        await anyio.sleep(1)
    assert tree.at(STATE)["seen_at"] == {"home.door": False, "home.window": False}


@pytest.mark.parametrize(("is_open", "rings"), [(True, [True]), (False, [False])])
async def test_the_next_lead_goes_on_in_a_case_unless_one_of_the_causes_has_changed(
    roaming, monkeypatch, is_open, rings
):
    monkeypatch.setattr(Agent, "_taken_over", lambda self: T0)
    stored = parse_json(FIXTURE.with_name("rule-branches.jsonl").read_text())["value"]
    steps = {"if": "cause == 'door'", "then": ["1 min", {"chime": False}], "else": {"chime": True}}
    rule = {"in": "home", "when": ["door", "window"], "initially": "act", "do": steps}
    tree = VirtualNode({RULE: rule, STATE: stored, "home.window": is_open, "home.door": True})
    async with running(Rules(), tree):
        await anyio.sleep(90)
        assert tree.written("home.chime") == rings


@pytest.mark.parametrize(
    ("taken_over", "availability", "after_s", "rings"),
    [(T0, "online", 20, [True]), (T0, "online", 100, []), (T0, "offline", 20, []), (None, "online", 20, [])],
)
async def test_a_rule_goes_on_with_the_last_value_of_a_device_that_has_yet_to_answer(
    monkeypatch, taken_over, availability, after_s, rings
):
    monkeypatch.setattr(Agent, "_taken_over", lambda self: taken_over)
    entity = {"platform": "sensor", "state_topic": "z/lux", "availability_topic": "z/state"}
    tree = VirtualNode(
        {
            RULE: CHIME | {"if": "lux < 20"},
            "agent.mqtt.house.lux": {"dest": "home.lux", "part": "state", "entity": entity},
            "mqtt.z.state": availability,
            "home.lux": 5,
            "home.window": False,
        }
    )
    async with running(Mqtt(), tree), running(Rules(), tree):
        await anyio.sleep(after_s)
        tree.put("home.window", True)
        await anyio.sleep(1)
        assert tree.written("home.chime") == rings
        (doubted,) = tree.at("@.status.agent.mqtt.house")["down"]
        assert doubted["quality"] == ("unknown" if availability == "online" else "lost")
        assert (doubted in parse_json(STATUS_FIXTURE.read_text())["value"]["down"]) == bool(rings)


@pytest.mark.parametrize("rules_start_s", [0, 0.15, 1])
async def test_each_press_counts_once_if_its_agent_takes_over_before_the_rules(roaming, monkeypatch, rules_start_s):
    monkeypatch.setattr(Agent, "_taken_over", lambda self: T0)
    rule = {"in": "home", "when": "remote", "do": {"code": {"expr": "10 * code + value"}}}
    button = {"topic": "remote", "dest": "home.remote", "kind": "button"}
    tree = VirtualNode({RULE: rule, "agent.mqtt.house.remote": button, "home.code": 0})
    monkeypatch.setattr(Link, "node", property(lambda link: link.kv.node))

    async def press():
        for digit in (1, 2, 2, 3):
            await tree.send("mqtt.remote", digit)
            await anyio.sleep(0.1)

    async with running(Mqtt(), tree), anyio.create_task_group() as tasks:
        tasks.start_soon(press)
        await anyio.sleep(rules_start_s)
        async with running(Rules(), tree):
            await anyio.sleep(5)
    assert tree.at("home.code") == 1223

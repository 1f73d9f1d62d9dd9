"""On a slow host, a point that is needed acts before the others have started, and no press is lost."""

from __future__ import annotations

from functools import partial

import anyio
import pytest

from kvagents.framework import AgentKind, Output, Plan, Role
from kvagents.framework.driving.drive import drive
from kvagents.framework.planning.convert import Converter
from kvagents.framework.planning.output_rules import OutputRules
from kvagents.mqtt.agent import Mqtt
from kvagents.rules.agent import Rules
from kvnode.core.path import Path
from tests.support.slow_host import slow_host
from tests.support.virtual_node import VirtualNode, anyio_backend, running

__all__ = ["anyio_backend", "slow_host"]
pytestmark = [pytest.mark.anyio, pytest.mark.slow]
SIZE = 120
HOLD = {"value": False, "rank": 0}


class Lamps(AgentKind[Output]):
    """A driver that knows nothing of slow starts, with the lamps ``home.p0``, ``home.p1`` and so on."""

    kind = "lamps"
    role = Role.DRIVER

    def __init__(self):
        self.started = []
        self.switched = []

    def plan(self, config):
        outputs = {}
        for number in range(SIZE):
            entry = config.root / f"p{number:03}"
            point = Path(("home", f"p{number}"))
            outputs[entry] = Output(
                entry, src=point / "set", state=point, converter=Converter(), rules=OutputRules(), kind="light"
            )
        return Plan(outputs)

    def flows(self, spec):
        return [spec]

    async def run(self, path, spec, link):
        self.started.append(spec.state[-1])
        await drive(link, spec, partial(self._switch, spec.state[-1]))

    async def _switch(self, name, value):
        self.switched.append((name, value))


@pytest.mark.parametrize("name", ["p1", "p119"], ids=["started", "waiting"])
@pytest.mark.parametrize("sent_after", [0, 30])
async def test_a_command_is_carried_out_once_while_the_others_start(slow_host, name, sent_after):
    node = VirtualNode()
    async with running(lamps := Lamps(), node, wait_s=0):
        await slow_host.until_started("lamps", sent_after)
        node.put(f"home.{name}.set", True)
        await slow_host.until_started("lamps", 80)
        assert lamps.switched == [(name, True)]
        assert node.at(f"home.{name}") is True
        await anyio.sleep(20)
        node.put("home.p118.set", True)
        await anyio.sleep(1)
        assert lamps.switched == [(name, True), ("p118", True)]


async def test_a_safety_hold_acts_early_and_no_command_slips_past_it(slow_host):
    node = VirtualNode({"home.p119.set": True})
    for name in ("p118", "p119"):
        node.put(f"@.holds.home.{name}.set.leak", HOLD)
    async with running(lamps := Lamps(), node, wait_s=0):
        await slow_host.until_started("lamps", 80)
        assert sorted(lamps.switched) == [("p118", False), ("p119", False)]


async def test_a_group_waits_for_its_members_and_spares_the_held_one(slow_host):
    members = [f"p{number}" for number in range(85, SIZE)]
    node = VirtualNode({"@.about.home.p0": {"members": [f"home.{name}" for name in members]}})
    node.put("@.holds.home.p119.set.leak", HOLD)
    node.put("home.p0.set", True)
    async with running(lamps := Lamps(), node, wait_s=0):
        await slow_host.until_started("lamps", SIZE - 5)
        assert {name for name, is_on in lamps.switched if is_on} == set(members) - {"p119"}


async def test_the_points_of_safety_rules_start_first_and_then_those_of_other_rules(slow_host):
    node = VirtualNode({"@.buses.needs.rules.house": {"safety": ["home.p119"], "other": ["home.p118"]}})
    async with running(lamps := Lamps(), node, wait_s=0):
        await slow_host.until_started("lamps", 50)
        assert lamps.started.index("p119") < lamps.started.index("p118")


async def test_a_command_that_was_carried_out_gives_no_priority(slow_host):
    node = VirtualNode({"home.p119.set": True})
    async with running(Lamps(), node, wait_s=20):
        pass
    async with running(lamps := Lamps(), node, wait_s=20):
        assert lamps.started[-1] == "p119"
        assert lamps.switched == []


async def test_a_quick_start_keeps_its_order():
    async with running(lamps := Lamps(), VirtualNode({"home.p119.set": True})):
        assert lamps.started[-1] == "p119"
        assert lamps.switched == [("p119", True)]


async def test_mqtt_reads_a_button_early_and_loses_no_other_message(slow_host):
    node = VirtualNode()
    for number in range(SIZE):
        node.put(f"agent.mqtt.house.p{number:03}", {"topic": f"p{number}", "dest": f"home.p{number}"})
    node.put("agent.mqtt.house.remote", {"topic": "remote", "dest": "home.remote", "kind": "button"})
    await anyio.sleep(1)
    async with running(Mqtt(), node, wait_s=0):
        await slow_host.until_started("mqtt", 5)
        await node.send("mqtt.remote", "true")
        await node.send("mqtt.p119", "7")
        await slow_host.until_started("mqtt", 100)
        assert node.written("home.remote") == [True]
        await anyio.sleep(20)
        assert node.written("home.p119") == [7]


@pytest.mark.parametrize("down_s", [2, 100])
@pytest.mark.parametrize(("start_s", "opens"), [(30, True), (90, False)])
async def test_slow_rules_act_on_each_press_but_move_a_door_only_in_time(slow_host, down_s, start_s, opens):
    node = VirtualNode({"home.count": 0})
    gate = {"kind": "cover", "state": "home.gate", "src": "home.gate.set", "command_topic": "gate"}
    node.put("agent.mqtt.house.gate", gate)
    node.put("agent.rules.house.count", {"when": "home.key", "do": {"home.count": {"expr": "home.count + 1"}}})
    node.put("agent.rules.house.gate", {"when": "home.key", "do": {"home.gate": 100}})
    async with running(Mqtt(), node), running(Rules(), node):
        assert node.errors() == []
    await anyio.sleep(down_s)
    for number in range(SIZE):
        node.put(f"agent.rules.house.a{number}", {"when": f"home.key{number}", "do": {f"home.lamp{number}": True}})
    slow_host.cost_s = start_s / SIZE
    async with node.connect() as client, running(Mqtt(), node), running(Rules(), node, wait_s=0):
        await slow_host.until_started("rules", 5)
        async with anyio.create_task_group() as tasks:
            for _ in range(2):
                tasks.start_soon(client.send, "home.key", "single")
        await anyio.sleep(start_s + 10)
        assert node.at("home.count") == 2
        assert [path for path, _ in node.sent].count("mqtt.gate") == opens
        assert bool(node.errors()) is not opens

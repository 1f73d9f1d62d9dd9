"""Telegrams and commands for points that still wait for their turn to start, in virtual time."""

from __future__ import annotations

import anyio
import pytest
from xknx.telegram import GroupAddress, Telegram

from kvagents.knx.agent import Knx
from kvnode.model.holds import DEVICE, Decision
from tests.agents.knx.test_points import wire, write
from tests.support.slow_host import slow_host
from tests.support.virtual_node import VirtualNode, anyio_backend, running

__all__ = ["anyio_backend", "slow_host", "wire"]
pytestmark = [pytest.mark.anyio, pytest.mark.slow]
SIZE = 60
ON = write("1.001", True)


def building(**last):
    """Return a node with many points with and without a task, and then those in `last`, at the address 3/0/0."""
    entries = {"agent.knx.house": {"routing": True, "dpt": "1.001", "read": False}}
    for number in range(SIZE):
        entries[f"agent.knx.house.a{number}"] = {"address": f"2/0/{number}", "dest": f"a{number}", "respond": True}
        entries[f"agent.knx.house.b{number}"] = {"address": f"2/1/{number}", "dest": f"b{number}"}
    for name, entry in last.items():
        entries[f"agent.knx.house.{name}"] = {"address": "3/0/0", "dest": f"home.{name}", **entry}
    return VirtualNode(entries)


def send(wire, payload):
    wire.connection.take(Telegram(GroupAddress("3/0/0"), payload=payload))


@pytest.mark.parametrize("needs_task", [False, True])
async def test_each_press_reaches_all_its_points_before_the_others_have_started(wire, slow_host, needs_task):
    node = building(key={"respond": needs_task}, twin={"respond": needs_task})
    async with running(Knx(), node, wait_s=0):
        await slow_host.until_started("knx", 15)
        send(wire, ON)
        await slow_host.until_started("knx", 60)
        assert node.written("home.key") == node.written("home.twin") == [True]


async def test_quick_presses_keep_their_order(wire, slow_host):
    node = building(scene={"dpt": "17.001"})
    async with running(Knx(), node, wait_s=0):
        await slow_host.until_started("knx", 15)
        for scene in (3, 3, 5):
            send(wire, write("17.001", scene))
        await anyio.sleep(20)
        assert node.written("home.scene") == [3, 3, 5]


async def test_presses_are_echoed_for_rules_that_start_later_still(wire, slow_host):
    node = building(key={"kind": "button"})
    async with running(Knx(), node, wait_s=20):
        pass
    await anyio.sleep(1)
    async with running(Knx(), node, wait_s=40):
        await wire.say("3/0/0", ON)
        assert node.sent == [("home.key", True)]


async def test_a_wall_switch_counts_as_a_manual_change(wire, slow_host):
    node = building(lamp={"kind": "light", "src": "home.lamp.set", "state_address": "3/1/0"})
    async with running(Knx(), node, wait_s=0):
        await slow_host.until_started("knx", 15)
        send(wire, ON)
        await anyio.sleep(20)
        assert Decision.from_record(node.at("@.commands.knx.house.home.lamp.set")).by == DEVICE


async def test_a_timed_blind_that_has_moved_unseen_forgets_its_position(wire, slow_host):
    node = building(shade={"dpt": "1.008", "kind": "cover", "src": "home.shade.set", "travel": {"down": 60}})
    node.put("home.shade", 100)
    async with running(Knx(), node, wait_s=0):
        await slow_host.until_started("knx", 15)
        send(wire, ON)
        await anyio.sleep(20)
        assert node.errors() == []
        assert node.at("home.shade") != 100

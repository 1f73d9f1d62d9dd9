"""Points that follow central addresses, in virtual time."""

from __future__ import annotations

from typing import Any

import anyio
import pytest
from xknx.telegram.apci import GroupValueRead, GroupValueResponse

from kvnode.client import ABSENT
from kvnode.core.path import Path
from kvnode.model.holds import SafetyHold
from tests.agents.knx.test_points import Wire, running, wire, write
from tests.agents.knx.test_special_points import DOWN, STOP, UP, commands
from tests.support.virtual_node import VirtualNode, anyio_backend

__all__ = ["anyio_backend", "wire"]
pytestmark = pytest.mark.anyio
ON, OFF = write("1.001", True), write("1.001", False)
LAMP = {"address": "1/0/1", "kind": "light", "read": False}
ALL_LAMPS = {"address": "0/0/1", "kind": "light", "read": False}
BLIND = {"address": "2/0/1", "kind": "cover", "travel": {"down": 20, "stop": "2/1/1"}}
ALL_BLINDS = {"address": "0/0/2", "kind": "cover", "travel": {"down": 20, "stop": "0/0/3"}}
LISTING_BLIND = {"address": ["2/0/1", "0/0/2"], "kind": "cover", "travel": {"down": 20, "stop": ["2/1/1", "0/0/3"]}}


def house(members: dict[str, list[str]] | None = None, **points: Any) -> VirtualNode:
    entries = {"agent.knx.t": {"routing": True, "dest": "home", "src": True}}
    entries |= {f"agent.knx.t.{name}": entry for name, entry in points.items()}
    for group, names in (members or {}).items():
        entries[f"@.about.home.{group}"] = {"members": [f"home.{name}" for name in names]}
    return VirtualNode(entries)


blinds = pytest.mark.parametrize(
    "make",
    [
        lambda: house(blind=LISTING_BLIND),
        lambda: house({"all": ["blind"]}, blind=BLIND, all=ALL_BLINDS),
        lambda: house({"all": ["blind"]}, blind=BLIND, all={"cover": {"move": "0/0/2", "stop": "0/0/3"}}),
        lambda: house({"all": ["floor"], "floor": ["blind"]}, blind=BLIND, all=ALL_BLINDS),
    ],
    ids=["list", "members", "members of a map", "nested members"],
)


async def press(wire: Wire, address: str, payload: Any, then_s: float = 30) -> None:
    await wire.say(address, payload)
    await anyio.sleep(then_s - 0.1)


@blinds
async def test_a_timed_blind_follows_the_central_keys(wire: Wire, make):
    async with running(kv := make()):
        await press(wire, "2/0/1", UP)
        await press(wire, "0/0/2", DOWN)
        assert kv.at("home.blind") == 0
        await press(wire, "0/0/2", UP, then_s=5)
        await press(wire, "0/0/3", STOP)
        assert kv.at("home.blind") == 25
        kv.put("home.blind.set", 50)
        await anyio.sleep(30)
        assert (kv.at("home.blind"), commands(wire)) == (50, [UP, STOP])


@blinds
async def test_a_storm_hold_turns_a_blind_back_at_once(wire: Wire, make):
    hold = SafetyHold(Path.parse("home.blind.set"), "rules/house.storm", 100, 0)
    async with running(kv := make()):
        kv.put(hold.path, hold.entry())
        await anyio.sleep(90)
        wire.sent.clear()
        await press(wire, "0/0/2", DOWN, then_s=2)
        assert commands(wire) == [UP]
        await anyio.sleep(90)
        assert (kv.at("home.blind"), commands(wire), kv.errors()) == (100, [UP], [])


async def test_a_group_of_timed_blinds_starts_from_where_its_members_are(wire: Wire):
    async with running(kv := house({"all": ["blind"]}, blind=BLIND, all=ALL_BLINDS)):
        await press(wire, "0/0/2", UP)
        await press(wire, "2/0/1", DOWN)
        kv.put("home.all.set", 50)
        await anyio.sleep(30)
        assert (kv.at("home.blind"), kv.at("home.all"), commands(wire)) == (50, 50, [UP, STOP])


async def test_a_lamp_follows_its_group_whoever_switches_it(wire: Wire):
    async with running(kv := house({"all": ["lamp"]}, lamp=LAMP, all=ALL_LAMPS)):
        await press(wire, "0/0/1", ON)
        assert (kv.at("home.lamp"), kv.at("@.commands.knx.t.home.lamp.set")["by"]) == (True, "device")
        kv.put("home.all.set", False, author="eva")
        await anyio.sleep(30)
        assert (kv.at("home.lamp"), kv.at("@.commands.knx.t.home.lamp.set")["by"]) == (False, "eva")
        await press(wire, "0/0/1", GroupValueResponse(ON.value))
        assert (kv.at("home.lamp"), commands(wire)) == (False, [OFF])


async def test_members_can_be_named_and_dropped_while_the_agent_runs(wire: Wire):
    async with running(kv := house(lamp=LAMP, all=ALL_LAMPS)):
        for members, payload, wanted in ((["home.lamp"], ON, True), ([], OFF, True)):
            kv.put("@.about.home.all", {"members": members})
            await anyio.sleep(1)
            await press(wire, "0/0/1", payload)
            assert kv.at("home.lamp") is wanted


async def test_a_lamp_with_a_status_shows_only_what_it_reports(wire: Wire):
    lamp = {"address": ["1/0/1", "0/0/1"], "state_address": ["1/1/1", "1/1/2"], "kind": "light"}
    async with running(kv := house(lamp=lamp)):
        await press(wire, "1/1/2", ON)
        await press(wire, "0/0/1", OFF)
        assert kv.at("home.lamp") is True


async def test_each_part_of_a_group_reaches_the_same_part_of_a_member(wire: Wire):
    member = {"cover": {"position": "2/2/1", "tilt": "2/3/1"}}
    group = {"cover": {"position": "0/2/1", "tilt": "0/3/1"}}
    async with running(kv := house({"all": ["blind"]}, blind=member, all=group)):
        await press(wire, "0/2/1", write("5.001", 100))
        await press(wire, "0/3/1", write("5.001", 40))
        assert (kv.at("home.blind.position"), kv.at("home.blind.tilt")) == (0, 40)


async def test_a_scene_makes_its_members_unknown_and_has_them_read(wire: Wire):
    scene = {"address": "5/0/1", "dpt": "17.001"}
    kv = house({"scene": ["lamp", "blind"]}, lamp=LAMP | {"read": True}, blind=BLIND, scene=scene)
    async with running(kv):
        await press(wire, "1/0/1", ON)
        await press(wire, "2/0/1", UP)
        wire.sent.clear()
        await press(wire, "5/0/1", write("17.001", 3))
        assert (kv.at("home.lamp"), kv.at("home.blind"), wire.sent) == (None, None, [GroupValueRead()])


async def test_a_group_shows_its_lamps_and_not_its_last_telegram(wire: Wire):
    lamp = LAMP | {"state_address": "1/1/1"}
    async with running(kv := house({"all": ["lamp"]}, lamp=lamp, all=ALL_LAMPS)):
        await press(wire, "1/1/1", OFF)
        await press(wire, "0/0/1", ON)  # its actuator is locked
        assert kv.at("home.all") is False
        await press(wire, "1/1/1", ON)
        assert kv.at("home.all") is True


async def test_the_read_back_of_an_output_follows_other_senders(wire: Wire):
    lamp = {"address": ["1/0/1", "0/0/1"], "kind": "light", "state": "v", "src": "set"}
    async with running(kv := VirtualNode({"agent.knx.t": {"routing": True}, "agent.knx.t.lamp": lamp})):
        kv.put("set", True)
        await anyio.sleep(1)
        await press(wire, "0/0/1", OFF)
        assert kv.at("v") is False


@pytest.mark.parametrize(
    ("address", "key", "afterwards"), [("1/0/1", OFF, False), ("0/0/1", OFF, False), ("1/0/1", ON, True)]
)
async def test_a_wall_switch_that_agrees_with_a_safety_hold_applies_afterwards(wire: Wire, address, key, afterwards):
    hold = SafetyHold(Path.parse("home.lamp.set"), "rules/house.leak", False)
    async with running(kv := house(lamp=LAMP | {"address": ["1/0/1", "0/0/1"]})):
        await press(wire, "1/0/1", ON)
        kv.put(str(hold.path), hold.entry())
        await anyio.sleep(30)
        await press(wire, address, key)
        kv.put(hold.path, ABSENT)
        await anyio.sleep(30)
        assert kv.at("home.lamp") is afterwards

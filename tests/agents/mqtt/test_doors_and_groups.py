"""Doors, pulses and groups of announced devices, in virtual time."""

from __future__ import annotations

import json
from pathlib import Path as FilePath
from typing import Any

import anyio
import pytest

from kvagents.mqtt.adoption.shelly import Interviews
from kvagents.mqtt.agent import Mqtt
from kvagents.mqtt.tree.paths import path_of
from kvnode.core.path import Path
from tests.agents.mqtt.test_lifecycle import entries_for
from tests.support.virtual_node import VirtualNode, anyio_backend, running

__all__ = ["anyio_backend"]
pytestmark = [pytest.mark.anyio, pytest.mark.slow]

WISH, HOLD = "rules/house.x [wish]", "eva [hold 7200]"


def entity(platform: str, name: str, /, **more: Any) -> dict[str, str]:
    settings = {"name": None, "unique_id": name, "state_topic": f"z/{name}", "command_topic": f"z/{name}/set", **more}
    device = {"identifiers": [name], "name": name}
    return {f"homeassistant/{platform}/{name}/config": json.dumps(settings | {"device": device})}


def house(messages: dict[str, str], states: dict[str, str], more: dict[str, Any] | None = None) -> VirtualNode:
    retained = {path_of(topic): payload for topic, payload in (messages | states).items()}
    return VirtualNode({**retained, **entries_for(messages), **(more or {})})


def sent(tree: VirtualNode, name: str) -> list[str]:
    return [payload for path, payload in tree.sent if path == f"mqtt.z.{name}.set"]


def record(tree: VirtualNode, point: str) -> dict[str, Any]:
    return tree.at(f"@.commands.mqtt.house.{point}.set")


async def says(tree: VirtualNode, **states: str) -> None:
    for name, state in states.items():
        await tree.send(f"mqtt.z.{name}", state)
    await anyio.sleep(1)


@pytest.mark.parametrize(
    ("name", "announced", "about"),
    [("west", {"device_class": "gate", "name": "cover"}, None), ("garage", {}, None), ("west", {}, {"type": "door"})],
)
async def test_a_door_that_turns_back_is_left_alone(name: str, announced: dict, about: dict | None) -> None:
    tree = house(entity("cover", name, **announced), {f"z/{name}": "open"})
    async with running(Mqtt(), tree):
        if about is not None:
            tree.put(f"@.about.home.{name}", about)
        tree.put(f"home.{name}.cover.set", 0, author=WISH)
        await anyio.sleep(1)
        for state in ("closing", "opening", "open"):
            await says(tree, **{name: state})
        (error,) = tree.errors()
        assert "turned back" in error
        await anyio.sleep(1000)
        assert (sent(tree, name), record(tree, f"home.{name}.cover")["last"]["outcome"]) == (["CLOSE"], "failed")


@pytest.mark.parametrize(
    ("name", "about", "is_once"),
    [("gate", {}, True), ("gate", {"entrance": False}, False), ("west", {"entrance": True}, True), ("west", {}, False)],
)
async def test_only_a_switch_that_is_a_way_into_the_house_is_not_sent_again(name: str, about: dict, is_once: bool):
    tree = house(entity("switch", name), {f"z/{name}": "OFF"}, {f"@.about.home.{name}": about})
    async with running(Mqtt(), tree):
        tree.put(f"home.{name}.switch.set", True)
        await anyio.sleep(100)
        assert (len(sent(tree, name)) == 1, len(tree.errors())) == (is_once, 1)


@pytest.mark.parametrize(("delay_s", "is_once"), [(0.5, True), (600, False)])
async def test_a_shelly_relay_that_switches_itself_off_at_once_gets_one_command(delay_s: float, is_once: bool) -> None:
    interviews = Interviews()
    interviews.hear("s/online", "true")
    config = {"switch:0": {"auto_off": True, "auto_off_delay": delay_s}}
    interviews.hear("s/kvnode/rpc", json.dumps({"id": 2, "result": config}))
    (description,) = interviews.hear("s/kvnode/rpc", json.dumps({"id": 1, "result": {"switch:0": {"output": False}}}))
    tree = house(
        {description.topic: description.payload}, {"s/online": "true", "s/status/switch:0": '{"output":false}'}
    )
    async with running(Mqtt(), tree):
        tree.put("home.s.switch.set", True)
        await anyio.sleep(100)
        assert (sum("Switch.Set" in str(payload) for _, payload in tree.sent) == 1) == is_once


async def test_a_stored_shelly_relay_that_pulses_gets_one_command() -> None:
    lines = (FilePath(__file__).parents[2] / "fixtures/house-entries/shelly-pulses.jsonl").read_text().splitlines()
    stored = {Path.parse(row["path"]): row["value"] for row in map(json.loads, lines)}
    description = {"kvnode-discovery/shelly/s": stored[path_of("kvnode-discovery/shelly/s")]}
    states = {"s/online": "true", "s/status/switch:0": '{"output":false}'}
    for tree in (house({}, states, stored), house(description, states)):  # adopted then, and adopted today
        async with running(Mqtt(), tree):
            tree.put("home.s.switch.set", True)
            await anyio.sleep(100)
            assert sum("Switch.Set" in str(payload) for _, payload in tree.sent) == 1


@pytest.mark.parametrize("reports", [(), ("ON", "OFF")], ids=["in silence", "with PulseTime"])
async def test_a_tasmota_relay_at_a_gate_gets_one_command(reports: tuple[str, ...]) -> None:
    config = {"mac": "A1B2C3D4E5F6", "dn": "Gate", "t": "gate", "ft": "%prefix%/%topic%/", "rl": [1], "fn": ["Relay"]}
    config["tp"] = ["cmnd", "stat", "tele"]
    messages = {"tasmota/discovery/A1B2C3D4E5F6/config": json.dumps(config)}
    (point,) = (entry["dest"] for entry in entries_for(messages).values() if entry.get("src"))
    tree = house(messages, {"tele/gate/LWT": "Online", "stat/gate/POWER": "OFF"})
    async with running(Mqtt(), tree):
        tree.put(f"{point}.set", True, author=WISH)
        for report in reports:
            await anyio.sleep(0.5)
            await tree.send("mqtt.stat.gate.POWER", report)
        await anyio.sleep(1000)
        assert [payload for path, payload in tree.sent if path == "mqtt.cmnd.gate.Power1"] == ["ON"]


def den() -> VirtualNode:
    lights = entity("light", "left") | entity("light", "right") | entity("light", "all", group=["left", "right"])
    return house(lights, dict.fromkeys(("z/left", "z/right", "z/all"), "OFF"))


async def test_a_held_member_is_left_out_and_nobody_is_taken_for_a_person() -> None:
    tree = den()
    async with running(Mqtt(), tree):
        tree.put("home.left.light.set", False, author=HOLD)
        await says(tree, left="OFF")
        tree.put("home.all.light.set", True, author=WISH)
        await anyio.sleep(0.1)
        assert sent(tree, "left") == ["OFF"]
        await says(tree, all="ON", right="ON")
        await anyio.sleep(100)
        left, right, group = (record(tree, f"home.{name}.light") for name in ("left", "right", "all"))
        assert (left["by"], left["hold"] > 0, right["choice"], group["choice"]) == ("eva", True, None, None)
        assert (group["last"]["outcome"], sent(tree, "all"), sent(tree, "right"), tree.errors()) == (
            "adjusted",
            [],
            ["ON"],
            [],
        )
        await says(tree, left="ON")
        assert record(tree, "home.left.light")["by"] == "device"


async def test_a_group_does_not_fight_a_member_that_is_held_on() -> None:
    tree = den()
    async with running(Mqtt(), tree):
        tree.put(Path.parse("@.holds.home.left.light.set") / ("rules/house.fire",), {"value": True})
        await anyio.sleep(0.1)
        await says(tree, left="ON", all="ON")
        tree.put("home.all.light.set", False, author=WISH)
        await anyio.sleep(0.1)
        await says(tree, left="ON", all="ON")
        await anyio.sleep(1000)
        assert (sent(tree, "all"), sent(tree, "left"), tree.errors()) == ([], ["ON"], [])
        assert record(tree, "home.all.light")["choice"] is None


async def test_a_person_who_switches_a_group_chooses_for_its_members() -> None:
    tree = den()
    async with running(Mqtt(), tree):
        tree.put("home.all.light.set", True, author="eva")
        await anyio.sleep(0.1)
        await says(tree, all="ON", left="ON", right="ON")
        assert [record(tree, f"home.{name}.light")["by"] for name in ("left", "right")] == ["eva", "eva"]


async def test_a_member_that_changes_its_group_is_not_a_person() -> None:
    tree = den()
    async with running(Mqtt(), tree):
        tree.put("home.left.light.set", True, author=WISH)
        await anyio.sleep(0.1)
        await says(tree, left="ON", all="ON")
        assert record(tree, "home.all.light")["choice"] is None


async def test_a_gateway_s_group_is_not_trusted_while_its_only_lit_lamp_is_offline() -> None:
    lights = entity("light", "left", availability_topic="z/left/there") | entity("light", "right")
    lights |= entity("light", "all", group=["left", "right"])
    tree = house(lights, {"z/left": "ON", "z/right": "OFF", "z/all": "ON", "z/left/there": "online"})

    def doubts() -> list[str]:
        return [row["reason"] for row in tree.at("@.status.agent.mqtt.house")["down"] if row["quality"] == "missing"]

    async with running(Mqtt(), tree):
        await anyio.sleep(20)
        assert doubts() == []
        tree.put("mqtt.z.left.there", "offline")
        await anyio.sleep(5)
        assert doubts() == ["its member home.left.light is lost"]
        await says(tree, right="ON")
        await anyio.sleep(5)
        assert doubts() == []


async def test_a_new_run_reads_the_availability_of_a_door_before_its_one_attempt() -> None:
    door = entity("cover", "garage", availability_topic="z/reach")
    tree = house(door, {"z/garage": "open", "z/reach": "offline"})
    tree.put("home.garage.cover.set", 0, author=WISH)
    async with running(Mqtt(), tree):
        await anyio.sleep(5)
        assert sent(tree, "garage") == []
        await says(tree, reach="online", garage="open")
        await anyio.sleep(15)
        assert sent(tree, "garage") == ["CLOSE"]

"""One cause is one error, a status stays short, and a gateway's memory is no sign of life."""

from __future__ import annotations

import json
from datetime import timedelta
from typing import Any

import anyio
import pytest

from kvagents.mqtt.agent import Mqtt
from kvagents.mqtt.tree.paths import path_of
from kvagents.rules.agent import Rules
from kvnode.data.clock import Clock, running_on
from tests.agents.mqtt.test_lifecycle import entries_for
from tests.support.virtual_node import VirtualNode, anyio_backend, running, wall

__all__ = ["anyio_backend"]
pytestmark = [pytest.mark.anyio, pytest.mark.slow]

BRIDGE, STATUS = "z/bridge/state", "@.status.agent.mqtt.house"
DOWN = "Zigbee2MQTT is offline, according to z/bridge/state"


def sensors(name: str, *keys: str, gateway: str = BRIDGE, is_watched: bool = True, **more: Any) -> dict[str, str]:
    """Return the announcements of a device. One that `is_watched` has an availability topic of its own."""
    topics = [gateway, f"z/{name}/availability"] if is_watched else [gateway]
    shared = {"device": {"identifiers": [name], "name": name}, "state_topic": f"z/{name}", "availability_mode": "all"}
    shared |= {"availability": [{"topic": topic} for topic in topics], **more}
    return {
        f"homeassistant/sensor/{name}/{key}/config": json.dumps(
            shared | {"name": key, "unique_id": f"{name}_{key}", "value_template": f"{{{{ value_json.{key} }}}}"}
        )
        for key in keys
    }


def house(messages: dict[str, str], more: dict[str, Any] | None = None) -> VirtualNode:
    retained = {path_of(topic): payload for topic, payload in (messages | {BRIDGE: "online"}).items()}
    return VirtualNode({**retained, **entries_for(messages), **(more or {})})


async def say(tree: VirtualNode, topic: str, payload: Any) -> None:
    """Publish a state, which is a map, or retain an availability."""
    if isinstance(payload, dict):
        await tree.send(path_of(topic), json.dumps(payload))
    else:
        tree.put(path_of(topic), payload)
    await anyio.sleep(1)


async def quality(tree: VirtualNode, path: str) -> str:
    async with tree.connect() as kv:
        with running_on(Clock(lambda: wall().timestamp())):
            return str((await kv.point(path)).verdict.quality)


RULES = {
    "agent.rules.house.cold": {"in": "home.bath", "while": "t < 5", "do": {"home.heater": True}},
    "agent.rules.house.mean": {"in": "home.bath", "compute": {"home.doubled": "2 * t"}},
    "agent.rules.house.chain": {"in": "home", "while": "doubled > 99", "do": {"home.fan": True}},
    "agent.rules.house.go": {"in": "home.bath", "when": "home.go", "if": "t < 5", "do": {"home.bell": True}},
    "home.go": 0,
}


async def test_a_gateway_is_one_error_and_a_device_is_one() -> None:
    tree = house(sensors("bath", "t", "h") | sensors("hall", "t", "h"), RULES)
    async with running(Mqtt(), tree), running(Rules(), tree):
        await anyio.sleep(30)
        tree.put("home.go", 1)
        await anyio.sleep(1)
        assert tree.errors() == [], "the devices have not spoken yet"
        for name in ("bath", "hall"):
            await say(tree, f"z/{name}", {"t": 20, "h": 50})
        offline = "bath (home.bath) is offline, according to z/bath/availability"
        steps = [("z/bath/availability", "offline", [offline]), (BRIDGE, "offline", [DOWN])]
        steps += [(BRIDGE, "online", [offline]), ("z/bath/availability", "online", [])]
        for number, (topic, word, errors) in enumerate(steps):
            await say(tree, topic, word)
            tree.put("home.go", 2 + number)
            await anyio.sleep(130)
            assert tree.errors() == errors


async def test_a_rule_reports_an_input_whose_agent_is_not_running() -> None:
    tree = house(sensors("bath", "t"), RULES)
    async with running(Rules(), tree):
        async with running(Mqtt(), tree):
            await say(tree, "z/bath", {"t": 20})
            await say(tree, BRIDGE, "offline")
        await anyio.sleep(30)
        assert "home.bath.t is lost" in tree.error("rules.house.cold")
        assert tree.error("rules.house.chain") == "home.doubled is missing"


async def test_a_sleeper_that_stays_silent_is_one_error() -> None:
    tree = house(sensors("bath", "h", "t", expire_after=600), RULES)
    async with running(Mqtt(), tree), running(Rules(), tree):
        await say(tree, "z/bath", {"t": 20, "h": 50})
        await anyio.sleep(900)
        assert tree.errors() == ["no reading of home.bath.h for more than 600 s"]


async def test_an_unknown_gateway_is_known_by_its_devices() -> None:
    tree = house(sensors("east", "p", gateway="dtu/status") | sensors("west", "p", gateway="dtu/status"))
    async with running(Mqtt(), tree):
        await say(tree, "dtu/status", "offline")
        assert tree.errors() == ["the gateway of east (home.east) and 1 more is offline, according to dtu/status"]


async def test_a_disabled_device_does_not_make_its_gateway_seem_down() -> None:
    never_online = {"topic": BRIDGE, "payload_available": "never", "payload_not_available": "online"}
    tree = house(sensors("bath", "t", availability=[never_online]))
    async with running(Mqtt(), tree):
        assert tree.errors() == ["bath (home.bath) is disabled in its gateway"]


async def test_the_status_does_not_grow_with_the_settings_that_were_never_read() -> None:
    names, settings = ("bath", "hall", "den"), [f"s{number}" for number in range(20)]
    tree = house({topic: one for name in names for topic, one in sensors(name, "t", "h", *settings).items()})
    async with running(Mqtt(), tree):
        assert tree.at(STATUS)["down"] == []
        for name in names[:2]:
            await say(tree, f"z/{name}", {"t": 20, "h": 50} | dict.fromkeys(settings))
        assert (tree.at(STATUS)["down"], await quality(tree, "home.bath.t")) == ([], "fresh")
    async with running(Mqtt(), tree, wait_s=20):
        assert [str(row["path"]) for row in tree.at(STATUS)["down"]] == ["agent.mqtt.house"]
        await say(tree, "z/bath", {"t": 20, "h": None} | dict.fromkeys(settings))
        paths = ("home.bath.t", "home.bath.h", "home.bath.s0", "home.hall.t", "home.hall.s0", "home.den.t")
        qualities = [await quality(tree, path) for path in paths]
        assert qualities == ["fresh", "fault", "missing", "unknown", "missing", "missing"]
        assert (len(tree.at(STATUS)["down"]), tree.errors()) == (2, [])


@pytest.mark.parametrize("restarted", ["gateway", "agent"])
async def test_a_cached_state_does_not_renew_a_value_but_a_report_does(restarted: str) -> None:
    tree = house(sensors("bath", "t", is_watched=False), {"agent.mqtt.house.bath": {"stale_after": 600}})
    async with running(Mqtt(), tree):
        await say(tree, "z/bath", {"t": 20})
        await anyio.sleep(700)
        if restarted == "gateway":
            await say(tree, BRIDGE, "offline")
            await say(tree, BRIDGE, "online")
            await say(tree, "z/bath", {"t": 20})
    async with running(Mqtt(), tree, wait_s=30):
        if restarted == "agent":
            await say(tree, "z/bath", {"t": 20})
        assert await quality(tree, "home.bath.t") == "stale"
        assert tree.errors() == ["no reading of home.bath.t for more than 600 s"]
        await anyio.sleep(60)
        await say(tree, "z/bath", {"t": 20})
        assert (await quality(tree, "home.bath.t"), tree.errors()) == ("fresh", [])


async def test_a_cached_state_does_not_reopen_the_error_of_an_offline_device() -> None:
    tree = house(sensors("bath", "t"))
    async with running(Mqtt(), tree):
        await say(tree, "z/bath/availability", "offline")
        record = tree.at("@.errors.mqtt.house.bath.t")
        for state in (20, None):
            await say(tree, "z/bath", {"t": state})
            assert (await quality(tree, "home.bath.t"), tree.at("@.errors.mqtt.house.bath.t")) == ("lost", record)


@pytest.mark.parametrize("written", [lambda time: time.isoformat(), lambda time: round(time.timestamp() * 1000)])
async def test_last_seen_reveals_a_dead_sensor_without_an_age_limit(written: Any) -> None:
    tree = house(sensors("bath", "t", "h", is_watched=False), {"home.bath.t": 20})
    async with running(Mqtt(), tree, wait_s=30):
        await say(tree, "z/bath", {"t": 20, "h": 50, "last_seen": written(wall() - timedelta(days=3))})
        assert tree.errors() == ["bath (home.bath) has been silent for more than 25 hours"]
        assert await quality(tree, "home.bath.t") == "lost"
        await say(tree, "z/bath", {"t": 20, "h": 50, "last_seen": written(wall())})
        assert (await quality(tree, "home.bath.t"), tree.errors()) == ("fresh", [])


async def test_a_value_bound_by_hand_stays_lost_until_zigbee2mqtt_calls_its_device_online() -> None:
    entry = {"topic": "z/bath", "field": "t", "available": "z/bath/availability", "dest": "home.t"}
    tree = VirtualNode({"agent.mqtt.house.t": entry})
    async with running(Mqtt(), tree):
        await say(tree, "z/bath/availability", "offline")
        await say(tree, "z/bath", {"t": 20})
        assert tree.errors() == ["z/bath is offline, according to z/bath/availability"]
        await say(tree, "z/bath/availability", "online")
        assert (await quality(tree, "home.t"), tree.errors()) == ("fresh", [])


def switch(name: str, **more: Any) -> dict[str, str]:
    settings = {"name": None, "state_topic": f"w/{name}", "command_topic": f"w/{name}/set", **more}
    device = {"identifiers": [f"zwavejs2mqtt_0x1_{name}"], "name": name}
    return {f"homeassistant/switch/{name}/config": json.dumps(settings | {"device": device})}


async def test_z_wave_nodes_are_read_in_turn_and_never_to_confirm_a_command() -> None:
    nodes = [switch(f"node{number}", availability_topic="w/_CLIENTS/ui/status") for number in (2, 3, 4)]
    tree = house(nodes[0] | nodes[1] | nodes[2])

    def asked() -> list[int]:
        return [json.loads(payload)["args"][0] for path, payload in tree.sent if "refreshValues" in path]

    async with running(Mqtt(), tree, wait_s=5):
        (first,) = asked()
        spoken, last = {2, 3, 4} - {first}
        for number in (first, spoken):
            await tree.send(f"mqtt.w.node{number}", "OFF")
        await anyio.sleep(20)
        assert asked() == [first, last]
        await tree.send(f"mqtt.w.node{last}", "OFF")
        tree.put("home.node2.switch.set", True)
        await anyio.sleep(60)
        assert asked() == [first, last]


@pytest.mark.parametrize(("announced", "given"), [({"optimistic": True}, {}), ({}, {"action": True})])
async def test_an_output_without_feedback_gets_one_command(announced: dict[str, Any], given: dict[str, Any]) -> None:
    tree = house(switch("gate", **announced), {"agent.mqtt.house.gate": given, "mqtt.w.gate": "OFF"})
    async with running(Mqtt(), tree):
        tree.put("home.gate.switch.set", True)
        await anyio.sleep(120)
        assert ([payload for path, payload in tree.sent if path == "mqtt.w.gate.set"], tree.errors()) == (["ON"], [])

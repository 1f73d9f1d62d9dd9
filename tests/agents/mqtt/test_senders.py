"""An announcement may only name topics that its sender could use itself."""

from __future__ import annotations

import json
from typing import Any

import pytest

from kvagents.mqtt.adoption.devices import devices_in
from kvagents.mqtt.adoption.senders import Senders, Signature
from kvnode.building.access.agent_rights import agent_rules
from kvnode.model.login_policy import LoginPolicy
from kvnode.security.statements import GRANT, USER
from kvnode.security.trustset import TrustSet
from tests.agents.mqtt.test_adoption import ROOT, SHELLY
from tests.agents.mqtt.test_lifecycle import entries_for, shelly
from tests.unit.security.test_rights import ADMIN_KEY, house

TOPIC = "homeassistant/switch/plug/switch/config"
OWN = {"state_topic": "zwave/plug", "command_topic": "zwave/plug/set"}
ZWAVE = Signature("mqtt/zwave", "broker")
BRIDGE = {ROOT / "shed": {"bridge": "shed.lan", "topics": ["homeassistant/# in", "zwave/+ in", "zwave/+/set out"]}}


@pytest.fixture(scope="module")
def trust() -> TrustSet:
    def rules(reads: str, writes: str) -> list[Any]:
        both = ((reads, "read"), (f"{writes} homeassistant", "write"))
        return [[[f"mqtt.{top}.#" for top in tops.split()], [], mode] for tops, mode in both]

    found = house()
    grants = {"zigbee": rules("zigbee", "zigbee"), "zwave": rules("zwave", "zwave")}
    grants |= {"tasmota": rules("cmnd.plug", "stat.plug"), "curious": rules("zigbee", "own")}
    grants["mqtt-house"] = [*agent_rules("mqtt", "house"), [["mqtt.#"], [], "write"]]
    found.sign(ADMIN_KEY, USER, "broker", {"operator": True}, 5)
    for user, given in grants.items():
        found.sign(ADMIN_KEY, USER, user, {}, 5)
        found.sign(ADMIN_KEY, GRANT, user, {"rules": given}, 5)
    return found


def plug(settings: dict[str, Any], topic: str = TOPIC) -> dict[str, str]:
    return {topic: json.dumps({"unique_id": "plug", "device": {"identifiers": ["plug"], "name": "Plug"}, **settings})}


def refusal(trust: TrustSet | None, signature: Signature, messages: dict[str, str], entries: Any = None) -> str | None:
    senders = Senders(trust, dict.fromkeys(messages, signature), entries or BRIDGE)
    devices, problems = devices_in(messages, "homeassistant", check=senders.check)
    assert bool(devices) != bool(problems)
    return next(iter(problems.values()), None)


@pytest.mark.parametrize(
    "foreign",
    [
        {"command_topic": "zigbee/door"},
        {"~": "zigbee", "cmd_t": "~/door"},
        {"state_topic": "zigbee/door"},
        {"set_position_topic": "zigbee/door"},
        {"availability": [{"topic": "zigbee/door"}]},
        {"refresh": [{"topic": "zigbee/door", "payload": "UNLOCK"}]},
    ],
)
def test_each_kind_of_topic_is_checked(trust: TrustSet, foreign: dict[str, Any]) -> None:
    assert refusal(trust, ZWAVE, plug(OWN | foreign)) == "it comes from zwave, which may not use zigbee/door"
    assert refusal(None, ZWAVE, plug(OWN | foreign)) is None


@pytest.mark.parametrize(
    ("signature", "name"),
    [
        (ZWAVE, None),
        (Signature("kv", "zwave"), None),
        (Signature("kv", None), None),
        (Signature("bridge/house.shed", "mqtt-house"), None),
        (Signature("mqtt/zigbee", "broker"), "zigbee"),
        (Signature("kv", "zigbee"), "zigbee"),
        (Signature("bridge/house.shed", "zigbee"), "zigbee"),
        (Signature("mqtt/removed", "broker"), "removed"),
        (Signature("will", "broker"), "a client's will"),
        (Signature("mqtt", "broker"), "a client's will"),
        (Signature("mqtt/house [at most once]", "mqtt-house"), "the agent's own command"),
        (Signature("bridge/house.other", "mqtt-house"), "the bridge house.other"),
    ],
)
def test_the_sender_is_found_whichever_way_the_message_came(
    trust: TrustSet, signature: Signature, name: str | None
) -> None:
    assert refusal(trust, signature, plug(OWN)) == (name and f"it comes from {name}, which may not use zwave/plug")


def test_receiving_commands_is_enough_unless_they_are_another_devices(trust: TrustSet) -> None:
    tasmota = plug({"state_topic": "+/+/POWER", "command_topic": "cmnd/plug/POWER"})
    assert refusal(trust, Signature("mqtt/tasmota", "broker"), tasmota) is None
    assert refusal(trust, Signature("mqtt/curious", "broker"), plug({"command_topic": "zigbee/door/set"}))


@pytest.mark.parametrize("topic", [TOPIC, "homeassistant/switch/twin/config"])
def test_an_adopted_entity_cannot_be_moved_to_another_logins_topics(trust: TrustSet, topic: str) -> None:
    entries = entries_for(plug({"state_topic": "zigbee/plug"}))
    assert refusal(trust, ZWAVE, plug(OWN, topic), entries) == "it comes from zwave, which may not use zigbee/plug"


def test_an_adopted_entity_outlives_the_login_that_announced_it(trust: TrustSet) -> None:
    assert refusal(trust, Signature("mqtt/removed", "broker"), plug(OWN), entries_for(plug(OWN))) is None


def test_only_the_agent_may_describe_any_shelly(trust: TrustSet) -> None:
    assert refusal(trust, Signature("mqtt/house", "mqtt-house"), shelly(SHELLY)) is None
    assert refusal(trust, ZWAVE, shelly(SHELLY))


NAMES = ("plug", "door", "zigbee")


@pytest.mark.parametrize(
    ("policy", "author", "is_offered"),
    [
        (LoginPolicy(NAMES), "mqtt/plug", True),
        (LoginPolicy(NAMES), "mqtt/removed", False),
        (LoginPolicy(NAMES), "mqtt/zwave", False),
        (LoginPolicy(NAMES), "mqtt", False),
        (LoginPolicy(NAMES, anonymous=True), "mqtt", True),
        (LoginPolicy(any_name=True, cluster_users=False), "mqtt", True),
        (LoginPolicy(NAMES, acl="user zigbee\ntopic other/#"), "mqtt/zigbee", False),
        (LoginPolicy(("plug",), acl="user plug\ntopic other/#"), "mqtt/zigbee", True),
        (LoginPolicy(NAMES, acl="pattern zigbee/id-%c/#"), "mqtt/plug", True),
        (LoginPolicy(NAMES, acl="user plug\ntopic read #"), "mqtt/plug", False),
        (LoginPolicy(NAMES, acl="user plug\ntopic read zigbee/#\nuser door\ntopic zigbee/#"), "mqtt/plug", False),
        (LoginPolicy((*NAMES, "curious"), acl="user plug\ntopic read zigbee/#\nuser door\ntopic #"), "mqtt/plug", True),
    ],
)
def test_a_login_announces_what_its_broker_lets_it_use(trust, policy, author, is_offered) -> None:
    messages = plug({"command_topic": "zigbee/id-7/set", "state_topic": "zigbee/id-7/+"})
    senders = Senders(trust, {TOPIC: Signature(author, "broker", "attic")}, {}, {"attic": policy})
    devices, _ = devices_in(messages, "homeassistant", check=senders.check)
    assert bool(devices) == is_offered

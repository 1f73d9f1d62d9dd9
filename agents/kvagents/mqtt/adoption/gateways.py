"""Adds what Zigbee2MQTT and Z-Wave JS UI leave out of their announcements. Pure."""

from __future__ import annotations

import json
import re
from collections.abc import Iterator, Mapping
from typing import Any, Final

from kvagents.mqtt.platforms.parts import EntitySettings, compact

Question = tuple[str, str]
"""The topic and payload of a message that makes devices report their state."""

DISCOVERY: Final = "homeassistant"
BIRTH: Final[Question] = (f"{DISCOVERY}/status", "online")
"""Home Assistant's message after each start. Devices answer with their announcements or states."""
ZWAVE: Final = "Z-Wave JS UI"
ZIGBEE: Final = "Zigbee2MQTT"
HOME_ASSISTANT: Final = "Home Assistant"
KNOWN_CLIENTS: Final = (HOME_ASSISTANT, ZIGBEE, ZWAVE)
ZIGBEE_STATE: Final = "/bridge/state"
ZIGBEE_DEVICES: Final = "/bridge/devices"
PATTERNS: Final = ("mqtt.+.bridge.devices", "mqtt.+.+.bridge.devices")
"""The paths of Zigbee2MQTT's list of devices."""
_REFRESH_VALUES: Final = "api/refreshValues/set"
_ZWAVE_CLIENT: Final = r"/_CLIENTS/[^/]+/status$"
_ZWAVE_STATE: Final = re.compile(f"{_ZWAVE_CLIENT}|/driver/status$")
_ADDRESS: Final = re.compile(r"(?i)[0-9a-f]{12}$|^nodeid_\d+$")


def gateway_of(topic: str) -> str | None:
    """Return the name of the gateway whose own state this availability topic has, if it is a known one."""
    if topic.endswith(ZIGBEE_STATE):
        return ZIGBEE
    return ZWAVE if _ZWAVE_STATE.search(topic) else None


def base_topic(will: str) -> str:
    """Return the topic below which a gateway has its devices, given the topic of its will."""
    if will.endswith(ZIGBEE_STATE):
        return will.removesuffix(ZIGBEE_STATE)
    if client := re.search(_ZWAVE_CLIENT, will):
        return will[: client.start()]
    return will.rpartition("/")[0] or will


def is_address(name: str) -> bool:
    """Return True for the name of a device that has not been named yet."""
    return _ADDRESS.search(name) is not None


def questions(entity: Mapping[str, Any], device: str, availability: list[str]) -> Iterator[Question]:
    """Yield the messages that make a gateway read an entity from its device. The topics identify the gateway."""
    command, node = EntitySettings(entity).text("command_topic"), re.search(r"_node(\d+)$", device)
    for topic in availability:
        if topic.endswith(ZIGBEE_STATE) and entity["platform"] in ("light", "switch") and command.endswith("/set"):
            yield command.removesuffix("set") + "get", '{"state":""}'
        elif node and re.search(_ZWAVE_CLIENT, topic):
            yield topic.removesuffix("status") + _REFRESH_VALUES, compact({"args": [int(node[1])]})


def is_slow(question: Question) -> bool:
    """Return True for a question that reads all values of a Z-Wave node, which occupies the radio for seconds."""
    return question[0].endswith(_REFRESH_VALUES)


def triggers(topic: str, payload: str | bytes, prefix: str) -> dict[str, str]:
    """Return the announcements that Zigbee2MQTT makes only at the first press of each button, from its list."""
    found = {}
    try:
        for device in json.loads(payload):
            for action in _actions(device):
                trigger = {"automation_type": "trigger", "type": "action", "subtype": action, "payload": action}
                trigger["topic"] = f"{topic.removesuffix(ZIGBEE_DEVICES)}/{device['friendly_name']}/action"
                about = {"identifiers": [f"zigbee2mqtt_{device['ieee_address']}"]}
                place = f"{prefix}/device_automation/{device['ieee_address']}/action_{action}/config"
                found[place] = compact({**trigger, "device": about})
    except (ValueError, LookupError, TypeError, AttributeError, RecursionError):  # another program's topic
        return {}
    return found


def _actions(device: Mapping[str, Any]) -> Iterator[str]:
    """Yield the presses of a device, except for patterns such as ``recall_*``."""
    for expose in (device.get("definition") or {}).get("exposes", ()):
        if expose.get("property") == "action":
            yield from (action for action in map(str, expose.get("values", ())) if re.fullmatch(r"[\w-]+", action))

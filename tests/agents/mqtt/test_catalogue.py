"""Every model that Zigbee2MQTT knows becomes devices whose main parts are for everyday use."""

from __future__ import annotations

import json
import os
import re
import subprocess
from collections import Counter
from collections.abc import Iterator
from pathlib import Path
from typing import Any

import pytest

from kvagents.mqtt.adoption.gateways import triggers
from kvnode.model.device_model import find_devices
from tests.support.adopted import adopted_entries, declarations, points_of
from tests.support.zigbee2mqtt import NEEDS, RADIO

pytestmark = [pytest.mark.proof, pytest.mark.timeout(900), NEEDS, pytest.mark.needs("npm:zigbee-herdsman-converters")]
_OWN_STATE = re.compile(r"zigbee2mqtt/Hall/Thing/(l\d+/|left/|right/)?set")
PLATFORMS = {"light": {"light"}, "lock": {"lock"}, "cover": {"cover", "door"}, "climate": {"climate"}, "fan": {"fan"}}


def catalogue(folder: Path) -> Iterator[tuple[str, dict[str, str]]]:
    """Yield each model with its announcements, those of its buttons included."""
    (folder / "configuration.yaml").write_text('{"version": 5, "homeassistant": {"enabled": true}}')
    command = ["node", RADIO.with_name("zigbee_catalogue.cjs"), folder / "models"]
    subprocess.run(command, env=os.environ | {"ZIGBEE2MQTT_DATA": str(folder)}, check=True)
    for model in map(json.loads, (folder / "models").read_text().splitlines()):
        listed = {"ieee_address": "0x00158d0000000001", "friendly_name": "Hall/Thing"}
        devices = json.dumps([listed | {"definition": {"exposes": model["actions"]}}])
        yield model["model"], model["messages"] | triggers("zigbee2mqtt/bridge/devices", devices, "homeassistant")


def is_everyday(entity: dict[str, Any]) -> bool:
    """Judge by the announcement alone."""
    return "entity_category" not in entity and entity.get("enabled_by_default") is not False


def test_no_main_part_is_a_setting_or_a_diagnostic(tmp_path: Path) -> None:
    types: Counter[str] = Counter()
    for model, messages in catalogue(tmp_path):
        entities = {entry["dest"]: entry["entity"] for entry in adopted_entries(messages)[0].values()}
        points = points_of(declarations(messages))
        devices = find_devices(points)
        assert sum(len(device.parts) for device in devices.values()) == len(points.sources), model
        mains = {str(device.main.path): device for device in devices.values() if device.main is not None}
        for path, device in mains.items():
            assert is_everyday(entities[path]), (model, path)
            assert device.type.name in PLATFORMS.get(entities[path]["platform"], {device.type.name}), (model, path)
            types[device.type.name] += 1
        is_appliance = any(device.type.name in ("climate", "fan") for device in mains.values())
        for path, entity in entities.items():
            is_relay = entity["platform"] == "switch" and _OWN_STATE.fullmatch(entity["command_topic"])
            if is_relay and is_everyday(entity) and not is_appliance:
                assert path in mains, f"{model}: its relay {path} is not a main part"
    assert types.total() > 4000
    assert types.keys() >= {"plug", "valve", "lock", "door", "remote", "sensor", "meter"}

"""In a house, a command that adopts a device ends once the device takes commands."""

from __future__ import annotations

import json

import pytest

from kvnode.client import sync
from tests.support.houses import RealHouse, real_house

__all__ = ["real_house"]


@pytest.mark.proof
@pytest.mark.integration
@pytest.mark.timeout(300)
def test_a_device_is_declared_when_adopt_or_apply_returns(real_house: RealHouse) -> None:
    house = real_house
    house.write("values: {home.away: {kind: switch}}\n")
    with house.up("--free-ports"), sync.connect(house.address) as client:
        for name in ("starts", "direct", "applied"):
            plug = {"unique_id": name, "name": None, "device": {"ids": name, "name": name}}
            plug |= {"command_topic": f"{name}/set", "state_topic": f"{name}/state"}
            client.set(f"mqtt.homeassistant.switch.{name}.config", json.dumps(plug))
            if name == "applied":
                house.kv("mqtt", "adopt", "house", "#", "home", "--device", name, "--into", ".")
                house.apply()
            else:
                house.kv("mqtt", "adopt", "house", "#", "home", "--device", name)
            sources = [row.value for row in client.tree(f"@.sources.home.{name}")]
            assert [source for source in sources if "set" in source], name

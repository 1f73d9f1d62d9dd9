"""In a secured house, a device that the files disable keeps its facts, until they drop it."""

from __future__ import annotations

import pytest

from tests.house.plugs import plugs_at
from tests.support.houses import RealHouse, real_house

__all__ = ["real_house"]
NOTE = "values:\n  home.note: {kind: switch, initial: false}\n"
FAN = "  home.fan: {kind: switch, set: true, mqtt: {topic: zigbee2mqtt/fan, command_topic: zigbee2mqtt/fan/set}}\n"
OVEN = """
  home.oven:
    kind: switch
    set: true
    mqtt: {{topic: zigbee2mqtt/oven, command_topic: zigbee2mqtt/oven/set, enabled: {}}}
"""


@pytest.mark.integration
@pytest.mark.timeout(400)
def test_a_disabled_oven_refuses_commands_and_repeats_none(real_house: RealHouse) -> None:
    house = real_house

    def apply(oven: str) -> None:
        house.write(NOTE + FAN + oven)
        house.kv("apply", "--yes")

    house.write(NOTE + FAN + OVEN.format("true"))
    with house.up(), plugs_at(house) as plugs:
        plugs.names = {"plug": "oven"}
        house.kv("set", "home.oven", "true")
        house.until("home.oven", True)

        apply(OVEN.format("false"))
        assert "home.oven is disabled in the agent mqtt/house" in house.kv("set", "home.oven", "false", code=4)
        assert house.kv("get", "home.oven", code=None).startswith("true")

        apply(OVEN.format("true"))
        house.kv("set", "home.oven", "false")
        assert plugs.commands == [b"true", b"false"]

        apply(OVEN.format("false"))
        apply("")
        assert "home.oven" not in house.kv("dump", "@.sources") + house.kv("dump", "home")

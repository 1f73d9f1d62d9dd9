"""Devices of the real Zigbee2MQTT answer to their own paths, and a recipe finds them by their room."""

from __future__ import annotations

import re

import pytest

from tests.house.test_zigbee import gateway_of
from tests.support.houses import RealHouse, real_house
from tests.support.nodes import wait_for
from tests.support.zigbee2mqtt import CONTACT, LAMP, NEEDS, PLUG

__all__ = ["real_house"]
pytestmark = [pytest.mark.integration, pytest.mark.slow, pytest.mark.timeout(600), NEEDS]

HOUSE = """
zone: Asia/Tokyo
agents:
  mqtt.house.all: {adopt: "zigbee2mqtt/#", dest: home}
values:
  home.ceiling: {area: Hall}
  home.sash: {area: Hall}
  home.holiday: {kind: switch}
  home.hall.goal: {kind: setpoint, min: 15, max: 25, step: 0.5}
rules:
  hall: {in: Hall, while: window, do: {lamp: on}}
"""


def test_a_day_with_devices(real_house: RealHouse) -> None:
    house = real_house
    house.write(HOUSE)
    with house.up(), gateway_of(house) as gateway:
        lamp, sash, plug = gateway.join(LAMP, "Ceiling"), gateway.join(CONTACT, "Sash"), gateway.join(PLUG, "Gate")
        house.until("@.sources.home.gate.switch", bool)
        house.until("@.sources.home.sash.door", bool)

        sash.sense(True)
        wait_for(lambda: lamp.is_on, "the lamp, by the rule")
        house.until("home.ceiling.light", True)
        assert house.kv("get", "home.ceiling") == "true"
        answer = house.kv("why", "home.ceiling").splitlines()[0]
        assert re.fullmatch(
            r"home.ceiling.light = true: the rule house.hall set it at \S+ JST.* \(while window\)", answer
        )

        house.kv("hold", "home.ceiling", "off", "--for", "1h")
        assert not lamp.is_on
        house.kv("set", "home.gate", "on")
        assert plug.is_on

        house.kv("set", "home.holiday", "on")
        assert "expected on or off" in house.kv("set", "home.holiday", "of", code=2)
        assert "at most 25" in house.kv("set", "home.hall.goal", "30", code=2)
        assert house.kv("get", "home.holiday", "--format", "json") == "true"

        assert "guess: by its name, home.gate is an entrance" in house.kv("plan", ".", code=None)

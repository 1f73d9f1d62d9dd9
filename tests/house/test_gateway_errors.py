"""The errors of a house on the real Zigbee2MQTT: none while it is sound, and one for each cause."""

from __future__ import annotations

import json

import pytest

from kvnode.client import sync
from tests.house.test_devices import quality_is, zigbee_of
from tests.support.houses import RealHouse, real_house
from tests.support.nodes import wait_for
from tests.support.zigbee2mqtt import BUTTON, CONTACT, LAMP, NEEDS, THERMOMETER, Zigbee2Mqtt, ZigbeeDevice

__all__ = ["real_house"]
pytestmark = [pytest.mark.integration, pytest.mark.proof, pytest.mark.timeout(600), NEEDS]

RULES = """
rules:
  frost: {while: attic < 5, use: {attic: home.attic.temperature}, do: {home.lamp.light: true}}
  window: {in: home.window, while: door, rank: 1, do: {home.lamp.light: false}}
"""
DOWN = "Zigbee2MQTT is offline, according to zigbee2mqtt/bridge/state"


def unread_valve(gateway: Zigbee2Mqtt, number: int) -> ZigbeeDevice:
    """Pair a radiator valve that answers no question about its settings, so its configuration never ends."""
    valve = ZigbeeDevice(gateway, f"0x00158d01{number:08x}")
    basic = {"manufacturerName": "SONOFF", "modelId": "TRVZB", "powerSource": 3}
    clusters = {"genBasic": basic, "genPowerCfg": {}, "hvacThermostat": {"localTemp": 2000}}
    gateway.call("join", valve.ieee, {"isRouter": False, "endpoints": {1: clusters}})
    wait_for(lambda: (gateway.call("known", valve.ieee) or {}).get("isSupported"), "the interview")
    valve.rename(f"Valve {number}")
    return valve


def errors_are(house: RealHouse, *wanted: str) -> None:
    seen: list[str] = []
    with sync.connect(house.address) as kv:

        def fits() -> bool:
            seen[:] = [row.value["message"] for row in kv.tree("@.errors") if not row.value["resolved"]]
            return seen == list(wanted)

        try:
            wait_for(fits, "the errors")
        except AssertionError:
            assert seen == list(wanted)


def test_a_sound_house_has_no_error_and_a_stopped_gateway_is_one(real_house: RealHouse) -> None:
    house = real_house
    house.write("zone: UTC\nagents: {mqtt: {}, rules: {}}\n")
    with house.up(), zigbee_of(house) as gateway:
        house.kv("mqtt", "adopt", "house", "zigbee2mqtt/#", "home", "--auto")
        attic = gateway.join(THERMOMETER, "Attic")
        for model, name in ((LAMP, "Lamp"), (CONTACT, "Window"), (BUTTON, "Remote")):
            gateway.join(model, name)
        for number in range(3):
            valve = unread_valve(gateway, number)
            house.until(f"@.sources.home.valve_{number}.climate.temperature", bool)
            valve.report("hvacThermostat", localTemp=2100)
            house.until(f"home.valve_{number}.climate.temperature", 21)
        attic.report("msTemperatureMeasurement", measuredValue=1800)
        house.until("home.attic.temperature", 18)
        house.write(RULES, "rules.yaml")
        house.apply()
        house.until("@.rules.house.window", bool)
        errors_are(house)
        status = house.kv("get", "@.status.agent.mqtt.house", "--format", "json")
        assert json.loads(status)["down"] == []

        for end in (gateway.stop, gateway.kill):
            end()
            quality_is(house, "home.attic.temperature", "lost")
            errors_are(house, DOWN)
            assert DOWN in house.kv("doctor", code=1)
            gateway.start()
            quality_is(house, "home.attic.temperature", "fresh")
            errors_are(house)


def test_a_restart_of_the_gateway_does_not_revive_a_dead_sensor(real_house: RealHouse) -> None:
    house = real_house
    house.write("zone: UTC\nagents: {mqtt: {}, rules: {}}\n")
    with house.up(), zigbee_of(house) as gateway:
        attic = gateway.join(THERMOMETER, "Attic")
        wait_for(lambda: "Attic" in house.kv("mqtt", "discovered"), "the announcement")
        house.kv("mqtt", "adopt", "house", "zigbee2mqtt/#", "home", "--device", "Attic")
        attic.report("msTemperatureMeasurement", measuredValue=1800)
        house.until("home.attic.temperature", 18)
        with sync.connect(house.address) as kv:
            entry = "agent.mqtt.house.attic.temperature"
            kv.set(entry, kv.get(entry).value | {"stale_after": 5})
            quality_is(house, "home.attic.temperature", "stale")
            before = kv.get("home.attic.temperature").dot
            gateway.stop()
            quality_is(house, "home.attic.battery", "lost")
            gateway.start()
            quality_is(house, "home.attic.battery", "fresh")
            assert kv.get("home.attic.temperature").dot == before
            attic.report("msTemperatureMeasurement", measuredValue=1800)
            wait_for(lambda: kv.get("home.attic.temperature").dot != before, "the new reading")

"""Devices that are adopted directly take over the paths of imported rules from Home Assistant, in a secured house."""

from __future__ import annotations

import json
import queue
from collections.abc import Iterator
from contextlib import contextmanager

import anyio.from_thread
import pytest
from paho.mqtt.client import CallbackAPIVersion, Client

from kvnode.client import sync
from tests.agents.esphome.fake_board import FakeBoard
from tests.agents.hass.fake_api import TOKEN, FakeApi
from tests.house.test_moved_in import automations
from tests.house.test_moving_in import folder_of
from tests.support.adopted import announce
from tests.support.houses import RealHouse, end_trial, real_house
from tests.support.nodes import wait_for

__all__ = ["real_house"]
pytestmark = [pytest.mark.proof, pytest.mark.integration, pytest.mark.timeout(600)]

RULE = {
    "alias": "Load",
    "triggers": {"trigger": "numeric_state", "entity_id": "sensor.meter_power", "above": 4},
    "actions": [
        {"action": "switch.turn_off", "entity_id": "switch.meter_relay"},
        {"action": "number.set_value", "entity_id": "number.porch_level", "data": {"value": 7}},
        {"action": "notify.phone", "data": {"message": "Too much"}},
    ],
}
METER = {
    "power": ("sensor", {"name": "Power", "device_class": "power", "unit_of_measurement": "kW"}),
    "relay": ("switch", {"name": "Relay", "command_topic": "set"}),
}


@contextmanager
def device(house: RealHouse, commands: queue.Queue[bytes]) -> Iterator[Client]:
    client = Client(CallbackAPIVersion.VERSION2)
    client.username_pw_set(*house.mqtt_login("meter", "homeassistant", "things"))
    client.on_message = lambda client, data, message: commands.put(message.payload)
    client.connect("127.0.0.1", house.ports["broker"])
    client.loop_start()
    client.subscribe("things/meter/set")
    try:
        yield client
    finally:
        client.disconnect()
        client.loop_stop()


def test_mqtt_and_esphome_take_the_place_of_home_assistant(real_house: RealHouse) -> None:
    house, api, board, commands = real_house, FakeApi(), FakeBoard("porch"), queue.Queue[bytes]()
    api.add("sensor.meter_power", "1", device_class="power", unit_of_measurement="kW")
    api.add("switch.meter_relay", "on")
    api.add("number.porch_level", "1", min=0, max=9)
    api.answers = {"get_services": {"notify": {"phone": {}}}}
    old = folder_of(house.root / "old", {"configuration.yaml": automations(RULE)})
    house.kv("init", ".", "--from", old, "--zone", "UTC")
    end_trial(house.folder)

    def has_agent(path: str, agent: str) -> None:
        house.until(f"@.sources.{path}", lambda source: source.get("agent") == f"{agent}/house")

    with anyio.from_thread.start_blocking_portal() as portal, portal.wrap_async_context_manager(api.serving()):
        house.write(json.dumps({"hass": {api.url: {"token": TOKEN}}}), "secrets.yaml")
        (house.folder / "secrets.yaml").chmod(0o600)
        with house.up("--free-ports"), sync.connect(house.address) as kv, device(house, commands) as meter:
            house.kv("hass", "adopt", "--url", api.url, "--timeout", "30")
            house.until("home.sensor.meter_power", 1)
            house.until("@.status.agent.hass.house", lambda status: "allows" in status)
            portal.call(api.change, "sensor.meter_power", "5")
            wait_for(
                lambda: {"switch.turn_off", "number.set_value", "notify.phone"} <= dict(api.calls).keys(), "the calls"
            )
            portal.call(api.change, "switch.meter_relay", "off")
            portal.call(api.change, "number.porch_level", "7")
            board.set(7)  # it has obeyed Home Assistant; otherwise its new agent would repeat the rule's command

            for topic, payload in announce("Meter", METER).items():
                meter.publish(topic, payload, qos=1, retain=True).wait_for_publish()
            board.start()
            try:
                boards = {"adopt_device": "porch", "host": "127.0.0.1", "port": board.port, "discovery": False}
                values = {"home.meter": {"mqtt": {"adopt_device": "meter"}}, "home.porch": {"esphome": boards}}
                house.write(json.dumps({"values": values}), "devices.yaml")
                house.apply()
                for path, agent in (
                    ("sensor.meter_power", "mqtt"),
                    ("switch.meter_relay", "mqtt"),
                    ("number.porch_level", "esphome"),
                ):
                    has_agent(f"home.{path}", agent)
                meter.publish("things/meter/relay", "ON", qos=1, retain=True)
                house.until("home.switch.meter_relay", True)
                meter.publish("things/meter/power", "2", qos=1, retain=True)
                house.until("home.sensor.meter_power", 2)
                api.calls.clear()
                commands.queue.clear()
                kv.command("home.number.porch_level", 1)
                wait_for(lambda: board.level == 1, "the board's first command")
                house.until("home.number.porch_level", 1)
                meter.publish("things/meter/power", "6", qos=1)
                assert commands.get(timeout=60) == b"OFF"
                wait_for(lambda: board.level == 7, "the board's command")
                assert {service for service, _ in api.calls} <= {"notify.phone"}
                assert kv.get("home.sensor.meter_power").value == 6
                house.apply()
            finally:
                board.stop()

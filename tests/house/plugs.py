"""Plugs behind a gateway that speaks as Zigbee2MQTT does, at the broker of a real house."""

from __future__ import annotations

import json
from collections.abc import Iterator
from contextlib import contextmanager
from typing import Any

from paho.mqtt.client import CallbackAPIVersion, Client, MQTTMessage

from tests.support.houses import RealHouse
from tests.support.nodes import wait_for


class Plugs:
    """`names` has the name of each plug by its address, and `switched` the addresses that have got a command."""

    def __init__(self, client: Client) -> None:
        self._client = client
        self.names: dict[str, str] = {}
        self.switched: set[str] = set()
        self.commands: list[bytes] = []
        self.states: dict[str, bytes] = {}
        client.on_message = self._obey
        client.on_connect = lambda *_: client.subscribe("zigbee2mqtt/+/set")  # after a restart of the broker
        client.subscribe("zigbee2mqtt/+/set")

    def pair(self) -> str:
        address = f"0x00158d00{len(self.names):08x}"
        self.announce(address, address)
        return address

    def announce(self, address: str, name: str) -> None:
        self.names = self.names | {address: name}
        topic = f"zigbee2mqtt/{name}"
        entity = {
            "device": {"identifiers": [f"zigbee2mqtt_{address}"], "name": name, "model": "Smart plug"},
            "name": None,
            "unique_id": f"{address}_switch",
            "state_topic": topic,
            "command_topic": f"{topic}/set",
            "availability_topic": f"{topic}/availability",
        }
        self._client.publish(f"homeassistant/switch/{address}/switch/config", json.dumps(entity), retain=True)
        self._client.publish(f"{topic}/availability", "online", retain=True)
        self._client.publish(topic, "OFF", retain=True)

    def unplug(self, address: str) -> None:
        self._client.publish(f"zigbee2mqtt/{self.names[address]}/availability", "offline", retain=True)

    def _obey(self, client: Client, _: Any, message: MQTTMessage) -> None:
        for address, name in self.names.items():
            if message.topic == f"zigbee2mqtt/{name}/set":
                client.publish(f"zigbee2mqtt/{name}", message.payload, retain=True)
                self.states[address] = message.payload
                self.commands.append(message.payload)
                self.switched.add(address)


@contextmanager
def plugs_at(house: RealHouse) -> Iterator[Plugs]:
    login = json.loads(house.kv("mqtt", "login", "zigbee2mqtt", "--format", "json"))
    client = Client(CallbackAPIVersion.VERSION2)
    client.username_pw_set(login["user"], login["password"])
    client.connect("127.0.0.1", house.ports["broker"])
    client.loop_start()
    try:
        wait_for(client.is_connected, "the gateway's login")
        yield Plugs(client)
    finally:
        client.disconnect()
        client.loop_stop()
        client._reset_sockets()  # or the collector may find them open

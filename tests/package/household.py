"""A real Home Assistant whose MQTT devices must survive a change of the broker."""

from __future__ import annotations

import json
import threading
from collections.abc import Iterator
from contextlib import contextmanager
from typing import Any

from paho.mqtt import publish
from paho.mqtt.client import CallbackAPIVersion, Client

from tests.agents.hass.proof.server import HomeAssistant

PASSWORDS = {"hass": "the hub's", "lamp": "grün $HOME", "cellar": "once a day"}
LAMP = {
    "name": "Hall lamp",
    "unique_id": "lamp-1",
    "state_topic": "lamp/state",
    "command_topic": "lamp/set",
    "availability_topic": "lamp/status",
}


def login(name: str) -> dict[str, str]:
    return {"username": name, "password": PASSWORDS[name]}


class Household:
    """The devices announce themselves only once, and sensors sleep, so only retained messages keep them in view."""

    def __init__(self, hass: HomeAssistant, broker: str) -> None:
        self.hass, self._broker = hass, broker
        self._registered: dict[str, tuple[str, str]] = {}
        self._readings: dict[str, str] = {}
        self._lamp = "OFF"
        self._lamp_client = Client(CallbackAPIVersion.VERSION2, "lamp")

    def _retain(self, user: str, topic: str, payload: str) -> None:
        publish.single(topic, payload, qos=1, retain=True, hostname=self._broker, auth=login(user))

    @contextmanager
    def with_lamp(self) -> Iterator[None]:
        """Run a lamp that reconnects by itself, and has a will."""

        def on_command(client: Client, _: Any, message: Any) -> None:
            client.publish("lamp/state", message.payload, retain=True)

        def on_connect(client: Client, *_: Any) -> None:
            client.subscribe("lamp/set")
            client.publish("lamp/status", "online", retain=True)

        self._retain("lamp", "homeassistant/switch/lamp/config", json.dumps(LAMP))
        self._retain("lamp", "lamp/state", self._lamp)
        lamp = self._lamp_client
        lamp.on_connect, lamp.on_message = on_connect, on_command
        lamp.username_pw_set(**login("lamp"))
        lamp.will_set("lamp/status", "offline", retain=True)
        lamp.reconnect_delay_set(1, 2)
        lamp.connect(self._broker, keepalive=10)
        lamp.loop_start()
        try:
            self._register("lamp-1", "switch.chosen_lamp")
            yield
        finally:
            lamp.disconnect()
            lamp.loop_stop()

    def add_sensor(self, name: str, reading: str) -> None:
        config = {"name": name, "unique_id": name, "state_topic": f"sensors/{name}"}
        self._retain("cellar", f"homeassistant/sensor/{name}/config", json.dumps(config))
        self.report(name, reading)
        self._register(name, f"sensor.chosen_{name}")

    def remove_sensor(self, name: str) -> None:
        self._retain("cellar", f"homeassistant/sensor/{name}/config", "")
        del self._registered[name], self._readings[name]

    def report(self, name: str, reading: str) -> None:
        self._retain("cellar", f"sensors/{name}", reading)
        self._readings[name] = reading

    def _registry(self) -> dict[str, tuple[str, str]]:
        entries = self.hass.command("config/entity_registry/list")
        own = (entry for entry in entries if entry["platform"] == "mqtt" and not entry["unique_id"].startswith("kv_"))
        return {entry["unique_id"]: (entry["id"], entry["entity_id"]) for entry in own}

    def _register(self, unique_id: str, chosen: str) -> None:
        """Give an entity an id of its owner's choice, which would be lost if it were created again."""
        registry_id, first = self.hass.until(lambda: self._registry().get(unique_id))
        self.hass.command("config/entity_registry/update", entity_id=first, new_entity_id=chosen)
        self._registered[unique_id] = (registry_id, chosen)

    def _shows(self, entity: str, state: str) -> None:
        def has_state() -> bool:
            return any((one["entity_id"], one["state"]) == (entity, state) for one in self.hass.get("/api/states"))

        self.hass.until(has_state)

    def _until_lamp_is_connected(self) -> None:
        """After the broker's power cut, the lamp notices its dead connection only when it sends something."""
        answered = threading.Event()
        self._lamp_client.on_subscribe = lambda *_: answered.set()
        self._lamp_client.subscribe("lamp/unused")
        assert answered.wait(60), "the lamp has not reconnected"

    def check(self) -> None:
        """The entities have their old ids and their last states, and the lamp obeys."""
        self._until_lamp_is_connected()
        for name, reading in self._readings.items():
            self._shows(f"sensor.chosen_{name}", reading)
        self._shows("switch.chosen_lamp", self._lamp.lower())
        self._lamp = "ON" if self._lamp == "OFF" else "OFF"
        self.hass.post(f"/api/services/switch/turn_{self._lamp.lower()}", {"entity_id": "switch.chosen_lamp"})
        self._shows("switch.chosen_lamp", self._lamp.lower())
        self.hass.until(lambda: self._registry() == self._registered)

    def live_on(self) -> None:
        """Change what is retained, so that the other broker's copy is out of date."""
        self.report("tank", "17")
        self.add_sensor("attic", "31")
        self.remove_sensor("shed")
        self.check()


@contextmanager
def household(hass: HomeAssistant, *, broker_of_hass: str, broker_of_devices: str) -> Iterator[Household]:
    """Set up a Home Assistant, which runs, on its first broker."""
    hass.onboard()
    hass.add_mqtt(broker_of_hass, 1883, **login("hass"))
    home = Household(hass, broker_of_devices)
    home.add_sensor("tank", "42")
    home.add_sensor("shed", "5")
    with home.with_lamp():
        home.check()
        yield home

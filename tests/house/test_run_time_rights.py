"""Under ``kv up``, the mqtt agent may ask the devices that it adopts by itself for their state, and command them."""

from __future__ import annotations

import json
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path

import paho.mqtt.client as paho
import pytest

from tests.support.houses import RealHouse, real_house
from tests.support.nodes import wait_for

__all__ = ["real_house"]
pytestmark = [pytest.mark.integration, pytest.mark.timeout(400)]

TASMOTA = {
    "dn": "Tank",
    "fn": ["Pump"],
    "mac": "020000000001",
    "t": "tank",
    "ft": "%prefix%/%topic%/",
    "tp": ["cmnd", "stat", "tele"],
    "rl": [1],
    "state": ["OFF", "ON"],
    "onln": "Online",
    "ofln": "Offline",
}


class Devices:
    """A Tasmota relay and a Shelly. Both are on, and reveal that only when they are asked."""

    def __init__(self) -> None:
        self.is_on = {"tasmota": True, "shelly": True}

    def announce(self, client: paho.Client, *_: object) -> None:
        client.subscribe([("cmnd/tank/#", 0), ("shed/rpc", 0), ("shed/command", 0)])
        client.publish("tasmota/discovery/020000000001/config", json.dumps(TASMOTA), retain=True)
        client.publish("tele/tank/LWT", "Online", retain=True)
        client.publish("shed/online", "true", retain=True)

    def answer(self, client: paho.Client, _: object, message: paho.MQTTMessage) -> None:
        if message.topic.startswith("cmnd/"):
            if "power" in message.topic.lower():
                self.is_on["tasmota"] = message.payload == b"ON"
            client.publish("stat/tank/RESULT", json.dumps({"POWER": "ON" if self.is_on["tasmota"] else "OFF"}))
            return
        call = json.loads(message.payload) if message.topic == "shed/rpc" else {"method": "status_update"}
        if call["method"] == "Switch.Set":
            self.is_on["shelly"] = call["params"]["on"]
        switch = {"id": 0, "output": self.is_on["shelly"]}
        if call["method"] in ("Switch.Set", "status_update"):
            client.publish("shed/status/switch:0", json.dumps(switch))
        results = {
            "Shelly.GetStatus": {"switch:0": switch},
            "Shelly.GetConfig": {"sys": {"device": {"name": "Shed"}}},
            "Shelly.GetDeviceInfo": {"id": "shelly-1"},
        }
        if "src" in call:
            reply = {"id": call["id"], "src": "shelly-1", "result": results.get(call["method"], {})}
            client.publish(f"{call['src']}/rpc", json.dumps(reply))


@contextmanager
def connected(house: RealHouse) -> Iterator[Devices]:
    devices, client = Devices(), paho.Client(paho.CallbackAPIVersion.VERSION2)
    client.username_pw_set("owner", house.kv("user", "token", "owner", "devices"))
    client.on_connect, client.on_message = devices.announce, devices.answer
    client.connect("127.0.0.1", house.ports["broker"])
    client.loop_start()
    try:
        yield devices
    finally:
        client.disconnect()
        client.loop_stop()


def test_a_tasmota_and_a_shelly_are_asked_and_switched(real_house: RealHouse) -> None:
    house = real_house
    house.write("agents:\n  mqtt.house.all: {adopt: '#', dest: home}\n")
    with house.up() as up, connected(house) as devices:
        children = Path(f"/proc/{up.pid}/task/{up.pid}/children").read_text().split()
        assert "mqtt/house" not in [Path(f"/proc/{pid}/comm").read_text().strip() for pid in children]
        for point in ("home.tank.pump", "home.shed.switch"):
            house.until(point, True)
            house.kv("set", point, "false")
        wait_for(lambda: not any(devices.is_on.values()), "both relays")

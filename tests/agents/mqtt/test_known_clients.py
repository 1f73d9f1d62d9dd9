"""Clients that do what Home Assistant, Zigbee2MQTT, Tasmota and ESPHome do, on two simulated hosts."""

from __future__ import annotations

import json
from typing import Any

import pytest

from kvagents.mqtt.codec import (
    Connack,
    Connect,
    Property,
    Publish,
    Subscribe,
    Subscription,
    Will,
)
from tests.agents.mqtt.histories import World
from tests.agents.mqtt.sim_clients import Client


class Scripted(Client):
    """Keeps what it hears, and does nothing by itself."""

    def __init__(self, world: World, name: str, level: int = 4) -> None:
        super().__init__(world, name, level)
        self.messages: list[Publish] = []
        self.connacks: list[Connack] = []
        self.acks = 0
        self.numbers = 0

    def accepted(self, packet: Connack) -> None:
        self.connacks.append(packet)

    def heard(self, packet: Publish) -> None:
        self.messages.append(packet)

    def acked(self, number: int) -> None:
        self.acks += 1

    def wait(self, seconds: float) -> None:
        self.world.run(self.world.now + seconds)

    def join(self, host: str, clean: bool = True, keep_alive: int = 60, **more: Any) -> None:
        self.open(self.world.hosts[host], Connect(self.level, self.name, clean, keep_alive, **more))
        self.wait(0.1)

    def subscribe(self, *filters: str, qos: int = 0, **more: Any) -> None:
        self.send(Subscribe(1, tuple(Subscription(text, qos) for text in filters), **more))
        self.wait(0.1)

    def publish(self, topic: str, payload: str, qos: int = 1, retain: bool = False) -> None:
        self.numbers = self.numbers % 60_000 + 1
        self.send(Publish(topic, payload.encode(), qos, retain, packet_id=self.numbers if qos else 0))

    def take(self) -> list[tuple[str, str]]:
        found, self.messages = self.messages, []
        return [(message.topic, message.payload.decode()) for message in found]


@pytest.fixture
def world() -> World:
    made = World(1, hosts=2, devices=0)
    made.run(5)
    return made


@pytest.mark.parametrize("level", [4, 5])
def test_home_assistant(world: World, level: int) -> None:
    """Up to 500 filters in one SUBSCRIBE, in MQTT 5 with an identifier each time, by which it finds who wants a
    message. It stops without a word, so that its will is published.
    """
    device = Scripted(world, "plug")
    device.join("B")
    device.publish("homeassistant/switch/plug/config", "{}", retain=True)
    device.subscribe("homeassistant/status")
    hass = Scripted(world, "hass", level)
    hass.join("A", will=Will("homeassistant/status", b"offline"))

    def told(number: int) -> dict[str, Any]:
        return {"properties": {Property.SUBSCRIPTION_ID: (number,)}} if level == 5 else {}

    filters = [f"homeassistant/{name}/+/config" for name in ("sensor", "switch", "light")]
    hass.subscribe(*filters, **told(1))
    hass.subscribe(
        *(f"state/{number}" for number in range(500)),
        **told(2),
    )
    hass.subscribe("state/+", **told(3))
    assert hass.take() == [("homeassistant/switch/plug/config", "{}")]
    hass.wait(5)
    hass.publish("homeassistant/status", "online", 0)
    hass.wait(0.1)
    assert device.take() == [("homeassistant/status", "online")]
    device.publish("state/7", "on")
    hass.wait(0.1)
    (message,) = hass.messages
    if level == 5:
        assert sorted(message.properties[Property.SUBSCRIPTION_ID]) == [2, 3]
    hass.leave()
    hass.wait(20)
    assert device.take() == [("homeassistant/status", "offline")]


@pytest.mark.slow
def test_zigbee2mqtt(world: World) -> None:
    """Hundreds of retained messages at once, and it wants to hear its own ``bridge/info`` within two seconds after it
    has connected again; else it publishes everything anew.
    """
    z2m = Scripted(world, "mqttjs_1")
    will = Will("zigbee2mqtt/bridge/state", b'{"state":"offline"}', 1, True)
    z2m.join("A", will=will)
    z2m.publish("zigbee2mqtt/bridge/state", '{"state":"online"}', retain=True)
    z2m.publish("zigbee2mqtt/bridge/info", json.dumps({"x": "y" * 100_000}), 0, retain=True)
    for number in range(1_000):
        z2m.publish(f"homeassistant/sensor/{number}/config", "{}", retain=True)
    z2m.wait(2)
    assert z2m.acks == 1_001
    reader = Scripted(world, "reader")
    reader.join("B")
    reader.subscribe("homeassistant/#")
    reader.wait(0.5)
    assert len(reader.take()) == 1_000
    z2m.leave()
    z2m.wait(1)
    z2m.join("B", will=will)
    z2m.publish("zigbee2mqtt/bridge/state", '{"state":"online"}', retain=True)
    z2m.subscribe("zigbee2mqtt/#")
    assert "zigbee2mqtt/bridge/info" in dict(z2m.take())
    reader.subscribe("zigbee2mqtt/bridge/state")
    reader.wait(60)
    assert reader.take() == [("zigbee2mqtt/bridge/state", '{"state":"online"}')]


def test_tasmota(world: World) -> None:
    """It says that it is there by a retained message, and what it does goes to ``stat`` and ``tele``."""
    reader = Scripted(world, "reader")
    reader.join("B", keep_alive=0)
    reader.subscribe("tele/#", "stat/#")
    plug = Scripted(world, "DVES_A1B2C3")
    will = Will("tele/plug/LWT", b"Offline", 1, True)
    plug.join("A", keep_alive=30, will=will)
    plug.publish("tele/plug/LWT", "Online", 0, retain=True)
    plug.subscribe("cmnd/plug/#")
    reader.publish("cmnd/plug/POWER", "ON", 0)
    reader.wait(0.1)
    assert plug.take() == [("cmnd/plug/POWER", "ON")]
    plug.publish("stat/plug/RESULT", '{"POWER":"ON"}', 0)
    plug.wait(0.1)
    assert reader.take() == [("tele/plug/LWT", "Online"), ("stat/plug/RESULT", '{"POWER":"ON"}')]
    plug.leave(silent=True)  # the power fails
    reader.wait(44)
    assert reader.take() == []
    reader.wait(20)
    assert reader.take() == [("tele/plug/LWT", "Offline")]


def test_esphome(world: World) -> None:
    """Its session stays: commands of the time while it was away wait for it. At another host it begins anew."""
    node = Scripted(world, "attic-lamp")
    node.join("A", clean=False, keep_alive=15)
    assert [answer.session_present for answer in node.connacks] == [False]
    node.subscribe("attic/light/command", qos=1)
    node.leave()
    writer = Scripted(world, "writer")
    writer.join("B", keep_alive=0)
    writer.publish("attic/light/command", "ON")
    writer.wait(5)
    node.join("A", clean=False, keep_alive=15)
    assert [answer.session_present for answer in node.connacks] == [False, True]
    assert node.take() == [("attic/light/command", "ON")]
    node.leave()
    node.join("B", clean=False, keep_alive=15)
    assert [answer.session_present for answer in node.connacks] == [False, True, False]
    node.wait(1)
    assert "attic-lamp" not in world.hosts["A"].broker.sessions, "what waited there would be old"

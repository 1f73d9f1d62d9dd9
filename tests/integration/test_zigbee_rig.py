"""The rig with the real Zigbee2MQTT does what its tests rely on."""

from __future__ import annotations

import json
import subprocess
from pathlib import Path

import paho.mqtt.client as paho
import pytest

from kvnode.cli.processes.ports import free_port
from tests.support.nodes import wait_for
from tests.support.zigbee2mqtt import BLIND, BUTTON, CONTACT, LAMP, NEEDS, PLUG, THERMOMETER, Zigbee2Mqtt

pytestmark = [pytest.mark.integration, pytest.mark.proof, NEEDS, pytest.mark.needs("mosquitto")]


@pytest.fixture
def rig(tmp_path: Path):
    """A gateway on mosquitto, and a function that waits for a field in the last message of a topic."""

    def says(topic, field, value):
        wait_for(lambda: json.loads(last.get(f"zigbee2mqtt/{topic}") or "{}").get(field) == value, f"{topic}: {field}")

    port, last = free_port(), {}
    client = paho.Client(paho.CallbackAPIVersion.VERSION2)
    client.on_connect = lambda *_: client.subscribe("#")
    client.on_message = lambda _, __, message: last.update({message.topic: message.payload})
    client.connect_async("127.0.0.1", port)
    with subprocess.Popen(["mosquitto", "-p", str(port)]) as broker:
        client.loop_start()
        try:
            wait_for(client.is_connected, "the broker")
            with Zigbee2Mqtt(tmp_path / "gateway", port) as gateway:
                yield gateway, says
        finally:
            client.disconnect()
            client.loop_stop()
            broker.kill()


def test_each_model_is_recognised_and_works(rig):
    gateway, says = rig
    lamp, blind = gateway.join(LAMP, "lamp"), gateway.join(BLIND, "blind")
    gateway.ask("lamp/set", {"brightness": 77})
    wait_for(lambda: lamp.is_on and lamp.attribute("genLevelCtrl", "currentLevel") == 77, "the lamp")
    lamp.report("genOnOff", onOff=0)
    says("lamp", "state", "OFF")
    gateway.ask("blind/set", {"position": 30})
    says("blind", "position", 30)
    assert blind.attribute("closuresWindowCovering", "currentPositionLiftPercentage") == 70
    gateway.join(CONTACT, "door").sense(True)
    says("door", "contact", False)
    gateway.join(THERMOMETER, "attic").report("msTemperatureMeasurement", measuredValue=2150)
    says("attic", "temperature", 21.5)
    gateway.join(BUTTON, "bell").send("genOnOff", "toggle")
    says("bell", "action", "single")


def test_frames_are_lost_and_devices_come_and_go(rig):
    gateway, says = rig
    plug = gateway.join(PLUG, "plug")
    plug.lose(commands=1)
    gateway.ask("plug/set", {"state": "ON"})
    wait_for(lambda: "to 'plug' failed" in gateway.log, "the loss")
    assert (plug.is_on, plug.received) == (False, [])
    plug.lose(acks=1, reports=1)
    gateway.ask("plug/set", {"state": "ON"})
    wait_for(lambda: plug.is_on, "the command without an acknowledgement")

    gateway.stop()
    says("bridge/state", "state", "offline")
    gateway.start()
    plug.rename("kettle")
    gateway.ask("kettle/get", {"state": ""})
    says("kettle", "state", "ON")

    plug.remove()
    says("bridge/response/device/remove", "status", "ok")
    plug.rejoin()
    plug.leave()
    says("bridge/event", "type", "device_leave")

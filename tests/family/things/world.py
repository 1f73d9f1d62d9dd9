"""The truth about each row, from the devices themselves, and the changes that happen without a client."""

from __future__ import annotations

import json
from pathlib import Path
from typing import Any

import paho.mqtt.client as paho
import yaml

from kvnode.client import sync
from tests.failover.lan import ADDRESS, until
from tests.family import models
from tests.family.family import FILES, Family
from tests.family.things.rows import ROWS, Row

MORE_DEVICES = {"Den thermostat": ("Den", models.ZEN_THERMOSTAT, None)}
_MODES = {"auto": 1, "cool": 3, "heat": 4}
_SETPOINTS = {"setpoint_low": "occupiedHeatingSetpoint", "setpoint_high": "occupiedCoolingSetpoint"}
THERMOSTAT = "home.den_thermostat"
_IN_THE_SHED = {
    "home.shed_fan": ("fan", False),
    "home.shed_blind": ("blind", 100),
    "home.shed_blind.stop": ("stop", False),
    "home.shed_climate": ("mode", "off"),
    "home.shed_climate.setpoint": ("setpoint", 21),
    "home.shed_meter": ("meter", 120),
    "home.shed_radio": ("radio", False),
    "home.wallbox.enabled": ("wallbox", False),
    "home.mower": ("mower", "dock"),
    "home.ben": ("ben", False),
}
"""The topic and the first value of each point."""


def payload_of(value: Any) -> str:
    return value if isinstance(value, str) else json.dumps(value)


def value_in(payload: bytes | str) -> Any:
    try:
        return json.loads(payload)
    except ValueError:
        return payload.decode() if isinstance(payload, bytes) else payload


def mqtt_client(home: Family, user: str, device: str) -> paho.Client:
    client = paho.Client(paho.CallbackAPIVersion.VERSION2, f"{user}-{device}", protocol=paho.MQTTv5)
    client.username_pw_set(user, home.kv("user", "token", user, device, "--clear").strip())
    client.connect(ADDRESS)
    client.loop_start()
    until(client.is_connected, f"the login of {user}")
    return client


class Shed:
    """Devices that obey at once. Each pulse of the relay sends the gate to its other end.

    The state ``stop`` flips each time that the blind is stopped.
    """

    def __init__(self, home: Family) -> None:
        self.state = dict(_IN_THE_SHED.values()) | {"relay": False, "contact": False}
        self._client = mqtt_client(home, "owner", "shed")
        self._client.on_message = self._obey
        self._client.subscribe("shed/+/set")

    def _obey(self, _client: object, _data: object, message: paho.MQTTMessage) -> None:
        name = message.topic.split("/")[1]
        self.report(name, not self.state[name] if name == "stop" else value_in(message.payload))
        if name == "relay" and self.state[name]:
            self.report("contact", not self.state["contact"])

    def report(self, name: str, value: Any) -> None:
        self.state[name] = value
        self._client.publish(f"shed/{name}", payload_of(value), retain=True)

    def report_all(self) -> None:
        for name, value in self.state.items():
            self.report(name, value)


class World:
    """Adds the rows' things to the family's house. `tree` is the owner's client."""

    def __init__(self, home: Family, tree: sync.SyncClient) -> None:
        self.home = home
        self.tree = tree
        self._shed = Shed(home)
        home.apply("things.yaml", Path(__file__).with_name("house.yaml").read_text())
        home.apply("house.yaml", (FILES / "house.yaml").read_text().replace("doors: [", "doors: [home.shed_gate, "))
        self._thermostat = home.zigbee["Den thermostat"]
        self._thermostat.report("hvacThermostat", **models.ZEN_THERMOSTAT.clusters["hvacThermostat"])
        tree.increment("home.visits", 3)
        until(lambda: "home.shed_gate.position" in home.kv("list", "@.sources.home.shed_gate"), "the gate")
        self._shed.report_all()
        home.kv("set", "home.night_blinds", "100", "--timeout", "30")
        home.kv("set", "home.living_blind", "100", "--timeout", "30")
        until(lambda: all(self.truth(row) in row.values for row in ROWS), "the first values")

    def apply(self, name: str, **sections: Any) -> None:
        self.home.apply(f"{name}.yaml", yaml.safe_dump(json.loads(json.dumps(sections))))

    def truths(self) -> dict[str, Any]:
        """Return the state of every device and helper, by its point."""
        truths = {truth.point: truth.value for truth in self.home.truths()}
        for point, (name, _) in _IN_THE_SHED.items():
            truths[point] = self._shed.state[name]
        truths["home.shed_gate.position"] = 100 if self._shed.state["contact"] else 0
        for part, attribute in _SETPOINTS.items():
            truths[f"{THERMOSTAT}.climate.{part}"] = self._thermostat.attribute("hvacThermostat", attribute) / 100
        level = self.home.zigbee["Kitchen lamp"].attribute("genLevelCtrl", "currentLevel")
        truths["home.kitchen_lamp.light.brightness"] = round(level / 2.54)
        for helper in ("home.holiday", "home.den_week"):
            truths[helper] = self.tree.get(helper).value
        truths["home.visits"] = self.tree.counter("home.visits")
        return truths

    def affected_by(self, row: Row) -> tuple[str, ...]:
        """Return the points whose truth a command for a row changes."""
        through_rules = {"scene": ("home.washer_plug.switch",), "remote": ("home.front_lock.lock",)}
        return through_rules.get(row.sort) or row.outputs or (row.point,)

    def truth(self, row: Row) -> Any:
        return self.truths()[self.affected_by(row)[0]]

    def prepare(self, row: Row) -> None:
        """Choose the mode at the thermostat itself, and let a gate come to rest."""
        mode = f"{THERMOSTAT}.climate.mode"
        if row.mode and self.tree.get(mode).value != row.mode:
            self._thermostat.report("hvacThermostat", systemMode=_MODES[row.mode])
            until(lambda: self.tree.get(mode).value == row.mode, f"the mode {row.mode}")
        if row.sort == "relay door":
            until(lambda: not self.tree.get(f"{row.path}.movement").value.endswith("ing"), "the gate")

    def change_at_the_device(self, point: str, value: Any) -> None:
        self._shed.report(_IN_THE_SHED[point][0], value)
        until(lambda: self.tree.get(point).value == value, f"{value} at {point}")

    def drift(self, row: Row) -> None:
        """Let a thing that changes by itself take its other value."""
        value = row.other(self.truth(row))
        if row.sort == "sensor":
            self.home.zigbee[row.name].report("msTemperatureMeasurement", measuredValue=round(value * 100))
        elif row.sort == "counter":
            self.tree.increment(row.point, value - self.truth(row))
        elif row.sort in ("meter", "person"):
            self._shed.report(_IN_THE_SHED[row.point][0], value)

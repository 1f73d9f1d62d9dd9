"""A secured house whose rules act on one MQTT device. The device notes each command that it gets."""

from __future__ import annotations

import json
import subprocess
import sys
import tempfile
import time
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path
from typing import Any

from paho.mqtt.client import CallbackAPIVersion, Client

from kvagents.mqtt.passwords import Hash, password_file
from kvnode.client import sync
from kvnode.client.points import PointState
from kvnode.model.holds import DEVICE
from kvnode.model.outcomes import Outcome
from tests.failover.lan import ADDRESS, ROUTER, Host, Machine, make_switch, until
from tests.failover.tour import standing_of

BROKER = {"broker": {"users": "passwd"}}
ROOM = """
values:
  home.motion: {kind: motion, mqtt: {topic: hall/motion, available: hall/online}}
  home.leak: {kind: leak, mqtt: {topic: hall/leak}}
  home.lamp: {kind: light, set: true, mqtt: {topic: hall/lamp, command_topic: hall/lamp/set}}
  home.fan: {kind: switch, set: true, mqtt: {topic: hall/fan, command_topic: hall/fan/set}}
  home.heater: {kind: switch, set: true, mqtt: {topic: hall/heater, command_topic: hall/heater/set}}
  home.pump: {kind: switch, set: true, mqtt: {topic: hall/pump, command_topic: hall/pump/set}}
rules:
  light: {in: home, while: motion, do: {lamp: true}, else: {lamp: false}}
  air: {in: home, while: motion, do: {fan: true}, else: {fan: false}}
  warm: {in: home, while: motion, for: 1 h, do: {heater: true}, else: {heater: false}}
  drain: {in: home, while: leak, do: {pump: true}, else: {pump: false}}
"""
QUIET_S = 15


class Device:
    """It dials the house's address. Like a battery sensor, it neither retains nor repeats its motion."""

    def __init__(self) -> None:
        self.states = dict.fromkeys(("motion", "leak", "lamp", "fan", "heater", "pump"), False)
        self.commands: list[tuple[str, bool]] = []
        self._client = Client(CallbackAPIVersion.VERSION2, "hall")
        self._client.username_pw_set("hall", "secret")
        self._client.will_set("hall/online", "offline", 1, retain=True)
        self._client.reconnect_delay_set(1, 1)
        self._client.on_connect = self._on_connect
        self._client.on_message = self._on_command
        self._client.connect_async(ADDRESS, 1883, 5)
        self._client.loop_start()

    def _on_connect(self, *_: Any) -> None:
        self._client.subscribe("hall/+/set")
        self._client.publish("hall/online", "online", retain=True)
        for name, value in self.states.items():
            if name != "motion":
                self.turn(name, value)

    def _on_command(self, _client: Client, _data: None, message: Any) -> None:
        command = message.topic.split("/")[1], json.loads(message.payload)
        self.commands.append(command)
        self.turn(*command)

    def turn(self, name: str, value: bool) -> None:
        self.states[name] = value
        self._client.publish(f"hall/{name}", json.dumps(value), retain=name != "motion")


class Hall:
    """The first of the hosts founds the house, and invites the others."""

    def __init__(self, folder: Path, options: dict[str, Any]) -> None:
        make_switch()
        self.router = Machine("router", ROUTER)
        self.options = options
        passwords = password_file({"hall": Hash.of(b"secret", bytes(12), 101)})
        files = {"house.yaml": self.house_file(), "room.yaml": ROOM, "passwd": passwords}
        self.hosts = [Host(name, f"10.77.0.{n}", folder / name, files) for n, name in enumerate(options, 1)]
        self.device = Device()

    def house_file(self) -> str:
        return json.dumps({"address": ADDRESS, "hosts": self.options})

    def start(self, *options: str) -> None:
        """Start the hosts. Two rules become active, and a person then switches the lamp off."""
        first, *others = self.hosts
        assert first.up(*options), first.log
        for host in others:
            first.kv("cluster", "invite", host.name, "--file", host.card / "invitation")
            assert host.up(*options, "--invitation", "invitation"), host.log
        self.expect_lead(first, self.hosts)
        until(lambda: all(map(self._is_ready, self.hosts)), "the standbys and the first readings")
        self.device.turn("motion", True)
        until(lambda: self.device.states["lamp"] and self.device.states["fan"], "the rules")
        until(lambda: all(_is_done(first, f"home.{name}") for name in ("lamp", "fan")), "the confirmations")
        self.device.turn("lamp", False)
        self.device.commands.clear()
        until(lambda: all(_is_manual(host, "home.lamp") for host in self.hosts), "the manual change")
        self.expect_no_change()

    def _is_ready(self, host: Host) -> bool:
        """Return True if a host has caught up with the others, has standbys, and sees the device."""
        standing = standing_of(host)
        if len(standing.current) < len(self.hosts) - 1 or not {"mqtt/house", "rules/house"} <= set(standing.covered):
            return False
        return all(_point(host, f"home.{name}").verdict.is_fresh for name in self.device.states if name != "motion")

    def holders(self) -> list[str]:
        """Return the hosts whose kernel has the house's address."""
        listings = {
            host.name: subprocess.check_output([*host.enter, "ip", "-4", "-oneline", "address"]) for host in self.hosts
        }
        return [name for name, listing in listings.items() if f"{ADDRESS}/".encode() in listing]

    def expect_lead(self, lead: Host, hosts: list[Host], seconds: float = 90) -> None:
        def has_everything() -> bool:
            active = {where for host in hosts for where in standing_of(host).active.values()}
            return active <= {lead.name} and self.holders() == [lead.name]

        until(has_everything, f"{lead.name} leads", seconds)

    def expect_no_change(self) -> None:
        """Check that no output has got a command, and that a rule still acts, once."""
        time.sleep(QUIET_S)
        for is_wet in (True, False):
            self.device.turn("leak", is_wet)
            until(lambda is_wet=is_wet: self.device.states["pump"] == is_wet, "the pump", 30)
        assert self.device.commands == [("pump", True), ("pump", False)], self.device.commands
        self.device.commands.clear()


def _point(host: Host, path: str) -> PointState:
    with sync.connect(host.node) as client:
        return client.point(path)


def _is_done(host: Host, path: str) -> bool:
    result = _point(host, path).result
    return result is not None and result.outcome is Outcome.DONE


def _is_manual(host: Host, path: str) -> bool:
    decision = _point(host, path).decision
    return decision is not None and decision.by == DEVICE


@contextmanager
def hall_with(options: dict[str, Any]) -> Iterator[Hall]:
    """Set the house up, and show the hosts' logs at the end."""
    with tempfile.TemporaryDirectory(prefix="kv-") as folder:
        hall = Hall(Path(folder), options)
        try:
            yield hall
        finally:
            for host in hall.hosts:
                host.kill()
                if (host.card / "log").exists():
                    sys.stderr.write(f"--- {host.name}\n{host.log[-5000:]}\n")

"""The real Zigbee2MQTT as a counterpart. Only its radio is simulated, by ``zigbee_radio.cjs``.

A test that uses it carries the mark :data:`NEEDS`. Clusters, attributes and commands have the names of zigbee-herdsman.
"""

from __future__ import annotations

import json
import os
import subprocess
from contextlib import AbstractContextManager
from dataclasses import dataclass
from pathlib import Path
from typing import Any, NamedTuple

import pytest

from tests.support.nodes import wait_for

NEEDS = pytest.mark.needs("node", "npm:zigbee2mqtt", "npm:zigbee-herdsman")
RADIO = Path(__file__).with_name("zigbee_radio.cjs")


class Model(NamedTuple):
    """A product: the names that it gives in an interview, and the attributes of its clusters when it is new.

    A maker's own cluster is named by its number. `sends` has the clusters in which a remote sends commands.
    """

    maker: str
    name: str
    clusters: dict[str, dict[str, Any]]
    has_battery: bool = False
    endpoint: int = 1
    sends: tuple[str, ...] = ()


_BATTERY = {"genPowerCfg": {"batteryPercentageRemaining": 200, "batteryVoltage": 30}}
LAMP = Model(
    "IKEA of Sweden", "TRADFRI bulb E27 WW 806lm", {"genOnOff": {"onOff": 0}, "genLevelCtrl": {"currentLevel": 254}}
)
PLUG = Model("SONOFF", "S26R2ZB", {"genOnOff": {"onOff": 0}})
BLIND = Model(
    "IKEA of Sweden",
    "KADRILJ roller blind",
    {"closuresWindowCovering": {"currentPositionLiftPercentage": 0}, **_BATTERY},
    True,
)
CONTACT = Model(
    "eWeLink", "DS01", {"ssIasZone": {"zoneState": 1, "iasCieAddr": "0x00124b0000000001"}, **_BATTERY}, True
)
THERMOMETER = Model(
    "eWeLink",
    "TH01",
    {"msTemperatureMeasurement": {"measuredValue": 2000}, "msRelativeHumidity": {"measuredValue": 5000}, **_BATTERY},
    True,
)
BUTTON = Model("eWeLink", "WB01", {"genOnOff": {}, **_BATTERY}, True)


class Zigbee2Mqtt(AbstractContextManager["Zigbee2Mqtt"]):
    """A gateway that uses the broker at a port of loopback, and keeps its files and its log in `folder`.

    `settings` are sections of its configuration.yaml, such as ``availability={"enabled": True}``.
    """

    def __init__(self, folder: Path, port: int, login: tuple[str, str] | None = None, **settings: Any) -> None:
        self.folder = folder
        self._process: subprocess.Popen[str] | None = None
        self._joined = 0
        mqtt = {"server": f"mqtt://127.0.0.1:{port}"} | ({"user": login[0], "password": login[1]} if login else {})
        usual = {
            "homeassistant": {"enabled": True},
            "mqtt": mqtt,
            "serial": {"port": "/dev/null", "adapter": "zstack"},
            "frontend": {"enabled": False},
            "ota": {"disable_automatic_update_check": True},
            "advanced": {"log_output": ["console"]},
        }
        sections = {name: usual.get(name, {}) | settings.get(name, {}) for name in usual | settings}
        folder.mkdir(parents=True)
        (folder / "configuration.yaml").write_text(json.dumps({"version": 5, **sections}))

    def __enter__(self) -> Zigbee2Mqtt:
        self.start()
        return self

    def __exit__(self, failure: object, *_: object) -> None:
        self.kill()
        if failure:
            print(self.log)  # noqa: T201 - pytest shows it

    @property
    def log(self) -> str:
        """The end of its log."""
        return "\n".join(line[:300] for line in (self.folder / "log").read_text().splitlines()[-60:])

    def start(self) -> None:
        """Start it, and wait until it has connected to the broker and announced its devices."""
        ours, theirs = os.pipe()
        self._replies = os.fdopen(ours)
        with (self.folder / "log").open("a") as log:
            self._process = subprocess.Popen(
                ["node", RADIO, str(theirs)],
                cwd=self.folder,
                env=os.environ | {"ZIGBEE2MQTT_DATA": str(self.folder)},
                stdin=subprocess.PIPE,
                stdout=log,
                stderr=log,
                pass_fds=[theirs],
                text=True,
            )
        os.close(theirs)
        try:
            self._reply()
        except BaseException:
            self.kill()
            raise

    def stop(self) -> None:
        """Stop it as a service is stopped: it saves its state, and says that it is offline."""
        self._process.terminate()
        self._process.wait(60)
        self.kill()

    def kill(self) -> None:
        """End it at once."""
        if self._process is not None:
            self._process.kill()
            self._process.communicate()
            self._replies.close()
            self._process = None

    def join(self, model: Model, name: str | None = None) -> ZigbeeDevice:
        """Pair a new device. As in real life, it is announced under its address, and then gets its `name`."""
        self._joined += 1
        device = ZigbeeDevice(self, f"0x00158d00{self._joined:08x}")
        basic = {"manufacturerName": model.maker, "modelId": model.name, "powerSource": 3 if model.has_battery else 1}
        endpoints = {model.endpoint: {"genBasic": basic, **model.clusters}}
        description = {"isRouter": not model.has_battery, "endpoints": endpoints, "sends": model.sends}
        self.call("join", device.ieee, description)
        device.wait_until_paired()
        if name is not None:
            device.rename(name)
        return device

    def form_group(self, name: str, *members: ZigbeeDevice) -> None:
        """Make a Zigbee group, whose members obey one broadcast."""
        self.ask("bridge/request/group/add", {"friendly_name": name})
        wait_for(lambda: self.call("members", name) is not None, f"the group {name}")
        for member in members:
            self.ask("bridge/request/group/members/add", {"group": name, "device": member.ieee})
        wait_for(lambda: self.call("members", name) == len(members), f"the members of {name}")

    def ask(self, topic: str, message: Any) -> None:
        """Do what its own page does: pass it a message for ``zigbee2mqtt/TOPIC``."""
        self.call("ask", topic, message)

    def call(self, *request: Any) -> Any:
        """Make a request of the radio."""
        assert self._process.poll() is None, f"Zigbee2MQTT has ended:\n{self.log}"
        print(json.dumps(request), file=self._process.stdin, flush=True)
        return self._reply()

    def _reply(self) -> Any:
        line = self._replies.readline()
        assert line, f"Zigbee2MQTT has ended:\n{self.log}"
        reply = json.loads(line)
        assert "error" not in reply, reply["error"]
        return reply["result"]


@dataclass(frozen=True)
class ZigbeeDevice:
    """A device on the air."""

    gateway: Zigbee2Mqtt
    ieee: str

    def attribute(self, cluster: str, name: str) -> Any:
        """Return the true value of an attribute."""
        (clusters,) = self.gateway.call("inspect", self.ieee)["endpoints"].values()
        return clusters[cluster][name]

    @property
    def is_on(self) -> bool:
        """The true state of a lamp or plug."""
        return bool(self.attribute("genOnOff", "onOff"))

    @property
    def received(self) -> list[dict[str, Any]]:
        """The cluster, command and payload of each command and write that has reached it."""
        return self.gateway.call("inspect", self.ieee)["received"]

    def report(self, cluster: str, **attributes: Any) -> None:
        """Change attributes, as a measurement or a wall switch does, and report them."""
        self.gateway.call("report", self.ieee, cluster, attributes)

    def send(self, cluster: str, command: str, **payload: Any) -> None:
        """Send a command, as a button or an alarm sensor does."""
        self.gateway.call("command", self.ieee, cluster, command, payload)

    def sense(self, is_alarm: bool) -> None:
        """Open or close a contact."""
        status = {"zonestatus": int(is_alarm), "extendedstatus": 0, "zoneID": 23, "delay": 0}
        self.send("ssIasZone", "statusChangeNotification", **status)

    def lose(self, *, commands: int = 0, acks: int = 0, reports: int = 0) -> None:
        """Lose the next commands to it, the next acknowledgements of commands that it obeys, or its next reports."""
        self.gateway.call("change", self.ieee, {"losses": {"commands": commands, "acks": acks, "reports": reports}})

    def travel_for(self, seconds: float) -> None:
        """Let a blind take this long for its whole way, and report its position as it goes."""
        self.gateway.call("change", self.ieee, {"travelMs": seconds * 1000})

    def sleep_for(self, seconds: float) -> None:
        """Let it sleep from now on, and fetch its commands at this interval."""
        self.gateway.call("change", self.ieee, {"pollMs": seconds * 1000})

    def unplug(self, is_unplugged: bool = True) -> None:
        """Lose all frames from now on, or no longer."""
        self.gateway.call("change", self.ieee, {"isUnplugged": is_unplugged})

    def rename(self, name: str, *, in_home_assistant: bool = False) -> None:
        """Rename it in Zigbee2MQTT, which changes its topics."""
        request = {"from": self.ieee, "to": name, "homeassistant_rename": in_home_assistant}
        self.gateway.ask("bridge/request/device/rename", request)
        wait_for(lambda: self._known()["name"] == name, f"the name {name}")

    def remove(self) -> None:
        """Remove it in Zigbee2MQTT."""
        self.gateway.ask("bridge/request/device/remove", {"id": self.ieee})
        wait_for(lambda: self._known() is None, "the removal")

    def leave(self) -> None:
        """Reset it, so that it leaves the network by itself."""
        self.gateway.call("leave", self.ieee)
        wait_for(lambda: self._known() is None, "the departure")

    def rejoin(self) -> None:
        """Pair it again after it was removed or has left."""
        self.gateway.call("join", self.ieee, {})
        self.wait_until_paired()

    def wait_until_paired(self) -> None:
        """Wait for the end of its interview and its configuration."""
        wait_for(lambda: (self._known() or {}).get("isReady"), "the interview")
        assert self._known()["isSupported"]

    def _known(self) -> dict[str, Any] | None:
        return self.gateway.call("known", self.ieee)

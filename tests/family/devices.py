"""The family's devices behind their real gateways, and the truth about each of them."""

from __future__ import annotations

import json
import re
import subprocess
from collections.abc import Callable
from pathlib import Path
from typing import Any, NamedTuple

from tests.agents.esphome.proof.build import firmware
from tests.agents.knx.with_knxd import INI
from tests.failover.devices import in_background
from tests.failover.lan import ADDRESS, until
from tests.family import models
from tests.support.zigbee2mqtt import Model, Zigbee2Mqtt, ZigbeeDevice

FIRMWARE = Path(__file__).with_name("firmware")
TRAVEL_S = 3.0
POLL_S = 2.0
"""Real blinds take ten times as long, and real valves sleep for longer."""


class Sort(NamedTuple):
    """A sort of Zigbee device: the part that people care about, and the attribute that holds its truth."""

    name: str
    part: str
    cluster: str
    attribute: str
    convert: Callable[[Any], Any] = bool


LIGHT = Sort("light", "light", "genOnOff", "onOff")
SWITCH = Sort("switch", "switch", "genOnOff", "onOff")
BLIND = Sort("cover", "cover", "closuresWindowCovering", "currentPositionLiftPercentage", lambda lift: 100 - lift)
RADIATOR = Sort("climate", "climate.setpoint", "hvacThermostat", "occupiedHeatingSetpoint", lambda raw: raw / 100)
LOCK = Sort("lock", "lock", "closuresDoorLock", "lockState", lambda state: state == 1)
CONTACT = Sort("open", "door", "ssIasZone", "zoneStatus")
MOTION = Sort("motion", "occupancy", "ssIasZone", "zoneStatus")
LEAK = Sort("leak", "moisture", "ssIasZone", "zoneStatus")
SMOKE = Sort("smoke", "smoke", "ssIasZone", "zoneStatus")
THERMOMETER = Sort("temperature", "temperature", "msTemperatureMeasurement", "measuredValue", lambda raw: raw / 100)

ZIGBEE: dict[str, tuple[str, Model, Sort | None]] = {
    "Bedroom lamp": ("Bedroom", models.IKEA_WHITE_BULB, LIGHT),
    "Bedroom blind": ("Bedroom", models.FYRTUR, BLIND),
    "Bedroom climate": ("Bedroom", models.AQARA_THERMOMETER, THERMOMETER),
    "Bedroom button": ("Bedroom", models.SONOFF_BUTTON, None),
    "Bath radiator": ("Bath", models.SONOFF_RADIATOR_VALVE, RADIATOR),
    "Bath window": ("Bath", models.SONOFF_CONTACT, CONTACT),
    "Bath climate": ("Bath", models.SONOFF_THERMOMETER, THERMOMETER),
    "Bath fan": ("Bath", models.SONOFF_RELAY, SWITCH),
    "Hall lamp": ("Hall", models.IKEA_BULB, LIGHT),
    "Hall motion": ("Hall", models.HUE_MOTION, MOTION._replace(cluster="msOccupancySensing", attribute="occupancy")),
    "Hall smoke": ("Hall", models.HEIMAN_SMOKE, SMOKE),
    "Front lock": ("Hall", models.YALE_LOCK, LOCK),
    "Terrace contact": ("Living", models.AQARA_CONTACT, CONTACT._replace(cluster="genOnOff", attribute="onOff")),
    "Sofa lamp": ("Living", models.HUE_COLOUR_BULB, LIGHT),
    "Shelf lamp": ("Living", models.INNR_BULB, LIGHT),
    "Living blind": ("Living", models.KADRILJ, BLIND),
    "Living remote": ("Living", models.IKEA_REMOTE, None),
    "Stereo plug": ("Living", models.IKEA_PLUG, SWITCH),
    "Kitchen lamp": ("Kitchen", models.HUE_BULB, LIGHT),
    "Coffee plug": ("Kitchen", models.SONOFF_PLUG, SWITCH),
    "Kitchen leak": ("Kitchen", models.SONOFF_LEAK, LEAK),
    "Washer plug": ("Cellar", models.INNR_PLUG, SWITCH),
    "Cellar motion": ("Cellar", models.SONOFF_MOTION, MOTION),
    "Cellar leak": ("Cellar", models.AQARA_LEAK, LEAK),
    "Water main": ("Cellar", models.SONOFF_WATER_VALVE, SWITCH),
}
"""The room, model and sort of each device. Remotes have no state."""
GROUP = "Living lamps"


class Truth(NamedTuple):
    """The real state of a device's main part. `name` is the one that the family knows."""

    name: str
    sort: str
    device: str
    point: str
    value: Any
    is_reachable: bool = True


def path_of(name: str) -> str:
    return "home." + name.lower().replace(" ", "_")


class Zigbee:
    """The real Zigbee2MQTT, set up with the lines that ``kv mqtt login`` has printed. It also gets `more` devices."""

    def __init__(self, folder: Path, settings: dict[str, Any], more: dict[str, tuple[str, Model, Sort | None]]) -> None:
        self._listed = ZIGBEE | more
        settings["mqtt"]["server"] = f"mqtt://{ADDRESS}:1883"
        self.gateway = Zigbee2Mqtt(folder / "z2m", 1883, **settings)
        self.gateway.start()
        self._attributes: dict[str, Any] = {}
        self._is_running = True
        self._devices = {name: self.gateway.join(model, name) for name, (_, model, _) in self._listed.items()}
        self.gateway.form_group(GROUP, self["Sofa lamp"], self["Shelf lamp"])
        self["Bedroom blind"].travel_for(TRAVEL_S)
        self["Living blind"].travel_for(TRAVEL_S)
        self["Bath radiator"].sleep_for(POLL_S)
        self["Water main"].sleep_for(POLL_S)

    def __getitem__(self, name: str) -> ZigbeeDevice:
        return self._devices[name]

    def house_file(self) -> str:
        """Return the lines that adopt the devices, and put them into their rooms."""
        lines = ["values:"]
        for name, (room, _, _) in self._listed.items():
            entry = {"name": name, "area": room, "mqtt": {"adopt_device": f"zigbee2mqtt_{self[name].ieee}"}}
            lines.append(f"  {path_of(name)}: {json.dumps(entry)}")
        return "\n".join(lines) + "\n"

    def report_all(self) -> None:
        """Let each device report its state, as it does at intervals."""
        for name, (_, _, sort) in self._listed.items():
            if sort is None:
                continue
            raw = self[name].attribute(sort.cluster, sort.attribute)
            if sort.cluster == "ssIasZone":
                self[name].sense(raw)
            else:
                self[name].report(sort.cluster, **{sort.attribute: raw})

    def stop(self) -> None:
        self._attributes = self.gateway.call("attributes")
        self._is_running = False
        self.gateway.stop()

    def start(self) -> None:
        self.gateway.start()
        self._is_running = True

    def truths(self) -> list[Truth]:
        if self._is_running:
            self._attributes = self.gateway.call("attributes")
        truths = []
        for name, (_, _, sort) in self._listed.items():
            if sort is not None:
                value = sort.convert(self._attributes[self[name].ieee][sort.cluster][sort.attribute])
                device = path_of(name)
                truths.append(Truth(name, sort.name, device, f"{device}.{sort.part}", value, self._is_running))
        return truths


class Knx:
    """A real knxd. On its bus are a switch actuator that reports its state, a wall switch for it, and a button."""

    SWITCH, STATE, BUTTON = "1/0/1", "1/1/1", "3/0/1"

    def __init__(self, folder: Path) -> None:
        socket = folder / "knxd"
        (folder / "knxd.ini").write_text(INI.format(socket=socket).replace("interface = lo", "interface = switch"))
        subprocess.Popen(["knxd", folder / "knxd.ini"], stdout=subprocess.DEVNULL, stderr=subprocess.DEVNULL)
        until(socket.exists, "knxd")
        self._url = f"local:{socket}"
        self._is_on = False
        in_background(self._act)

    def _act(self) -> None:
        command = ["stdbuf", "-oL", "knxtool", "groupsocketlisten", self._url]
        for line in subprocess.Popen(command, stdout=subprocess.PIPE, text=True).stdout:
            if written := re.match(rf"Write from \S+ to {self.SWITCH}: 0(\d)", line):
                self._is_on = written[1] == "1"
                self._send("groupswrite", self.STATE, self._is_on)
            elif re.match(rf"Read from \S+ to {self.STATE}\b", line):
                self._send("groupsresponse", self.STATE, self._is_on)

    def _send(self, verb: str, address: str, is_on: bool) -> None:
        subprocess.run(["knxtool", verb, self._url, address, str(int(is_on))], check=True, capture_output=True)

    def press_wall_switch(self, is_on: bool) -> None:
        self._send("groupswrite", self.SWITCH, is_on)

    def report(self, address: str, is_on: bool) -> None:
        self._send("groupswrite", address, is_on)

    def lose_power(self) -> None:
        self._is_on = False

    def press_leave_button(self) -> None:
        self._send("groupswrite", self.BUTTON, True)

    def truths(self) -> list[Truth]:
        return [Truth("Stairs lamp", "light", "home.stairs_lamp", "home.stairs_lamp", self._is_on)]


def garage_firmware() -> Path:
    """Return the board's program. The first call builds it, which needs the package registries."""
    return firmware("garage", FIRMWARE)


class Garage:
    """Real ESPHome firmware with a garage door and a lamp."""

    def __init__(self, folder: Path) -> None:
        self._obstacle = folder / "obstacle"
        self._state = {"door": 0, "lamp": 0}
        self.reversals = 0
        options = {"cwd": folder, "env": {"HOME": str(folder)}, "stdout": subprocess.PIPE, "text": True}
        in_background(self._listen, subprocess.Popen([garage_firmware()], **options))

    def _listen(self, process: subprocess.Popen[str]) -> None:
        for line in process.stdout:
            match line.split():
                case ["truth", "reversed", _]:
                    self.reversals += 1
                case ["truth", name, value]:
                    self._state[name] = int(value)

    def block(self, is_blocked: bool) -> None:
        """Put something into the light barrier, or take it away."""
        if is_blocked:
            self._obstacle.touch()
        else:
            self._obstacle.unlink()

    def truths(self) -> list[Truth]:
        return [
            Truth("Garage door", "door", "home.garage.door", "home.garage.door", self._state["door"]),
            Truth("Garage lamp", "light", "home.garage.lamp", "home.garage.lamp", bool(self._state["lamp"])),
        ]

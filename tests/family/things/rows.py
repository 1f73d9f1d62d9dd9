"""One row for each sort of thing: where it is, the two values that it takes in turn, and who refuses it."""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import dataclass, field
from typing import Any

KV = "kv"
PYTHON = "Python"
HTTP = "HTTP"
PAGE = "the page"
MQTT = "MQTT"
HASS = "Home Assistant"
APPLE = "Apple Home"
RULE = "a rule"
CLIENTS = (KV, PYTHON, HTTP, PAGE, MQTT, HASS, APPLE, RULE)
BESIDE_THE_MODEL = ("group", "relay door", "scene", "helper", "week", "counter")
"""The sorts that are not types of devices."""


@dataclass(frozen=True)
class Row:
    """A thing. People command it at `path`, and its value is at `point`."""

    sort: str
    name: str
    path: str
    point: str
    values: tuple[Any, ...] = (False, True)
    words: tuple[str, ...] = ("off", "on")
    """The page's words for the two values."""
    apple: tuple[str, str] | None = ("ON", "ON")
    """The characteristics that Apple Home reads and writes, or None if it does not show the thing."""
    apple_values: tuple[Any, ...] | None = None
    refused: tuple[str, ...] = ()
    """The clients that cannot command it for an adult of the family."""
    outputs: tuple[str, ...] = ()
    """The points of devices that a command sets."""
    mode: str | None = None
    """The mode that its thermostat must be in."""
    is_event: bool = False
    paths: Mapping[str, str] = field(default_factory=dict)
    """The clients that name it by another path."""

    @property
    def key(self) -> str:
        return "_".join([*self.point.split(".")[1:], *([self.mode] if self.mode else [])])

    def other(self, value: Any) -> Any:
        return self.values[value == self.values[0]]


def device(sort: str, name: str, part: str = "", **more: Any) -> Row:
    path = "home." + name.lower().replace(" ", "_")
    point = f"{path}.{part}" if part else path
    fields = {"path": path, "point": point, "outputs": () if more.get("refused") == CLIENTS else (point,)}
    return Row(sort, name, **fields | more)


def degrees(low: float) -> dict[str, Any]:
    return {"values": (low, low + 0.5), "words": (rf"{low}(\.0)? ?°c", rf"{low + 0.5} ?°c")}


def thermostat(mode: str, part: str, low: float, characteristic: str = "TEMPERATURE_TARGET") -> Row:
    point = f"home.den_thermostat.climate.{part}"
    paths = dict.fromkeys(CLIENTS if mode == "auto" else (RULE,), point)
    apple = (characteristic, characteristic)
    return device("climate", "Den thermostat", f"climate.{part}", mode=mode, apple=apple, paths=paths, **degrees(low))


_ENDS = {"values": (0, 100), "words": ("closed", "open")}
_BLIND = {**_ENDS, "apple": ("POSITION_CURRENT", "POSITION_TARGET")}
_DOOR = {**_ENDS, "apple": ("DOOR_STATE_CURRENT", "DOOR_STATE_TARGET"), "apple_values": (1, 0)}
_LOCK = {"words": ("unlocked", "locked"), "apple": ("LOCK_MECHANISM_CURRENT_STATE", "LOCK_MECHANISM_TARGET_STATE")}
_NOT_IN_APPLE_HOME = {"apple": None, "refused": (APPLE,)}
_WEEK = {"values": ("mon 06:00 21", "mon 06:00 21.5"), "words": degrees(21)["words"]}

ROWS = (
    device("light", "Hall lamp", "light"),
    device("switch", "Bath fan", "switch"),
    device("plug", "Stereo plug", "switch"),
    device("valve", "Water main", "switch"),
    device("cover", "Living blind", "cover", **_BLIND),
    device("lock", "Front lock", "lock", **_LOCK),
    Row("door", "Garage door", "home.garage.door", "home.garage.door", outputs=("home.garage.door",), **_DOOR),
    device("relay door", "Shed gate", "position", **_DOOR),
    device("climate", "Bath radiator", "climate.setpoint", apple=("TEMPERATURE_TARGET",) * 2, **degrees(17)),
    thermostat("heat", "setpoint_low", 20),
    thermostat("cool", "setpoint_high", 25),
    thermostat("auto", "setpoint_low", 20, "TEMPERATURE_HEATING_THRESHOLD"),
    thermostat("auto", "setpoint_high", 25, "TEMPERATURE_COOLING_THRESHOLD"),
    device("fan", "Shed fan", apple=("ACTIVE", "ACTIVE")),
    device("charger", "Wallbox", "enabled", paths=dict.fromkeys(CLIENTS, "home.wallbox.enabled")),
    device("other", "Mower", values=("dock", "mow"), words=("dock", "mow"), **_NOT_IN_APPLE_HOME),
    device("gateway", "Shed radio", apple=None, outputs=(), refused=(KV, PYTHON, HTTP, PAGE, MQTT, APPLE)),
    device("sensor", "Bath climate", "temperature", apple=("TEMPERATURE_CURRENT",) * 2, refused=CLIENTS, **degrees(20)),
    device("meter", "Shed meter", values=(120, 450), words=("120 ?w", "450 ?w"), apple=None, refused=CLIENTS),
    device("person", "Ben", words=("absent", "present"), apple=("OCCUPANCY_DETECTED",) * 2, refused=CLIENTS),
    device("remote", "Leave button", apple=("INPUT_EVENT",) * 2, refused=CLIENTS, is_event=True),
    device("group", "Work lamps", outputs=("home.kitchen_lamp.light", "home.garage.lamp")),
    device("group", "Night blinds", outputs=("home.bedroom_blind.cover", "home.shed_blind"), **_BLIND),
    device("scene", "Laundry", outputs=(), is_event=True),
    device("helper", "Holiday", outputs=()),
    device("week", "Den week", outputs=(), apple=None, refused=(HASS, APPLE), **_WEEK),
    device("counter", "Visits", values=(3, 4), words=("3", "4"), outputs=(), apple=None, refused=(PAGE, HASS, APPLE)),
)
DIMMED_GROUP = Row(
    "group",
    "Work lamps",
    "home.work_lamps.brightness",
    "home.work_lamps.brightness",
    values=(50, 100),
    words=("50", "100"),
    apple=("BRIGHTNESS", "BRIGHTNESS"),
    outputs=("home.kitchen_lamp.light.brightness",),
)
STOPPED_GROUP = Row(
    "group",
    "Night blinds",
    "home.night_blinds.stop",
    "home.night_blinds.stop",
    is_event=True,
    outputs=("home.shed_blind.stop",),
)

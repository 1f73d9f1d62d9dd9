"""The house of ``kv demo --web``: the configuration of its agents, its board, and an invented past. Pure."""

from __future__ import annotations

import json
import math
import random
from collections.abc import Iterator, Mapping
from datetime import datetime, timedelta
from typing import Any, Final

POWER: Final = "home.heating.power"
VOLTAGE: Final = "home.mains.voltage"
SET_HEATER: Final = "home.set.heater"
DISPUTED: Final = "home.hot_water.target"
ROOMS: Final = ("bedroom", "attic", "living_room")
LIGHTS: Final = ("kitchen", "hall", "porch", "study")
TILES: Final = {
    "home.living_room.temp": "2x2",
    "home.kitchen.light": "1x1",
    "home.hall.light": "1x1",
    POWER: "2x2",
    "home.porch.light": "1x1",
    "home.study.light": "1x1",
    "home.heating.target": "2x1",
    "home.bedroom.temp": "1x1",
    "home.attic.temp": "1x1",
    "home.heating.heater": "1x1",
    "home.heating.mode": "1x1",
    "home.greenhouse.temp": "2x1",
    "home.kitchen.note": "2x1",
    VOLTAGE: "2x1",
}
SETTINGS: Final = {
    "@.history.settings": {"pattern": "home.#", "versions": 20},
    "@.history.web": {"pattern": "web.board.#", "versions": 20},
    "@.about.home.heating.target": {"kind": "setpoint"},
    "@.about.home.heating.mode": {"kind": "choice", "options": ["Comfort", "Eco", "Away"]},
    "@.about.home.kitchen.note": {"kind": "text"},
    "@.about.home.garden.storm": {"kind": "problem", "name": "Storm warning"},
    "@.about.home.living_room.warmer": {"kind": "temperature", "name": "Warmer than the attic"},
    "@.about.home.bedroom.thermostat": {"kind": "setpoint"},
    "@.about.home.bedroom.week": {"kind": "week", "unit": "°C", "role": "setting"},
    "home.bedroom.week": "mon-fri 06:00 21, 08:30 18, 16:30 21, 22:00 17; sat-sun 08:00 21, 23:00 17",
    "web.rooms": ["Living room", "Bedroom", "Kitchen", "Hall"],
    "home.garden.storm": False,
    "home.heating.target": 21.5,
    "home.heating.mode": "Comfort",
    "home.kitchen.note": "The chimney sweep comes on Friday at nine.",
    "web.board.favourites": {"title": "Favourites", "tiles": [{"path": p, "size": size} for p, size in TILES.items()]},
}
SWITCHED_ON: Final = dict.fromkeys((SET_HEATER, "home.set.kitchen", "home.set.study"), True) | {
    "home.living_room.lamp.switch.set": True,
    "home.living_room.lamp.brightness.set": 60,
    "home.living_room.blind.position.set": 40,
}
RULES: Final = {
    "": {"zone": "Europe/Berlin"},
    "hall": {"in": "home.hall", "during": "18:00..23:00", "do": {"light": True}, "else": {"light": False}},
    "frost": {
        "while": "temp < 3",
        "in": "home.greenhouse",
        "do": {"event": {"home.notify": "Frost in the greenhouse"}},
    },
    "storm": {"while": "home.garden.storm", "level": "safety", "do": {"home.living_room.blind.position": 100}},
    "week": {"in": "home.bedroom", "when": "week", "do": {"thermostat": {"expr": "value"}}},
    "difference": {"in": "home.living_room", "compute": {"warmer": "temp - home.attic.temp"}},
}
ADOPTED: Final = {"": {}, "door": {"adopt_device": "door", "dest": "home.hall.door"}}
SITE: Final = {
    "": {"dest": "home.energy"},
    "grid": {"type": "grid", "at": "home.grid", "import_max": 17_000, "feed_max": 10_000},
    "roof": {"type": "pv", "at": "home.pv", "peak": 10_000},
    "battery": {"type": "battery", "at": "home.battery", "capacity": 10, "inverter_max": 10_000},
    "car": {"type": "car", "at": "home.car", "switch_phases": True},
}
PLANNER: Final = {"site": "agent.ems.house", "place": [50.1, 8.7], "buy": "home.tariff.buy", "sell": "home.tariff.sell"}
HEATING: Final = {
    "": {"dest": "home.central_heating", "outside": "home.outside.temp"},
    "pump": {"type": "heat_pump", "at": "home.heat_pump", "max": 60},
    "pellet": {"type": "boiler", "at": "home.pellet", "max": 75, "below": 1},
    "buffer": {"type": "buffer", "at": "home.buffer"},
    "water": {"type": "water", "target": 55},
    "rooms": {"type": "circuit", "at": "home.radiators", "room": "home.living.temp"},
}
NETWORK: Final = {
    "inv.net.lan": {"prefixes": ["192.0.2.0/24"], "gateway": 1},
    **{f"inv.host.{host}": {} for host in ("switch", "attic", "cellar", "hall")},
    **{f"inv.host.switch.p{n}": {} for n in (1, 2, 3)},
    **{f"inv.host.{host}.eth0": {"to": f"switch.p{n}"} for n, host in enumerate(("attic", "cellar", "hall"), 1)},
}


def announcements() -> dict[str, str]:
    """Return the retained MQTT messages of a door sensor, which is adopted, and of a bathroom sensor, which is not."""
    messages: dict[str, Any] = {
        "mqtt.zigbee.door": {"door": "OFF", "battery": 14},
        "mqtt.zigbee.bath": {"temperature": 23.1, "humidity": 61, "battery": 88},
    }
    units = {"temperature": "°C", "humidity": "%", "battery": "%"}
    for device, name, room in (("door", "Front door", "Hall"), ("bath", "Climate sensor", "Bathroom")):
        for field in messages[f"mqtt.zigbee.{device}"]:
            config = {
                "device": {"identifiers": [device], "name": name, "suggested_area": room, "model": "simulated"},
                "unique_id": f"{device}_{field}",
                "device_class": field,
                "state_topic": f"zigbee/{device}",
                "value_template": f"{{{{ value_json.{field} }}}}",
            }
            if field in units:
                config["unit_of_measurement"] = units[field]
            if field == "battery":
                config["entity_category"] = "diagnostic"
            component = "sensor" if field in units else "binary_sensor"
            messages[f"mqtt.homeassistant.{component}.{device}_{field}.config"] = config
    return {path: json.dumps(message) for path, message in messages.items()}


def thermometers(address: str) -> dict[str, Any]:
    """Return the configuration entries of the 1-Wire agent, by name."""
    rooms = {room: {"device": f"28.67452301EF{n:02X}", "dest": f"home.{room}.temp"} for n, room in enumerate(ROOMS)}
    unplugged = {"device": "28.67452301EFFF", "dest": "home.shed.temp", "kind": "temperature"}
    return {"": {"server": address, "interval": 2}, **rooms, "shed": unplugged}


def lights(address: str) -> dict[str, Any]:
    """Return the configuration entries of the KNX agent."""
    rooms = {
        room: {"address": f"1/0/{n}", "state_address": f"1/1/{n}", "dpt": "1.001", "kind": "light"}
        | {"dest": f"home.{room}.light", "src": f"home.set.{room}"}
        for n, room in enumerate(LIGHTS, 1)
    }
    greenhouse = {"address": "4/0/1", "dpt": "9.001", "dest": "home.greenhouse.temp"}
    lamp = {"switch": "1/0/5", "switch_state": "1/1/5", "brightness": "1/0/6", "brightness_state": "1/1/6"}
    blind = {"move": "2/2/1", "stop": "2/2/2", "position": "2/2/3", "position_state": "2/2/4"}
    devices = {
        "lamp": {"light": lamp, "dest": "home.living_room.lamp", "src": True},
        "blind": {"cover": blind, "dest": "home.living_room.blind", "src": True},
    }
    return {"": {"host": address}, "greenhouse": greenhouse, **rooms, **devices}


def meter(address: str) -> dict[str, Any]:
    """Return the configuration entries of the Modbus agent."""
    return {
        "": {"host": address, "interval": 1, "dest": "home.heating"},
        "voltage": {"register": 0, "register_type": "input", "type": "f32", "kind": "voltage", "dest": VOLTAGE},
        "power": {"register": 2, "register_type": "input", "type": "s32", "kind": "power"},
        "heater": {"register": 0, "register_type": "coil", "kind": "switch", "src": SET_HEATER},
    }


def invented_past(readings: Mapping[str, Any], now: datetime) -> Iterator[tuple[datetime, str, float]]:
    """Yield two days of plausible measurements that lead up to the current ones."""
    swings = {path: 1.6 for path in TILES if path.endswith(".temp")} | {POWER: 420.0, VOLTAGE: 1.2}
    for path, swing in swings.items():
        chance = random.Random(path)
        phase, noise = chance.uniform(0, math.tau), 0.0
        for minutes in range(2 * 24 * 60, 0, -2):
            day = minutes / (24 * 60) * math.tau
            noise = 0.93 * noise + chance.gauss(0, 0.012 if path.endswith(".temp") else 0.09)
            wave = math.sin(day + phase) - math.sin(phase) + 0.3 * math.sin(3 * day)
            yield now - timedelta(minutes=minutes), path, round(readings[path] + swing * (wave + noise), 2)

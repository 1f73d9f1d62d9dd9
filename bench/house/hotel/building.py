"""A hotel in which each room has 15 KNX points, 5 Modbus points and 2 rules.

``python -m bench.house.hotel.building FOLDER --rooms 100`` writes its house file.
"""

from __future__ import annotations

import argparse
from collections.abc import Mapping
from dataclasses import dataclass
from pathlib import Path
from typing import Any, Final

import yaml

SMALL: Final = 10
LARGE: Final = 100
"""The numbers of rooms."""
POLL_S: Final = 15
"""The interval of the meters, which is Home Assistant's default."""
METERED: Final = ("power", "energy", "voltage", "current", "frequency")


@dataclass(frozen=True)
class Point:
    """A KNX point that every room has. `state` is its value at the start."""

    main_group: int
    kind: str
    dpt: str
    state: bool | float
    takes_commands: bool = False

    def command_address(self, room: int) -> str:
        """Return the address at which an actuator takes commands."""
        return f"{self.main_group}/0/{room}"

    def state_address(self, room: int) -> str:
        """Return the address at which the device reports, and answers read requests."""
        return f"{self.main_group}/1/{room}"


POINTS: Final = {
    "lamp": Point(1, "light", "1.001", state=False, takes_commands=True),
    "bedside": Point(2, "light", "1.001", state=False, takes_commands=True),
    "mirror": Point(3, "light", "1.001", state=False, takes_commands=True),
    "socket": Point(4, "switch", "1.001", state=False, takes_commands=True),
    "fan": Point(5, "switch", "1.001", state=False, takes_commands=True),
    "heater": Point(6, "switch", "1.001", state=False, takes_commands=True),
    "motion": Point(7, "motion", "1.001", state=False),
    "window": Point(8, "open", "1.001", state=False),
    "balcony": Point(9, "open", "1.001", state=False),
    "minibar": Point(10, "open", "1.001", state=False),
    "temperature": Point(11, "temperature", "9.001", state=21),
    "floor": Point(12, "temperature", "9.001", state=24),
    "humidity": Point(13, "humidity", "9.007", state=45),
    "co2": Point(14, "co2", "9.008", state=600),
    "daylight": Point(15, "illuminance", "9.004", state=200),
}


def house(rooms: int, gateway: str, meters: str, hosts: Mapping[str, Any] | None = None) -> dict[str, Any]:
    """Return the content of the house file. `gateway` and `meters` are each a host with its port."""
    values: dict[str, Any] = {}
    rules: dict[str, Any] = {}
    for room in range(rooms):
        place = f"home.room{room}"
        values |= {f"{place}.{name}": _knx_value(point, room) for name, point in POINTS.items()}
        for kind in METERED:
            values[f"{place}.{kind}"] = {"kind": kind, "modbus.house.meters": {"register": register(room, kind)}}
        rules[f"light{room}"] = {"in": place, "while": "motion", "do": {"lamp": True}, "else": {"lamp": False}}
        rules[f"airing{room}"] = {"in": place, "level": "safety", "while": "window", "do": {"heater": False}}
    agents = {
        "knx": {"host": gateway},
        "modbus.house.meters": {"host": meters, "interval": POLL_S},
        "series": {"pattern": "home.#"},
    }
    return {"zone": "UTC", "hosts": dict(hosts or {"house": {}}), "agents": agents, "values": values, "rules": rules}


def register(room: int, kind: str) -> int:
    """Return the Modbus register of one of a room's readings."""
    return room * len(METERED) + METERED.index(kind)


def write_house(folder: Path, content: Mapping[str, Any]) -> None:
    """Write ``house.yaml`` into a folder, which is created if necessary."""
    folder.mkdir(parents=True, exist_ok=True)
    (folder / "house.yaml").write_text(yaml.safe_dump(dict(content), sort_keys=False))


def _knx_value(point: Point, room: int) -> dict[str, Any]:
    if not point.takes_commands:
        return {"kind": point.kind, "knx": {"address": point.state_address(room), "dpt": point.dpt}}
    binding = {"address": point.command_address(room), "state_address": point.state_address(room), "dpt": point.dpt}
    return {"kind": point.kind, "set": True, "knx": binding}


def main() -> None:
    """Write the house file, for profiling a command on it."""
    parser = argparse.ArgumentParser(description="Write the house file of a hotel.")
    parser.add_argument("folder", type=Path)
    parser.add_argument("--rooms", type=int, default=LARGE)
    parser.add_argument("--gateway", default="127.0.0.1:23671")
    parser.add_argument("--meters", default="127.0.0.1:25020")
    options = parser.parse_args()
    write_house(options.folder, house(options.rooms, options.gateway, options.meters))


if __name__ == "__main__":
    main()

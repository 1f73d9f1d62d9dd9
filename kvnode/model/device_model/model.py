"""Devices and their parts, as :func:`~.finding.find_devices` returns them."""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Mapping
from dataclasses import dataclass
from typing import Any, Final, NamedTuple

from kvnode.core.path import Path
from kvnode.model.kinds import DeviceType
from kvnode.model.point import Point

from .roles import PartRole
from .thermostats import BY_MODE, SETPOINT, has_range, setpoints_in


@dataclass(frozen=True, slots=True)
class Part:
    """A point of a device. `name` is the one that the device's type gives it, or else its path below the device."""

    point: Point
    name: str
    label: str
    role: PartRole

    @property
    def path(self) -> Path:
        """The path of its point."""
        return self.point.path

    def row(self) -> dict[str, Any]:
        """Return the part as JSON."""
        names = {"path": str(self.path), "name": self.name, "label": self.label}
        return names | {"role": str(self.role), "kind": self.point.kind_name}


class DoorWiring(NamedTuple):
    """The parts of a door that a relay moves. The first contact is at its closed end, and a second at its open one."""

    door: Path
    relay: Path
    contacts: tuple[Path, ...]
    travel_s: float


@dataclass(frozen=True, slots=True)
class Device:
    """A thing as its owner knows it. Its `parts` are sorted by importance."""

    path: Path
    type: DeviceType
    name: str
    room: str | None
    main: Part | None
    """The part that stands for the whole. It is never a setting or a diagnostic."""
    parts: tuple[Part, ...]
    is_entrance: bool = False
    """True for an entrance, such as a lock or a garage door."""
    members: tuple[Path, ...] = ()
    """The devices of a group."""
    whole: Path | None = None
    """For a channel, such as one relay of two, the path of the hardware that has it."""
    guesses: tuple[str, ...] = ()
    """The conclusions drawn from its names alone, such as "a valve"."""
    icon: str | None = None
    """The icon that its owner has chosen."""
    needs_confirmation: bool = False
    is_for_adults: bool = False
    wiring: DoorWiring | None = None
    openers: tuple[tuple[Path, object], ...] = ()
    """Its parts that make a rule open an entrance, each with the value that does so. None stands for any."""
    is_hidden: bool = False
    """True if its owner wants no tile for it."""

    @property
    def is_everyday(self) -> bool:
        """True if the device belongs in rooms and pickers."""
        return self.main is not None

    def part(self, name: str) -> Part | None:
        """Return the part with this name, such as ``brightness``."""
        return next((part for part in self.parts if part.name == name), None)

    @property
    def has_range(self) -> bool:
        """True for a thermostat with one setpoint for heating and one for cooling."""
        return self.type.name == "climate" and has_range([part.name for part in self.parts])

    def controls(self, kind: str | None) -> list[Part]:
        """Return the controls of one kind."""
        return [part for part in self.parts if part.role is PartRole.CONTROL and part.point.kind_name == kind]

    def setpoints(self, mode: object = None) -> list[Part]:
        """Return the setpoints that count in a mode, or all of them if their names do not say what they are for."""
        by_name = {part.name: part for part in self.parts}
        return [by_name[name] for name in setpoints_in(mode, by_name)] or self.controls(SETPOINT)

    def row(self) -> dict[str, Any]:
        """Return the device as JSON."""
        row: dict[str, Any] = {
            "path": str(self.path),
            "type": self.type.name,
            "name": self.name,
            "room": self.room,
            "main": None if self.main is None else str(self.main.path),
            "entrance": self.is_entrance,
            "members": [str(member) for member in self.members],
            "whole": None if self.whole is None else str(self.whole),
            "parts": [part.row() for part in self.parts],
        }
        if self.has_range:
            row["setpoints"] = {mode: [part.name for part in self.setpoints(mode)] for mode in (*BY_MODE, "other")}
        return row


class Devices(Mapping[Path, Device]):
    """The devices of a house, in the order of their paths."""

    def __init__(self, devices: Iterable[Device]) -> None:
        self._by_path: Final = {device.path: device for device in sorted(devices, key=lambda one: one.path.key)}
        self._owners: Final = {part.path: device for device in self._by_path.values() for part in device.parts}
        self._by_room: Final[dict[str, list[Device]]] = {}
        for device in self._by_path.values():
            if device.room is not None:
                self._by_room.setdefault(room_key(device.room), []).append(device)

    def __getitem__(self, path: Path) -> Device:
        return self._by_path[path]

    def __iter__(self) -> Iterator[Path]:
        return iter(self._by_path)

    def __len__(self) -> int:
        return len(self._by_path)

    @property
    def rooms(self) -> list[str]:
        """The names of the rooms."""
        return [str(devices[0].room) for devices in self._by_room.values()]

    def owner(self, point: Path) -> Device | None:
        """Return the device that a point is a part of."""
        return self._owners.get(point)

    def members_of(self, group: Device) -> list[Device]:
        """Return the single devices of a group, also those of the groups within it."""
        seen = {group.path: group}
        waiting = list(group.members)
        while waiting:
            member = self.get(waiting.pop(0))
            if member is not None and member.path not in seen:
                seen[member.path] = member
                waiting += member.members
        return [device for device in seen.values() if not device.members and device is not group]

    def in_room(self, room: str) -> list[Device]:
        """Return the devices of a room. ``living_room`` also finds "Living room"."""
        return list(self._by_room.get(room_key(room), ()))

    def label(self, point: Path) -> str:
        """Name a point for people: by its device, and by its own label unless it is the main part."""
        device = self.owner(point)
        if device is None:
            return str(point)
        part = next(part for part in device.parts if part.path == point)
        is_whole = part is device.main or len(device.parts) == 1
        return device.name if is_whole else f"{device.name}, {part.label}"


def room_key(room: str) -> str:
    """Reduce the name of a room to the form in which rooms are compared."""
    return " ".join(room.casefold().replace("_", " ").split())

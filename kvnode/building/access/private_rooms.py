"""Finds the places that a guest may use although the family may not, such as a holiday flat. Pure.

The family's exceptions apply to guests, so that a camera in the hall stays hidden. But if the family is kept out of a
whole room, the owner who invites a guest to that room means the guest to use it.

This is decided once, at the invitation, and stored with the visit. The family can move devices between rooms, and must
not open anything to a guest by doing so.
"""

from __future__ import annotations

from collections.abc import Iterator, Sequence

from kvnode.core.path import Path
from kvnode.model.device_model import Device, PartRole, find_devices
from kvnode.model.device_model.model import room_key
from kvnode.model.household import Household
from kvnode.security.rights import WRITE, Rights, Rule, is_excepted, place_of

from .device_rights import DeviceRights


def is_for_guests(device: Device) -> bool:
    """Return True if a guest of its room can use a device."""
    return device.is_everyday and not (device.is_entrance or device.is_for_adults or device.type.name == "person")


def commands_of(device: Device) -> list[Path]:
    """Return the paths at which a device's controls are set."""
    return [part.point.command or part.path for part in device.parts if part.role is PartRole.CONTROL]


def can_use(rights: Rights, device: Device) -> bool:
    """Return True if the rights cover a device's main value, and one of its controls if it has any."""
    if device.main is None or not rights.reads(device.main.path):
        return False
    commands = commands_of(device)
    return not commands or any(rights.may(command, WRITE) for command in commands)


def private_paths(household: Household, of_family: Sequence[Rule], rooms: Sequence[str]) -> tuple[Path, ...]:
    """Return the paths that a visit to these rooms opens."""
    family = DeviceRights(Rights(rule._replace(on_devices=True) for rule in of_family), lambda: household)
    devices = find_devices(household.points)
    paths: list[Path] = []
    for room in rooms:
        usual = [device for device in devices.in_room(room) if is_for_guests(device)]
        controls = [device for device in usual if commands_of(device)]
        if not any(can_use(family, device) for device in controls):
            for device in controls:
                paths += _outermost_place(of_family, device)
        for device in usual:
            paths += _places_named_after(room, of_family, device)
    return tuple(dict.fromkeys(paths))


def _excepted_places(rules: Sequence[Rule], device: Device) -> list[Path]:
    """Return the paths of the exceptions that cover a device, the shortest first."""
    exceptions = [exception for rule in rules for exception in rule.except_]
    covering = [
        exception for exception in exceptions if any(is_excepted(exception, part.path) for part in device.parts)
    ]
    return sorted(filter(None, map(place_of, covering)), key=len)


def _outermost_place(rules: Sequence[Rule], device: Device) -> list[Path]:
    """Return the widest exception that covers a device, or else the widest branch that no rule names."""
    places = _excepted_places(rules, device)
    if not places:
        branches = [Path(device.path[:size]) for size in range(1, len(device.path) + 1)]
        places = [branch for branch in branches if not any(rule.pattern.prefix.is_below(branch) for rule in rules)]
    return places[:1] or [device.path]


def _places_named_after(room: str, rules: Sequence[Rule], device: Device) -> Iterator[Path]:
    """Yield an exception like ``home.flat`` for the room Flat, even if that room also has devices of the family."""
    for place in _excepted_places(rules, device):
        if len(place) < len(device.path) and room_key(str(place[-1])) == room_key(room):
            yield place

"""Finds the values that a name stands for in a room, such as ``lamp`` or ``window`` with ``in: Hall``. Pure."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import replace
from typing import Final, NamedTuple

from kvagents.framework.toolbox.text import underscored
from kvnode.core.path import Path
from kvnode.data.text.spelling import did_you_mean
from kvnode.model.device_model import Device, Part
from kvnode.model.device_model.lookup import shown_part
from kvnode.model.device_model.thermostats import RANGE
from kvnode.model.device_model.types import opening_of, types_called
from kvnode.model.kinds import kinds

HOME: Final = "home"
_KINDS: Final = {
    "motion": ("motion", "presence"),
    "presence": ("motion", "presence"),
    "window": ("open",),
    "door": ("open",),
    "temp": ("temperature",),
    "lux": ("illuminance",),
    "sunlight": ("illuminance",),
    "wind": ("wind_speed",),
}
"""The names that find other kinds than their own."""
_COLLECTIVE: Final = ("motion", "presence", "window", "door", "leak", "smoke")
"""These find all such sensors, even if one of them has that name."""


class Match(NamedTuple):
    """A device, with the part that a name finds. With `is_whole`, the name means the device as such."""

    device: Device
    part: Part
    is_whole: bool = False

    @property
    def takes_commands(self) -> bool:
        """True if the name can be set."""
        part = self.device.main if self.is_whole else self.part
        return part is not None and part.point.command is not None


class Room:
    """The `devices` of the room `name`."""

    def __init__(self, name: str, devices: Sequence[Device]) -> None:
        self.name: Final = name
        self._devices: Final = [device for device in devices if device.is_everyday]
        self.path: Final = Path((HOME, _folded(name)) if name[:1].isupper() else (name,))
        """The parent of the plain values for which a name stands if it finds no device."""
        sources = (part.point.source for device in devices for part in device.parts)
        self.has_hardware: Final = any(source is not None and source.device is not None for source in sources)

    def find(self, name: str, *, to_set: bool = False) -> list[Match]:
        """Resolve a type, a device's name, a kind, or a word of a name. ``NAME.PART`` finds a part of the result."""
        first, _, part_name = name.casefold().partition(".")
        for search in (self._by_type, self._by_name, self._by_kind, self._by_word, self._by_path):
            matches = search(first)
            if part_name:
                parts = ((match.device, match.device.part(part_name)) for match in matches)
                matches = [Match(device, part) for device, part in parts if part is not None]
            if to_set:
                matches = [match for match in matches if match.takes_commands]
            if matches:
                return [match for match in matches if not match.device.members] or matches
        return []

    def needs_name(self, device: Device, name: str) -> bool:
        """Return True if `name`, which finds this device, might not find it if the device were called otherwise."""
        alone = Room(self.name, [replace(device, name="")])
        return bool(device.guesses) or not alone.find(name)

    def lacks(self, name: str) -> str:
        """Say that a name finds nothing."""
        names = sorted({self._own_name(device) for device in self._devices})
        return f"{self.name} has no {name}{did_you_mean(name, names) or f'; it has {listed(names)}'}"

    def missing_part(self, name: str) -> str | None:
        """Describe the mistake if ``NAME.PART`` finds devices, none of which has that part."""
        first, _, part = name.partition(".")
        devices = [match.device for match in self.find(first)] if part and not self.find(name) else []
        if not devices:
            return None
        parts = sorted({one.name for device in devices for one in device.parts})
        return f"{devices[0].path} has no {part}{did_you_mean(part, parts) or f'; it has {listed(parts)}'}"

    def _by_type(self, name: str) -> list[Match]:
        types = types_called(name)
        # A blind that is an entrance opens only for its own name.
        devices = (one for one in self._devices if one.type.name in types and one.is_entrance <= one.type.is_entrance)
        matches = _wholes(list(devices))
        named = [match for match in matches if name in self._names(match.device)]
        return named if named and "light" not in types else matches

    def _by_name(self, name: str) -> list[Match]:
        if name in _COLLECTIVE and self._by_kind(name):
            return []
        return _wholes([device for device in self._devices if name in self._names(device)])

    def _by_kind(self, name: str) -> list[Match]:
        wanted = _KINDS.get(name, (name,) if name in kinds() else ())
        matches = [
            Match(device, part)
            for device in self._devices
            for part in device.parts
            if part.point.kind_name in wanted and part.role.is_everyday
            if device.type.name != "person" and (part.point.command is None or not device.is_entrance)
        ]
        if name in ("window", "door"):
            return [match for match in matches if opening_of(match.device) in (name, None)]
        if all(match.part.point.kind and match.part.point.kind.type == "boolean" for match in matches):
            return matches
        mains = [match for match in matches if match.part is match.device.main and match.part.name not in RANGE]
        return mains or matches  # a thermometer comes first

    def _by_word(self, name: str) -> list[Match]:
        if name in _KINDS:  # "Window blind" is not a window
            return []
        words = {name, "doorbell"} if name == "bell" else {name}
        return _wholes([device for device in self._devices if words & set(_folded(device.name).split("_"))])

    def _by_path(self, name: str) -> list[Match]:
        """Find a device by the name from which its path was made, so that a new name stops no rule."""
        if name in _KINDS:
            return []
        return _wholes([device for device in self._devices if f"_{name}_" in f"_{_folded(str(device.path[-1]))}_"])

    def _names(self, device: Device) -> set[str]:
        return {str(device.path[-1]).casefold(), _folded(device.name), self._own_name(device)}

    def _own_name(self, device: Device) -> str:
        return _folded(device.name).removeprefix(f"{_folded(self.name)}_")


def _wholes(devices: Sequence[Device]) -> list[Match]:
    parts = ((device, shown_part(device)) for device in devices)
    return [Match(device, part, is_whole=True) for device, part in parts if part is not None]


def _folded(text: str) -> str:
    return underscored(text.casefold())


def listed(names: Sequence[str], most: int = 12) -> str:
    """Join the first few names for a message."""
    return ", ".join(names[:most]) + (", ..." if len(names) > most else "") or "no device for everyday use"

"""Finds the device at one path, without looking at the rest of the house."""

from __future__ import annotations

from typing import Any, Final

from kvnode.core.path import Path
from kvnode.model.point import Descriptions
from kvnode.model.sources import ACTION

from .doors import POSITION, TRIGGER, is_for_door
from .finding import devices_among
from .functions import FUNCTIONS
from .model import Device, Devices, Part
from .thermostats import SETPOINT

_NO_DEVICES: Final = Devices(())


class DeviceLookup:
    """Answers questions about single paths from the points below them. Tell it of each change with :meth:`note`."""

    def __init__(self, points: Descriptions) -> None:
        self._points: Final = points
        self._children: Final[dict[Path, set[Path]]] = {}
        """For each path, the children at or below which there is a source or an annotation."""
        self._found: Final[dict[Path, Devices]] = {}

    def note(self, path: Path) -> None:
        """Take into account that the source or the annotation of a path has changed."""
        self._found.clear()
        while path:
            parent = path.parent
            siblings = self._children.setdefault(parent, set())
            if path in self._points.sources or path in self._points.abouts or path in self._children:
                if path in siblings:  # so all above it are listed too
                    return
                siblings.add(path)
            else:
                siblings.discard(path)
            if not siblings:
                del self._children[parent]
            path = parent

    def may_have_device(self, path: Path) -> bool:
        """Return False if no device can be at `path` or directly above it, as for each raw MQTT message."""
        parent = path.parent
        return parent in self._children or parent in self._points.sources

    def is_provided(self, top: Path) -> bool:
        """Return True if an agent provides a value at or below a path."""
        return any(path in self._points.sources for path in self._points_in(top))

    def owner(self, point: Path) -> Device | None:
        """Return the device of a point, as far as its parts lie beside or below that point."""
        return self._below(point.parent).owner(point) or self._below(point).owner(point)

    def part_at(self, path: Path) -> Part | None:
        """Return the part that a path stands for although it lies elsewhere: ``lamp``, or ``lamp.brightness``."""
        if not path or path in self._points.sources or not self.may_have_device(path):
            return None
        if (device := self._below(path).get(path)) is not None:
            return None if _is_own_switch(device) else shown_part(device)
        above = None if self._points.is_point(path) else self.device_above(path)
        return None if above is None or path[-1] not in above.type.parts else above.part(str(path[-1]))

    def commanded(self, path: Path, value: Any, mode: object = None) -> Path:
        """See :meth:`Points.commanded`."""
        relay = self._points.sources.get(path)  # a door may have its relay at its own path
        if relay is not None and is_for_door(value, relay_is_action=relay.accepts == ACTION):
            position = self._points.sources.get(path / (POSITION,))
            if position is not None and position.relay == path:
                return path / (POSITION,)
        parts = self.candidates(path, value, mode)
        if len(parts) != 1 or parts[0].point.command is None:
            return path
        return parts[0].path

    def candidates(self, path: Path, value: Any, mode: object = None) -> list[Part]:
        """Return the parts that a command for a path may be meant for, if they lie elsewhere."""
        part = self.part_at(path)
        if part is None:
            thermostat = self.thermostat_at(path)
            return [] if thermostat is None else thermostat.setpoints(mode)
        device = self._below(path).get(path)
        return [part] if device is None else commanded_parts(device, value, mode)

    def thermostat_at(self, path: Path) -> Device | None:
        """Return the thermostat that a path stands for, as ``hall`` and ``hall.setpoint`` may."""
        if not path or path in self._points.sources or not self.may_have_device(path):
            return None
        is_part = path[-1] == SETPOINT and not self._points.is_point(path)
        device = self.device_above(path) if is_part else self._below(path).get(path)
        return device if device is not None and device.type.name == "climate" else None

    def device_above(self, path: Path) -> Device | None:
        """Return the device directly above a path, if an agent provides it and the names of its parts are fixed."""
        device = self._below(path.parent).get(path.parent)
        sources = [] if device is None else [part.point.source for part in device.parts if part.point.source]
        if device is None or not sources:
            return None
        is_declared = any(source.device is not None and source.device.type for source in sources)
        return device if is_declared or device.type.name in FUNCTIONS else None

    def declared_parts(self, path: Path) -> list[Part]:
        """Return the parts that agents declare as the device at `path`: only its controls, if it has any."""
        parts = []
        for device in self._below(path).values():
            for part in device.parts:
                declared = part.point.source.device if part.point.source else None
                if declared is not None and path in (declared.path, declared.whole):
                    parts.append(part)
        controls = [part for part in parts if part.role.is_everyday and part.point.command is not None]
        return sorted(controls or parts, key=lambda part: part.path.key)

    def _below(self, top: Path) -> Devices:
        if top not in self._children and top not in self._points.sources:
            return _NO_DEVICES
        if top not in self._found:
            self._found[top] = _NO_DEVICES if self._is_house(top) else devices_among(self._points, self._points_in(top))
        return self._found[top]

    def _is_house(self, top: Path) -> bool:
        """Return True for the root, and for a path such as ``home`` that nothing declares to be a device."""
        if len(top) > 1 or not top:
            return not top
        about = self._points.abouts.get(top)
        if top in self._points.sources or (about is not None and (about.type or about.kind)):
            return False
        sources = map(self._points.sources.get, self._points_in(top))
        return not any(one and one.device and top in (one.device.path, one.device.whole) for one in sources)

    def _points_in(self, top: Path) -> list[Path]:
        found, waiting = [], [top]
        while waiting:
            found.append(path := waiting.pop())
            waiting += self._children.get(path, ())
        return [path for path in found if self._points.is_point(path)]


def _is_own_switch(device: Device) -> bool:
    """Return True for a light or a fan whose switch can only be the plain value at its path."""
    is_declared = any(part.point.source and part.point.source.device for part in device.parts)
    return device.type.name in ("light", "fan") and device.part("switch") is None and not is_declared


def shown_part(device: Device) -> Part | None:
    """Return the part that says what a device does. The relay of a door does not say whether it is open."""
    is_trigger = device.main is not None and device.main.name == TRIGGER
    return (device.part("contact") if is_trigger else None) or device.main


def commanded_parts(device: Device, value: Any, mode: object = None) -> list[Part]:
    """Return the parts that a command for the whole device may be meant for. `value` is None if it is not known yet."""
    main = device.main
    if main is None:
        return []
    if device.type.name == "climate":
        return _of_thermostat(device, main, value, mode)
    if device.type.name in FUNCTIONS and main.name not in device.type.parts:
        return device.controls(main.point.kind_name) or [main]
    return [main]


def _of_thermostat(device: Device, main: Part, value: Any, mode: object) -> list[Part]:
    selector = device.part("mode")
    is_number = type(value) in (int, float) or (isinstance(value, str) and value.lstrip("+- ")[:1].isdigit())
    if is_number or selector is None:
        return device.setpoints(mode) or [selector or main]
    if value is None and selector.path.parent != device.path:
        return [main]
    return [selector]

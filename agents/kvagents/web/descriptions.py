"""Devices and points as pages get them. Pure."""

from __future__ import annotations

from typing import Any, Final

from kvagents.web.icons import icon_of
from kvnode.core.path import Path
from kvnode.data.text.value_text import to_data
from kvnode.model.about import About
from kvnode.model.device_model import Device, Devices, Part
from kvnode.model.device_model.finding import devices_among
from kvnode.model.device_model.roles import is_reported
from kvnode.model.points import Point, Points
from kvnode.model.units import conversion

_SAMPLES: Final = {
    Path(("home", "hall", "motion")): About(kind="motion", name="Motion", area="Hall"),
    Path(("home", "hall", "lamp")): About(kind="light", name="Ceiling", area="Hall"),
}
"""The values that ``kv init`` writes for a first try."""


def device_row(device: Device) -> dict[str, Any]:
    """Return the row of a device, with the description of each part."""
    parts = [part.row() | {"point": _description(device, part)} for part in device.parts]
    main = device.parts[0].point
    is_sample = main.source is None and main.about == _SAMPLES.get(main.path)
    return device.row() | {"icon": icon_of(device), "sample": is_sample, "hidden": device.is_hidden, "parts": parts}


def describe(points: Points, devices: Devices, path: Path) -> dict[str, Any] | None:
    """Return the meaning of a value and its place in its device, or None if nothing is known about it."""
    device = devices.owner(path)
    if device is None and _is_annotated(points, path):
        device = lone_device(points, path)
    if device is None:
        return None
    return next(_description(device, part) for part in device.parts if part.path == path)


def lone_device(points: Points, path: Path) -> Device | None:
    """Return the device that a value without a description would be."""
    return devices_among(points, [path]).owner(path)


def _is_annotated(points: Points, path: Path) -> bool:
    return any(path[:size] in points.abouts for size in range(1, len(path) + 1)) or bool(points.limits(path))


def _shown(point: Point) -> dict[str, Any] | None:
    """Return the unit that a point's owner has chosen, with the line that converts its values."""
    if point.shown_unit is None:
        return None
    convert = conversion(point.unit, point.shown_unit) or float
    return {"unit": point.shown_unit, "scale": float(f"{convert(1) - convert(0):.10g}"), "offset": convert(0)}


def _description(device: Device, part: Part) -> dict[str, Any]:
    point = part.point
    is_whole = part is device.main or len(device.parts) == 1
    fields = {
        "device": str(device.path),
        "name": device.name if is_whole else part.label,
        "area": device.room if is_whole else device.name,
        "part": part.name,
        "role": str(part.role),
        "entrance": device.is_entrance or None,
        "opens": [value for path, value in device.openers if path == part.path] or None,
        "confirm": device.needs_confirmation or None,
        "adults": device.is_for_adults or None,
        "reported": (point.source is None and is_reported(point)) or None,
        "kind": point.kind_name,
        "group": point.is_group or None,
        "unit": point.unit,
        "shown": _shown(point),
        "min": point.min,
        "max": point.max,
        "step": point.step,
        "digits": point.digits,
        "options": list(point.options) or None,
        "event": point.is_event or None,
        "source": None if point.source is None else to_data(point.source.value()),
    }
    return {key: value for key, value in fields.items() if value is not None}

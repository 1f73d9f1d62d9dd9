"""The role of a point in its device."""

from __future__ import annotations

import re
from collections.abc import Mapping
from enum import StrEnum
from typing import Final

from kvnode.core.path import Path
from kvnode.model.about import About
from kvnode.model.point import Point

GATEWAY: Final = "gateway"
_GATEWAY_MODEL: Final = re.compile(r"(?i)(\w+ )?(bridge|coordinator)")
_MAINTENANCE: Final = frozenset({"restart", "identify", "update", "firmware"})
"""The device classes of buttons that service a device."""
_DETECTED: Final = frozenset({"leak", "smoke", "problem", "open", "motion"})
_SCRATCH: Final = ("home", "automation")
"""Imported rules keep their intermediate results here."""


class PartRole(StrEnum):
    """The purpose of a part. Controls and readings are in everyday use."""

    CONTROL = "control"
    READING = "reading"
    SETTING = "setting"
    DIAGNOSTIC = "diagnostic"

    @property
    def is_everyday(self) -> bool:
        """True for a control or a reading."""
        return self in (PartRole.CONTROL, PartRole.READING)


def role_of(point: Point, abouts: Mapping[Path, About]) -> PartRole:
    """Return the role of a point. Of the `abouts`, only that of its declared device is needed."""
    takes_commands = point.command is not None
    stated = point.about.role or (point.source.category if point.source else None)
    if stated in (PartRole.SETTING, PartRole.DIAGNOSTIC):
        return PartRole(stated)
    if point.about.role not in (PartRole.CONTROL, PartRole.READING) and _is_technical(point, abouts):
        return PartRole.SETTING if takes_commands and point.source is not None else PartRole.DIAGNOSTIC
    return PartRole.CONTROL if takes_commands and stated != PartRole.READING else PartRole.READING


def is_reported(point: Point) -> bool:
    """Return True if a value comes from a device, or from a script or a rule that stands in for a sensor."""
    if point.source is not None:
        return point.source.set != point.path
    if point.about.role is not None:
        return point.about.role == PartRole.READING
    return point.kind_name in _DETECTED


def is_of_gateway(point: Point, abouts: Mapping[Path, About]) -> bool:
    """Return True for a point of a gateway itself, such as Zigbee2MQTT's "permit join"."""
    device = point.source.device if point.source else None
    if device is None:
        return False
    stated = abouts.get(device.path, About()).type or device.type
    return stated == GATEWAY if stated else _GATEWAY_MODEL.fullmatch(device.model or "") is not None


def _is_technical(point: Point, abouts: Mapping[Path, About]) -> bool:
    source = point.source
    if source is None:
        return point.kind_name == "signal" or (point.path[:2] == _SCRATCH and not point.about.area)
    is_bookkeeping = point.kind_name is None and source.agent.startswith("ems/")  # the Energy page has these totals
    is_marked = source.category is not None or source.device_class in _MAINTENANCE or point.kind_name == "signal"
    return is_bookkeeping or is_marked or is_of_gateway(point, abouts)

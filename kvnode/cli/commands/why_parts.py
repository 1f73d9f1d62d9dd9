"""Chooses the other parts of a device that ``kv why`` explains too, such as the brightness of a lamp that is on."""

from __future__ import annotations

from collections.abc import Iterable
from datetime import timedelta
from typing import TYPE_CHECKING, Any, Final

from kvnode.client.points import load_subtree
from kvnode.core.path import Path
from kvnode.data.subtrees import ABOUT, SOURCES
from kvnode.model.causes import Attribution, Reason
from kvnode.model.device_model.finding import find_devices
from kvnode.model.device_model.roles import PartRole
from kvnode.model.kinds import device_types
from kvnode.model.points import Points, may_be_part
from kvnode.model.sources import ACTION

if TYPE_CHECKING:
    from kvnode.client import Client
    from kvnode.model.device_model.model import Device, Part

MOST_PARTS: Final = 8
ONE_ACT: Final = timedelta(seconds=2)
"""Changes by one author within this time need only one explanation."""
_DEPTH: Final = 2
_SWITCHED: Final = ("light", "fan")
"""The types of devices whose other parts have no effect while they are off."""


async def device_at(client: Client, path: Path) -> Device | None:
    """Return the device that a point is a part of. Only the entries around the point are read."""
    if not path or path[0] == "@":
        return None
    points = Points()
    await load_subtree(client, points, SOURCES / path, 0)
    source = points.sources.get(path)
    if source is not None and source.device is not None:
        top = source.device.whole or source.device.path
    elif len(path) > 1 and may_be_part(path, device_types().values()):
        top = path.parent
    else:
        top = path
    await load_subtree(client, points, SOURCES / top, _DEPTH)
    await load_subtree(client, points, ABOUT / top, _DEPTH)
    return find_devices(points).owner(path)


def other_controls(device: Device, path: Path) -> list[Part]:
    """Return the parts beside `path` that are set in everyday use, and keep their value. The main one comes first."""
    relay = None if device.wiring is None else device.wiring.relay
    controls = [part for part in device.parts if part.role is PartRole.CONTROL and not _is_action(part)]
    if all(part.path != path for part in controls):
        return []
    return [part for part in controls if part.path not in (path, relay)][:MOST_PARTS]


def label_of(part: Part) -> str:
    """Name a part within a sentence."""
    return part.name.replace("_", " ")


def _is_action(part: Part) -> bool:
    source = part.point.source
    return part.point.is_event or (source is not None and source.accepts == ACTION)


def is_switched_off(device: Device, path: Path, value: Any) -> bool:
    """Return True if this value of a part means that the other parts have no effect."""
    is_main = device.main is not None and device.main.path == path
    return is_main and device.type.name in _SWITCHED and value is False


def is_news(origin: Attribution, told: Iterable[Attribution]) -> bool:
    """Return True if a cause is known, and is not one of those `told` already."""
    return origin.reason not in (Reason.UNKNOWN, Reason.MEMBERS) and not any(_is_one_act(origin, it) for it in told)


def _is_one_act(first: Attribution, second: Attribution) -> bool:
    if (first.reason, first.by, first.user) != (second.reason, second.by, second.user):
        return False
    return first.time is None or second.time is None or abs(first.time - second.time) < ONE_ACT

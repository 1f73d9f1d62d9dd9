"""Recognises the commands that may let someone in. Pure.

Rights, the devices' agents and the clients all judge by this.
"""

from __future__ import annotations

from typing import Any, Final

from kvnode.core.path import Path
from kvnode.model.holds import AUTOMATIC

from .model import Device, Part
from .roles import PartRole

OPENING_S: Final = 10.0
"""A person's command that may open an entrance is sent within this time, or never. Later, they may have left."""


def is_awaited(author: str) -> bool:
    """Return False for the commands of rules and controllers. A child's are marked as a program's, so those count."""
    return not author.startswith(AUTOMATIC)


def is_opener(device: Device | None, point: Path) -> bool:
    """Return True if some command for this point of a device may open an entrance."""
    if device is None or not device.is_entrance:
        return False
    return any(can_open(part) for part in device.parts if part.path == point)


def can_open(part: Part) -> bool:
    """Return False for a part of an entrance that only stops or shuts it, and for its lamp and its settings."""
    is_lamp = part.point.kind_name in ("light", "brightness")
    return part.role is PartRole.CONTROL and part.name not in ("stop", "close") and not is_lamp


def shuts(kind: str | None, value: Any) -> bool:
    """Return True for a value that locks a lock, or shuts a door."""
    return value is True if kind == "lock" else kind == "cover" and bool(value == 0)


def opens(kind: str | None, value: Any) -> bool:
    """Return False if a value for an opener of this kind shuts or arms the entrance, or releases its relay."""
    if kind in ("move", "switch"):
        return value is not (kind == "move")  # a move of true is "down"
    return not shuts(kind, value) and not (isinstance(value, str) and value.startswith("armed"))

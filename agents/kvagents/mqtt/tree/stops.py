"""Finds the button that the word ``stop`` presses, in a message for the position, movement or tilt of a device. Pure.

Home Assistant has no topic for stopping. It sends the word to the topic that opens and closes a cover, and to that of
its tilt. It offers to stop every tilt, whether the blind can or not, and no discovery key turns that off.
"""

from __future__ import annotations

from typing import Final, NamedTuple

from kvagents.framework.planning.profiles import TILT
from kvnode.core.path import Path
from kvnode.model.groups import STOP
from kvnode.model.points import Points

_WORD: Final = STOP.encode()
_TRAVELLING_TYPES: Final = ("cover", "door", "valve")
_TRAVELLING_PARTS: Final = ("position", "move", TILT)


class StopRequest(NamedTuple):
    """A request to stop the device or group at `target`. `button` is None if it cannot stop."""

    target: Path
    button: Path | None
    is_for_tilt: bool

    @property
    def is_ignored(self) -> bool:
        """True if there is nothing to do, and the sender could not have known."""
        return self.button is None and self.is_for_tilt


def is_stop_word(payload: bytes) -> bool:
    """Return True for ``stop`` in any case."""
    return len(payload) == len(_WORD) and payload.lower() == _WORD


def stop_request(points: Points, path: Path) -> StopRequest | None:
    """Return what the word means for the point or group at `path`, or None if that does not travel."""
    group = points.group(path)
    if group is None:
        return _for_device(points, path)
    is_part = not points.point(path).about.members
    is_for_tilt = is_part and path[-1] == TILT
    if group.kind not in ("cover", "move") and not is_for_tilt:
        return None
    top = path.parent if is_part else path
    buttons = points.group(top / (STOP,))
    can_stop = buttons is not None and bool(buttons.points)
    return StopRequest(top, top / (STOP,) if can_stop else None, is_for_tilt)


def _for_device(points: Points, path: Path) -> StopRequest | None:
    device = points.owner(path)
    if device is None or device.type.name not in _TRAVELLING_TYPES:
        return None
    name = next(part.name for part in device.parts if part.path == path)
    if name not in _TRAVELLING_PARTS:
        return None
    button = device.part(STOP)
    if button is None or button.point.command is None:
        return StopRequest(device.path, None, name == TILT)
    return StopRequest(device.path, button.path, name == TILT)

"""The paths that a guest's rooms stand for.

A guest has no grant, so whatever does not know the devices, such as a broker or an older node, allows them nothing.
"""

from __future__ import annotations

from typing import Final

from kvnode.core.path import Path, PathError
from kvnode.model.holds import HOLDS
from kvnode.model.outcomes import COMMANDS
from kvnode.model.sources import STATUS
from kvnode.security.rights import READ, Rights, Visit

from .device_index import DESCRIPTIONS, DeviceIndex
from .household import BRANCH_DEPTH, is_open_to

_RECORDERS: Final = (("series",), ("akumuli",))
"""A client finds the agents that know the past by their statuses."""


class GuestRights(Rights):
    """A guest's rights. They remember their answers, so replace them when the devices change."""

    def __init__(self, rights: Rights, visit: Visit, index: DeviceIndex) -> None:
        super().__init__(rights.rules, of_family=rights.of_family, visit=visit)
        self._visit: Final = visit
        self._index: Final = index

    def _allows(self, path: tuple[str | int, ...], mode: str) -> bool:
        if super()._allows(path, mode):
            return True
        try:
            checked = Path(path)
        except PathError:
            return False
        if path[:1] != ("@",):
            return self._is_in_rooms(checked)
        return mode == READ and self._concerns_rooms(checked)

    def _is_in_rooms(self, path: Path) -> bool:
        """Return True for a point of one of the guest's devices, and for the path of its commands."""
        household = self._index.household
        points = household.commanded_at(path) or [path]
        devices = [household.devices_around(point).owner(point) for point in points]
        return all(device is not None and is_open_to(self._visit, device) for device in devices)

    def _concerns_rooms(self, entry: Path) -> bool:
        if entry[:2] in DESCRIPTIONS:
            return self._leads_to_rooms(Path(entry[2:]))
        if entry[:2] == COMMANDS:
            return self._is_in_rooms(Path(entry[4:]))
        if entry[:2] == HOLDS:
            return self._is_in_rooms(Path(entry[2:-1]))
        if entry.is_below(STATUS) and entry[len(STATUS) :][:1] in _RECORDERS:
            return len(entry) >= len(STATUS) + 2
        if entry[:-2] == STATUS:
            provided = self._index.household.configured_below(("agent", *entry[-2:]))
            return any(map(self._is_in_rooms, provided))
        return False

    def _leads_to_rooms(self, path: Path) -> bool:
        """Return True at and above the guest's points: a device takes its name and its room from there."""
        household = self._index.household
        if path in household.points.sources:
            return self._is_in_rooms(path)
        if len(path) < BRANCH_DEPTH and not household.points.is_point(path):
            return True
        devices = [device for device in household.devices_around(path).values() if is_open_to(self._visit, device)]
        return any(part.path.is_below(path) for device in devices for part in device.parts)


def with_rooms(rights: Rights, index: DeviceIndex) -> Rights:
    """Add the devices of their rooms to the rights of a guest. Those of anyone else are returned as they are."""
    return rights if rights.visit is None else GuestRights(rights, rights.visit, index)

"""The paths that a guest's rooms stand for.

A guest has no grant, so whatever does not know the devices, such as a broker or an older node, allows them nothing.
The rooms give a guest nothing that the family may not read or write, except as :mod:`.private_rooms` has decided.
"""

from __future__ import annotations

from collections.abc import Callable
from typing import Final

from kvnode.core.path import Path, PathError
from kvnode.model.holds import HOLDS
from kvnode.model.household import BRANCH_DEPTH, Household
from kvnode.model.outcomes import COMMANDS
from kvnode.model.sources import STATUS
from kvnode.security.rights import READ, Elements, Rights, Visit

from .device_index import DESCRIPTIONS
from .device_rights import DeviceRights, with_devices
from .household import is_open_to

_RECORDERS: Final = (("series",), ("akumuli",))
"""A client finds the agents that know the past by their statuses."""


class GuestRights(DeviceRights):
    """A guest's rights. They remember their answers, so replace them when the devices change."""

    def __init__(self, rights: Rights, visit: Visit, household: Callable[[], Household]) -> None:
        super().__init__(rights, household)
        self._visit: Final = visit
        self._family = Rights((), operator=True)
        if rights.ceiling is not None:
            self._family = DeviceRights(Rights(rule._replace(on_devices=True) for rule in rights.ceiling), household)

    def is_barred(self, path: Elements, mode: str) -> bool:
        """The family's exceptions apply to its guests too."""
        return super().is_barred(path, mode) or (self._family.is_barred(path, mode) and not self.may(path, mode))

    def _allows(self, path: Elements, mode: str) -> bool:
        if super()._allows(path, mode):
            return True
        try:
            checked = Path(path)
        except PathError:
            return False
        if path[:1] != ("@",):
            return self._is_in_rooms(checked) and self._family.may(checked, mode)
        return mode == READ and self._concerns_rooms(checked)

    def _is_in_rooms(self, path: Path) -> bool:
        """Return True for a point of one of the guest's devices, and for the path of its commands."""
        if not self._family.reads(path):
            return False
        household = self._household()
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
            provided = self._household().configured_below(("agent", *entry[-2:]))
            return any(map(self._is_in_rooms, provided))
        return False

    def _leads_to_rooms(self, path: Path) -> bool:
        """Return True at and above the guest's points: a device takes its name and its room from there."""
        household = self._household()
        if path in household.points.sources:
            return self._is_in_rooms(path)
        if len(path) < BRANCH_DEPTH and not household.points.is_point(path):
            return not self._family.is_barred(path, READ)
        parts = [part.path for device in household.devices_around(path).values() for part in device.parts]
        return any(part.is_below(path) and self._is_in_rooms(part) for part in parts)


def with_rooms(rights: Rights, household: Callable[[], Household]) -> Rights:
    """Apply a user's rules to the devices of a house, and add those in a guest's rooms."""
    return with_devices(rights, household) if rights.visit is None else GuestRights(rights, rights.visit, household)

"""Rights on devices, whose readings and commands have paths of their own. Pure.

People name a thing, such as ``home.lock``, but unlock it by a write to ``home.lock.set``, or wherever its binding says.
So a rule is also matched against the point and the device that a path belongs to:

* An exception applies if it names any of them.
* A grant applies only if it is marked ``on_devices``. Those of agents and those stored before 1.0 are not.
"""

from __future__ import annotations

from collections.abc import Callable, Iterator
from typing import Final

from kvnode.core.path import Path, PathError
from kvnode.model.household import Household
from kvnode.security.rights import READ, WRITE, Elements, Rights, Rule

from .device_index import DESCRIPTIONS


class DeviceRights(Rights):
    """The `granted` rights in the house that `household` returns. Replace them when its devices change."""

    def __init__(self, granted: Rights, household: Callable[[], Household]) -> None:
        super().__init__(
            granted.rules,
            is_program=granted.is_program,
            of_family=granted.of_family,
            is_child=granted.is_child,
            opens_entrances=granted.opens_entrances,
            visit=granted.visit,
            ceiling=granted.ceiling,
        )
        self._household: Final = household
        self.has_read_by_device = False
        """True once a device has decided a read differently than its path would have."""

    def covering(self, path: Elements, mode: str) -> Iterator[Rule]:
        """Yield the rules that cover a path, or the device that it belongs to."""
        checked = _value_path(path)
        if checked is None:
            yield from super().covering(path, mode)
            return
        for rule in self.rules:
            if rule.mode == mode and self._reaches(rule, checked) and not self.excepts(rule, checked):
                yield rule

    def excepts(self, rule: Rule, path: Elements) -> bool:
        """Return True if an exception of the rule names a path, or the device that it belongs to."""
        checked = _value_path(path)
        if checked is None or not rule.except_:
            return rule.excepts(path)
        return any(map(rule.excepts, self._names_of(checked, rule.mode)))

    def is_for_everyday_use(self, path: Elements) -> bool:
        """Like a family's grant, one that names only the device covers neither its readings nor its settings."""
        checked = _value_path(path)
        covering = list(self.covering(path, WRITE))
        if checked is None or not covering:
            return super().is_for_everyday_use(path)
        names = [checked, *self._points_at(checked)]
        return all(rule in self.of_family or not any(map(rule.pattern.matches, names)) for rule in covering)

    def _first_covering(self, path: Elements, mode: str) -> Rule | None:
        rule = super()._first_covering(path, mode)
        if rule is not None and not rule.except_:
            return rule
        if path[:1] != ("@",) and not self._household().may_belong_to_device(path):
            return rule
        by_device = next(self.covering(path, mode), None)
        if mode == READ:
            if path[:2] in DESCRIPTIONS:
                by_device = by_device or self._rule_for_switching(path[2:])
            self.has_read_by_device |= (rule is None) != (by_device is None)
        return by_device

    def _rule_for_switching(self, path: Elements) -> Rule | None:
        """Return the rule by which the user switches a device. Their client must learn where its commands go."""
        checked = _value_path(path)
        if checked is None or self.reads(checked) or self.is_barred(checked, READ):
            return None
        points = self._household().points
        source = points.sources.get(points.main_of(checked))
        if source is None or source.set is None:
            return None
        return next((rule for rule in self.covering(source.set, WRITE) if rule.on_devices), None)

    def _reaches(self, rule: Rule, path: Path) -> bool:
        if rule.pattern.matches(path):
            return True
        if not rule.on_devices:
            return False
        return all(any(map(rule.pattern.matches, self._wholes_of(point))) for point in self._points_at(path))

    def _points_at(self, path: Path) -> list[Path]:
        """Return the points that a write to `path` sets."""
        household = self._household()
        commanded = household.commanded_at(path)
        return [path, *commanded] if household.points.is_point(path) or not commanded else commanded

    def _wholes_of(self, point: Path) -> list[Path]:
        """Return a point, its device, and the hardware that this is a channel of."""
        household = self._household()
        source = household.points.sources.get(point)
        wholes = [point]
        for device in (household.device_at(point), None if source is None else source.device):
            if device is not None:
                wholes += [device.path, device.whole or device.path]
        return wholes

    def _names_of(self, path: Path, mode: str) -> Iterator[Path]:
        """Yield the paths by which an exception can name this one."""
        yield path
        for point in self._points_at(path):
            yield from self._wholes_of(point)
            device = self._household().device_at(point)
            main = None if device is None else device.main
            if mode == WRITE and main is not None and main.point.command:
                yield main.path  # a latch opens the door of its lock, and a brightness switches its lamp on


def _value_path(path: Elements) -> Path | None:
    """Return a valid path outside the system tree, or else None."""
    if not path or path[0] == "@":
        return None
    try:
        return Path(path)
    except PathError:
        return None


def with_devices(granted: Rights, household: Callable[[], Household]) -> Rights:
    """Apply a user's rules to the devices of a house."""
    return DeviceRights(granted, household) if granted.follows_devices else granted

"""Follows a write to the devices that it reaches: directly, through groups, and through rules. Pure.

The node judges people's rights by this, and agents use it to find the scenes and switches that may open an entrance.
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator
from contextlib import suppress
from operator import is_
from typing import Any, Final, Literal, NamedTuple

from kvnode.core.path import Path, PathError

from .device_model import Device, Devices, PartRole
from .device_model.entrances import can_open, opens, shuts
from .device_model.finding import devices_among
from .effects import OPENINGS, Effect, effects_in
from .points import Points
from .quality import AgentStatus

BRANCH_DEPTH: Final = 2
"""Devices are found within one branch at a time, such as ``home.hall``, so that a large house stalls no node."""


class Consequence(NamedTuple):
    """A write by a person, or by the `rule` that they start. A `value` of None is not known."""

    path: Path
    value: Any
    rule: str | None = None


class Opening(NamedTuple):
    """A `write` that may open an `entrance`."""

    write: Consequence
    entrance: Device

    def __str__(self) -> str:
        rule = self.write.rule
        way = "as one of its members" if rule is None else f"through the rule {rule.partition('.')[2]}"
        return f"may open {self.entrance.name} {way}"


class Household:
    """Answers questions about single paths from `points`, and follows their changes."""

    def __init__(self, points: Points) -> None:
        self.points: Final = points
        self._revision = -1
        self._by_command: Final[dict[Path, list[Path]]] = {}
        self._by_branch: Final[dict[tuple[str | int, ...], list[Path]]] = {}
        self._by_entry: Final[dict[tuple[str | int, ...], list[Path]]] = {}
        self._devices: Final[dict[tuple[str | int, ...], Devices]] = {}
        self._causes: set[str] = set()
        """The paths that have an effect, and the weeks, according to `_causes_from`."""
        self._causes_from: list[AgentStatus] = []

    @property
    def is_empty(self) -> bool:
        """True for a plain store, which has never had a device or a rule."""
        return not self.points.revision and not self.points.statuses

    def commanded_at(self, path: Path) -> list[Path]:
        """Return the points that take their commands at `path`."""
        self._refresh()
        return self._by_command.get(path, [])

    def may_belong_to_device(self, path: tuple[str | int, ...]) -> bool:
        """Return False if the branch of `path` has no point, and no point takes its commands at `path`."""
        self._refresh()
        return path[:BRANCH_DEPTH] in self._by_branch or path in self._by_command

    def may_reach_device(self, path: Path) -> bool:
        """Return False if a write to `path` acts on no device: neither directly, nor through a group, week or rule."""
        if self.may_belong_to_device(path) or self.points.group(path) is not None:
            return True
        statuses = list(self.points.statuses.values())
        if len(statuses) != len(self._causes_from) or not all(map(is_, statuses, self._causes_from)):
            self._causes = {effect.path for effect in (*self.effects(), *self.published_openings())}
            self._causes.update(str(week.get("path")) for week in self._weeks())
            self._causes_from = statuses
        return bool(self._causes) and str(path) in self._causes

    def configured_below(self, entry: tuple[str | int, ...]) -> list[Path]:
        """Return the points that an agent's entry configures, or one below it."""
        self._refresh()
        return self._by_entry.get(entry, [])

    def devices_around(self, path: Path) -> Devices:
        """Return the devices in the branch of `path`."""
        self._refresh()
        branch = path[:BRANCH_DEPTH]
        if branch not in self._by_branch:
            return Devices(())
        if branch not in self._devices:
            self._devices[branch] = devices_among(self.points, self._by_branch[branch])
        return self._devices[branch]

    def device_at(self, path: Path) -> Device | None:
        """Return the device that a path is, or is a part of."""
        devices = self.devices_around(path)
        return devices.owner(path) or devices.get(path)

    def affected_by(self, path: Path) -> list[Device]:
        """Return the devices that a write to `path` acts on."""
        return self._with_members([path, *self.commanded_at(path), *self._followers_of(path)])

    def commanded_by(self, path: Path) -> list[Device]:
        """Return the devices that a command at `path` sets."""
        return self._with_members(self.commanded_at(path))

    def consequences(self, path: Path, value: Any, more_effects: Iterable[Effect] = ()) -> list[Consequence]:
        """Return a write, followed by those that the rules may make because of it."""
        by_path: dict[str, list[Effect]] = {}
        for effect in (*more_effects, *self.effects()):
            by_path.setdefault(effect.path, []).append(effect)
        consequences = [Consequence(path, value)]
        for cause in consequences:  # the list grows meanwhile
            for effect in by_path.pop(str(cause.path), []):
                if effect.follows(cause.value):
                    consequences += _writes_of(effect)
                else:
                    by_path.setdefault(effect.path, []).append(effect)
        return consequences

    def effects(self) -> Iterator[Effect]:
        """Yield the effects of all scenes and helpers."""
        for status in self.points.statuses.values():
            yield from effects_in(status.entry.get("effects", ()))

    @property
    def has_published_openings(self) -> bool:
        """True if some rule opens an entrance because of a value that people can set."""
        return any(OPENINGS in status.entry for status in self.points.statuses.values())

    def published_openings(self) -> Iterator[Effect]:
        """Yield the effects by which the rules may open an entrance."""
        for status in self.points.statuses.values():
            yield from effects_in(status.entry.get(OPENINGS, ()))

    def openings(self, writes: Iterable[Consequence], effects: Iterable[Effect] | None = None) -> list[Opening]:
        """Return the entrances that some writes may open. By default, the `effects` are those that rules publish."""
        by_path: dict[str, list[Effect]] = {}
        for effect in (*self.effects(), *self.published_openings()) if effects is None else effects:
            by_path.setdefault(effect.path, []).append(effect)
        openings = []
        waiting = list(writes)
        for write in waiting:  # the list grows meanwhile
            group = self.points.group(write.path)
            if group is not None and group.points:
                members = (point.command or point.path for point in group.points)
                waiting += [write._replace(path=member) for member in members]
            devices = [] if group is not None and group.points else self.affected_by(write.path)
            for device in devices:
                if device.is_entrance and may_open(self, write, device):
                    openings.append(Opening(write, device))
            for path, value in _changes(write, devices):
                followed = [effect for effect in by_path.get(str(path), ()) if effect.follows(value)]
                for effect in followed:
                    by_path[effect.path].remove(effect)
                    waiting += _writes_of(effect)
        return openings

    def fanning_out(self) -> Iterator[Path]:
        """Yield the weeks, and the command paths of the groups that a bus has."""
        yield from (path for path, about in self.points.abouts.items() if about.kind == "week")
        for path, source in self.points.sources.items():
            device = self.device_at(path)
            if source.set is not None and device is not None and device.members:
                yield source.set

    def _with_members(self, points: Iterable[Path]) -> list[Device]:
        waiting = list(points)
        affected: dict[Path, Device] = {}
        while waiting:
            device = self.device_at(waiting.pop())
            if device is not None and device.path not in affected:
                affected[device.path] = device
                waiting += device.members
        return list(affected.values())

    def found_by_rules(self, how: Literal["by_room", "by_name", "helpers"]) -> set[Path]:
        """Return the devices that rules find by their room or by their name, or the helpers that they read."""
        return {path for status in self.points.statuses.values() for path in paths_in(status.entry.get(how))}

    def _followers_of(self, week: Path) -> Iterator[Path]:
        """Yield the points that follow a week, according to the statuses of the rules agents."""
        for line in self._weeks():
            if line.get("path") == str(week):
                yield from paths_in(line.get("sets"))

    def _weeks(self) -> Iterator[dict[str, Any]]:
        for status in self.points.statuses.values():
            lines = status.entry.get("weeks")
            if isinstance(lines, list):
                yield from (line for line in lines if isinstance(line, dict))

    def _refresh(self) -> None:
        points = self.points
        if self._revision == points.revision:
            return
        self._revision = points.revision
        for table in (self._by_command, self._by_branch, self._by_entry, self._devices):
            table.clear()
        for path in filter(points.is_point, points.sources.keys() | points.abouts.keys()):
            self._by_branch.setdefault(path[:BRANCH_DEPTH], []).append(path)
        for path, source in points.sources.items():
            if source.set is not None:
                self._by_command.setdefault(source.set, []).append(path)
            for size in range(1, len(source.config) + 1):
                self._by_entry.setdefault(source.config[:size], []).append(path)


def _changes(write: Consequence, devices: Iterable[Device]) -> Iterator[tuple[Path, Any]]:
    """Yield the values that a write may change at the devices that it reaches. None stands for any new value."""
    yield write.path, write.value
    for device in devices:
        is_member = all(part.point.command != write.path for part in device.parts)
        for part in device.parts:
            if part.point.source is None or part.role is not PartRole.CONTROL:
                continue
            is_switched_along = is_member and part is device.main and isinstance(write.value, bool)
            yield part.path, write.value if is_switched_along or part.point.command == write.path else None


def _writes_of(effect: Effect) -> Iterator[Consequence]:
    for text, value in effect.sets:
        for path in paths_in([text]):
            yield Consequence(path, value, effect.rule)


def paths_in(texts: object) -> list[Path]:
    """Parse a list of paths from an agent's status. Anything else in it is left out."""
    if not isinstance(texts, list):
        return []
    paths = []
    for text in texts:
        with suppress(PathError):
            paths.append(Path.parse(str(text)))
    return paths


def closes(household: Household, write: Consequence) -> bool:
    """Return True for a command that locks a lock, or shuts a door."""
    kinds = {household.points.point(path).kind_name for path in household.commanded_at(write.path) or [write.path]}
    return len(kinds) == 1 and shuts(kinds.pop(), write.value)


def may_open(household: Household, write: Consequence, entrance: Device) -> bool:
    """Return False for a write to an entrance that shuts, stops or arms it, or only sets its lamp or a setting."""
    if closes(household, write):
        return False
    part = next((part for part in entrance.parts if write.path in (part.path, part.point.command)), None)
    if part is None:  # it is a member of the group that is written
        return not (write.value is False and entrance.controls("switch"))
    return can_open(part) and opens(part.point.kind_name, write.value)

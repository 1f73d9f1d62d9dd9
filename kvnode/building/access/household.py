"""Rights that depend on what a point is, rather than on its path. Pure.

A grant such as ``write home.#`` covers a lamp's commands and a leak sensor's readings alike. For the people of a
household, the descriptions in ``@.sources`` and ``@.about`` narrow it down:

====== =====================================================================================================
family commands controls and sets helpers, but neither overwrites a reading nor changes a device's setting
child  likewise, except for the devices that are marked ``adults``; it opens outer doors and gates only if allowed
guest  sees only the devices of some rooms, without people and entrances, and uses them as a child
====== =====================================================================================================

A command for a group counts as one for each member, and the edit of a week as one for each device that follows it.
A scene or a helper counts as all that it makes the rules set; see :mod:`kvnode.model.effects`.

Those indirect writes need no grant, since a scene may be all that someone is given. But they must not reach a device
from which an exception bars the user, nor open an entrance by way of a wildcard. Closing an entrance is always allowed.
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator
from contextlib import suppress
from typing import Any, Final, Literal, NamedTuple

from kvnode.core.path import Path, PathError
from kvnode.model.device_model import Device, Devices, PartRole
from kvnode.model.device_model.finding import devices_among
from kvnode.model.device_model.model import room_key
from kvnode.model.device_model.roles import is_reported, role_of
from kvnode.model.effects import ANSWER, Effect, effects_in
from kvnode.model.points import Points
from kvnode.security.rights import WRITE, Rights, Visit

BRANCH_DEPTH: Final = 2
"""Devices are found within one branch at a time, such as ``home.hall``, so that a large house stalls no node."""


class Consequence(NamedTuple):
    """A write by a person, or by the `rule` that they start. A `value` of None is not known."""

    path: Path
    value: Any
    rule: str | None = None


class Household:
    """Answers questions about single paths from `points`, and follows their changes."""

    def __init__(self, points: Points) -> None:
        self.points: Final = points
        self._revision = -1
        self._by_command: Final[dict[Path, list[Path]]] = {}
        self._by_branch: Final[dict[tuple[str | int, ...], list[Path]]] = {}
        self._by_entry: Final[dict[tuple[str | int, ...], list[Path]]] = {}
        self._devices: Final[dict[tuple[str | int, ...], Devices]] = {}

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
        for status in self.points.statuses.values():
            lines = status.entry.get("weeks")
            if not isinstance(lines, list):
                continue
            for line in lines:
                if isinstance(line, dict) and line.get("path") == str(week):
                    yield from paths_in(line.get("sets"))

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


def is_open_to(visit: Visit, device: Device) -> bool:
    """Return True if a guest may see a device."""
    if device.room is None or device.is_entrance or device.type.name == "person":
        return False
    return room_key(device.room) in map(room_key, visit.rooms)


def refusal(household: Household, rights: Rights, path: Path, value: Any = None) -> str | None:
    """Say why a user may not write a value that their grants cover. The text completes "you may not".

    Without a `value`, the write is judged by the worst that it could do.
    """
    if rights.is_for_everyday_use(path) and (reason := _beyond_everyday_use(household, path)):
        return reason
    if reason := refusal_of(household, rights, household.consequences(path, value)):
        return reason
    if rights.visit is not None and household.points.point(path).about.role == PartRole.SETTING:
        return f"change the setting {path}; the family can"
    return None


def refusal_of(household: Household, rights: Rights, consequences: list[Consequence]) -> str | None:
    """Say which of these writes is not for the user. The first is their own."""
    cause = consequences[0].path
    for write in consequences:
        for device in household.affected_by(write.path):
            if not rights.is_adult and (reason := _beyond_role(household, rights, cause, write=write, device=device)):
                return reason
            if _is_beyond_grants(household, rights, cause, write=write, device=device):
                name = device.name if any(rights.reads(part.path) for part in device.parts) else "a hidden device"
                return f"write {cause}, which also sets {name}"
    return None


def _beyond_role(
    household: Household, rights: Rights, cause: Path, *, write: Consequence, device: Device
) -> str | None:
    """Say why a child or a guest may not act on a device."""
    if rights.visit is not None and _is_beyond_visit(rights.visit, device, write):
        commands = commands_reached(device, write.path)
        if not all(any(rule.on_devices for rule in rights.covering(command, WRITE)) for command in commands):
            return f"write {cause}, which also acts on devices that are not for guests"
    if device.is_for_adults:
        return f"use {device.name}, which is for adults only"
    if device.is_entrance and not rights.opens_entrances and not closes(household, write):
        return f"open {device.name}, which is an entrance"
    return None


def _is_beyond_grants(household: Household, rights: Rights, cause: Path, *, write: Consequence, device: Device) -> bool:
    """Return True if a write at `cause` would get the user around their rights on a device."""
    if write.path in household.points.computed or (device.is_entrance and closes(household, write)):
        return False
    commands = [command for command in commands_reached(device, write.path) if command != cause]
    if device.is_entrance and not _delegates_entrances(household, rights, cause):
        return not all(rights.may(command, WRITE) for command in commands)
    return any(rights.is_barred(command, WRITE) for command in commands)


def _delegates_entrances(household: Household, rights: Rights, cause: Path) -> bool:
    """Return True if the right to write `cause` is enough for the entrances that this opens.

    That is so if the owner has granted that very scene, for a script that reports a value, and for an older grant.
    """
    if cause[-1:] == (ANSWER,):
        return any(not rule.on_devices for rule in rights.covering(cause.parent, WRITE))
    points = household.points
    is_control = points.is_point(cause) and not is_reported(points.point(cause))
    if not is_control and not household.commanded_at(cause):
        return True
    return any(rule.pattern.is_exact or not rule.on_devices for rule in rights.covering(cause, WRITE))


def commands_reached(device: Device, written: Path) -> list[Path]:
    """Return the command paths of a device that a write stands for. For a group's member, these are all controls."""
    if any(written in (part.path, part.point.command) for part in device.parts):
        return [written]
    controls = [part.point.command for part in device.parts if part.role is PartRole.CONTROL]
    return [command for command in controls if command is not None] or [device.path]


def refusal_to_delete(household: Household, helper: Path) -> str | None:
    """Say why the family may not delete a helper."""
    return "delete a helper that a rule reads; an admin can" if helper in household.found_by_rules("helpers") else None


def _is_beyond_visit(visit: Visit, device: Device, write: Consequence) -> bool:
    """Return True for a device that is closed to a guest. The rules of their rooms may also set others, but no door."""
    return not is_open_to(visit, device) if write.rule is None else device.is_entrance


def closes(household: Household, write: Consequence) -> bool:
    """Return True for a command that locks a lock, or shuts a door."""
    kinds = {household.points.point(path).kind_name for path in household.commanded_at(write.path) or [write.path]}
    if kinds == {"lock"}:
        return write.value is True
    return kinds == {"cover"} and write.value == 0


def _beyond_everyday_use(household: Household, path: Path) -> str | None:
    points = household.points
    point = points.point(path)
    is_withdrawn = point.source is None and points.is_declared(path) and not points.is_point(path)
    if is_withdrawn or is_reported(point):
        return f"overwrite the reading {path}; an admin can"
    for commanded in household.commanded_at(path):
        if not role_of(points.point(commanded), points.abouts).is_everyday:
            return f"change the setting {commanded}; an admin can"
    return None

"""Puts the answer together."""

from __future__ import annotations

from collections.abc import Iterable, Mapping
from dataclasses import replace
from functools import cached_property
from typing import Final

from kvnode.core.path import Path
from kvnode.model.about import About
from kvnode.model.point import Descriptions, Point

from .doors import DOOR, wiring_of, with_contacts, with_point
from .grouping import Group, Grouping
from .model import Device, Devices, Part
from .naming import declaration_of, default_name, given_name, label_of, room_of
from .roles import GATEWAY, PartRole, is_of_gateway, role_of
from .thermostats import LABELS
from .types import Names, importance, main_of, may_let_in, part_names, surely_lets_in, type_of, words_of

_NOTHING: Final = About()
_ROLES: Final = tuple(PartRole)


def find_devices(points: Descriptions, others: Iterable[Path] = ()) -> Devices:
    """Return the devices among the described points, and the `others`. Each point is a part of one device."""
    return DeviceFinder(points, {*described_paths(points), *others}).devices


def described_paths(points: Descriptions) -> set[Path]:
    """Return the paths of the points that an agent or an annotation describes."""
    annotated = (path for path, about in points.abouts.items() if about.describes_a_value)
    return {*points.sources, *annotated}


def devices_among(points: Descriptions, paths: Iterable[Path]) -> Devices:
    """Like :func:`find_devices`, but only for the points at these paths."""
    return DeviceFinder(points, paths).devices


class DeviceFinder:
    """Groups the points at `paths`. Naming and typing a device costs far more, so that is done on demand."""

    def __init__(self, points: Descriptions, paths: Iterable[Path]) -> None:
        known = {path: points.point(path) for path in sorted(paths, key=lambda path: path.key) if path}
        self._of_doors: Final = [point for point in known.values() if point.source and point.source.relay in known]
        for point in self._of_doors:
            del known[point.path]
        self._abouts: Final = points.abouts
        self._roles: Final = {path: role_of(point, points.abouts) for path, point in known.items()}
        self._groups: Final = Grouping(known, self._roles, points.abouts).groups()
        self._built: Final[dict[Path, Device]] = {}

    @cached_property
    def devices(self) -> Devices:
        """All devices."""
        devices = Devices(map(self._build, self._groups))
        if self._of_doors or any(device.members or device.wiring for device in devices.values()):
            return Devices(_completed(device, devices, self._of_doors) for device in devices.values())
        return devices

    def owner(self, point: Path) -> Device | None:
        """Return ``devices.owner(point)``. Only a door or a group needs the other devices for that."""
        if self._of_doors:
            return self.devices.owner(point)
        if point not in self._group_of:
            return None
        device = self._build(self._group_of[point])
        is_group = bool(device.members) or any(part.point.is_group for part in device.parts)
        is_door = device.wiring is not None or device.type.name == DOOR
        return self.devices.owner(point) if is_group or is_door else device

    @cached_property
    def _group_of(self) -> dict[Path, Group]:
        return {point.path: group for group in self._groups for point in group.points}

    def _build(self, group: Group) -> Device:
        if group.path not in self._built:
            self._built[group.path] = _device(group, self._roles, self._abouts)
        return self._built[group.path]


def _completed(device: Device, devices: Devices, of_doors: Iterable[Point]) -> Device:
    """Add what depends on other devices: the members of a group, and the contacts and own points of a door."""
    paths = {part.path for part in device.parts}
    for point in of_doors:
        if point.source is not None and point.source.relay in paths:
            device = with_point(device, point)
    return _with_members(with_contacts(device, devices), devices)


def _device(group: Group, roles: Mapping[Path, PartRole], abouts: Mapping[Path, About]) -> Device:
    main = main_of(group, roles)
    places = [group.path, *([group.function.path] if group.function else ()), *([main.path] if main else ())]
    said = [abouts.get(place, _NOTHING) for place in (*places, *([group.whole] if group.whole else ()))]
    declared = declaration_of(group)
    given, default = given_name(group, main, abouts), default_name(group, main, abouts)
    room = room_of(group, main, abouts)
    own = (words_of(given or ""), words_of(default), words_of(*places[1 if group.function else 0][-1:]))
    names = Names(own, words_of(room or "", *group.path[:-1]), words_of((declared and declared.model) or ""))

    stated = next((about.type for about in said if about.type), None)
    if stated == DOOR and group.whole is not None and group.function is not None and group.function.is_light:
        stated = None
    if stated is None and main is None and any(is_of_gateway(point, abouts) for point in group.points):
        stated = GATEWAY
    type, main, is_guess = type_of(group, main, stated, names)
    if type.name == "person" and not any(about.area for about in said):
        room = None

    ranked = sorted(
        group.points, key=lambda one: (one is not main, _ROLES.index(roles[one.path]), importance(one, roles))
    )
    known_as = part_names(type, group, main, [point for point in ranked if roles[point.path].is_everyday])
    parts = tuple(_part(point, group, known_as, roles[point.path]) for point in ranked)

    guesses = [f"a {type.name}"] if is_guess else []
    is_entrance = next((about.entrance for about in said if about.entrance is not None), None)
    if is_entrance is None:
        controls = [point for point in ranked if roles[point.path] is PartRole.CONTROL]
        is_entrance = type.is_entrance or surely_lets_in(controls)
        by_path = names._replace(own=(*own, words_of(*group.path)))
        if not is_entrance and may_let_in(controls, by_path):
            is_entrance = True
            guesses.append("an entrance")
    members = next((about.members for about in said if about.members), declared.members if declared else ())
    main_part = None if main is None else parts[0]
    marks = _annotations_over(group, abouts) + said
    return Device(
        group.path,
        type,
        given or default,
        room,
        main_part,
        parts,
        is_entrance,
        members,
        group.whole,
        tuple(guesses),
        icon=next((about.icon for about in said if about.icon), None),
        needs_confirmation=any(about.confirm for about in marks),
        is_for_adults=any(about.adults for about in marks),
        wiring=wiring_of(group.path, parts, said[: len(places)]),
        is_hidden=abouts.get(group.path, _NOTHING).hidden,
    )


def _annotations_over(group: Group, abouts: Mapping[Path, About]) -> list[About]:
    """Return the annotations of a group's points, and those above the group."""
    above = [abouts.get(Path(group.path[:size]), _NOTHING) for size in range(1, len(group.path))]
    return above + [point.about for point in group.points]


def _part(point: Point, group: Group, known_as: Mapping[Path, str], role: PartRole) -> Part:
    function = group.function
    is_inside = function is not None and point.path != function.path and point.path.is_below(function.path)
    base = function.path if function is not None and is_inside else group.path
    name = known_as.get(point.path)
    label = point.about.name or LABELS.get(name or "") or label_of(point, base)
    if name is None:
        below = point.path[len(base) :] if point.path.is_below(base) else ()
        name = ".".join(map(str, below or point.path[-1:]))
        if name in known_as.values():
            name = str(point.path)
    return Part(point, name, label, role)


def _with_members(device: Device, devices: Devices) -> Device:
    """Replace the points among a group's members by their devices."""
    owners = ((devices.owner(member), member) for member in device.members)
    paths = (member if owner is None else owner.path for owner, member in owners)
    device = replace(device, members=tuple(path for path in dict.fromkeys(paths) if path != device.path))
    if device.main is not None and device.main.point.is_group:
        return replace(device, is_entrance=any(member.is_entrance for member in devices.members_of(device)))
    return device

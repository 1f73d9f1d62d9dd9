"""The declared points of a house, as rules select and check them. Pure."""

from __future__ import annotations

import re
from collections import defaultdict
from collections.abc import Collection, Sequence
from dataclasses import dataclass
from functools import cached_property, partial
from typing import Any, Final

from kvagents.framework import Config, values_below
from kvagents.framework.planning.fade import FADE
from kvagents.framework.planning.hints import LIST_IT
from kvagents.framework.planning.profiles import Profile, opens_a_way, place_of
from kvagents.rules.parsing.rooms import Room, listed
from kvagents.rules.parsing.rule import Lamp
from kvnode.client import Client
from kvnode.core.path import ROOT, Element, Path, Pattern
from kvnode.data.subtrees import ABOUT, SOURCES
from kvnode.data.text.spelling import did_you_mean
from kvnode.model.about import HELPERS
from kvnode.model.applied import PROVIDED, RECORD, annotations_in, provided_in
from kvnode.model.channels import CHANNELS
from kvnode.model.device_model import Device
from kvnode.model.device_model.doors import DOOR, TRIGGER
from kvnode.model.device_model.entrances import is_opener
from kvnode.model.device_model.finding import DeviceFinder, described_paths
from kvnode.model.device_model.functions import FUNCTIONS
from kvnode.model.device_model.lookup import shown_part
from kvnode.model.device_model.roles import role_of
from kvnode.model.device_model.types import types_called, words_of
from kvnode.model.groups import Group
from kvnode.model.kinds import device_types, kind, kinds
from kvnode.model.locale import LOCALE, Locale
from kvnode.model.points import Point, Points
from kvnode.model.sources import ACTION

READS: Final = (f"{SOURCES}.#", f"{ABOUT}.#", str(RECORD), f"{CHANNELS}.#", str(LOCALE))
"""The entries against which rules are checked."""
_KIND_IN_PLACE: Final = re.compile(r"(?P<kind>\w+) in (?P<place>.+)")
_LAMP_PARTS: Final = ("brightness", "colour_temp", "colour", FADE)
PARTS: Final = frozenset(
    {FADE, *(part for name in (*FUNCTIONS, "meter", "charger") for part in device_types()[name].parts)}
)


@dataclass(frozen=True, slots=True)
class Selection:
    """The declared `points` that a text selects. With `is_open`, other values that match `pattern` belong to it too."""

    pattern: Pattern
    points: tuple[Point, ...]
    is_open: bool
    in_room: tuple[Device, ...] = ()
    """The devices that it has selected for being in a room."""


def is_selection(text: str) -> bool:
    """Return True for a pattern with wildcards, and for ``KIND in PLACE``."""
    return _KIND_IN_PLACE.fullmatch(text) is not None or not {"+", "#"}.isdisjoint(text.split("."))


async def declarations(kv: Client) -> dict[Path, Any]:
    """Read the entries that a catalogue is made of."""
    return await values_below(kv, SOURCES) | await values_below(kv, ABOUT)


async def surroundings(kv: Client) -> dict[Path, Any]:
    """Read all that the running agent checks its rules against, as far as the user may."""
    entries: dict[Path, Any] = {}
    for pattern in READS:
        async with kv.tree(ROOT, Pattern(pattern)) as rows:
            entries |= {row.path: row.value async for row in rows}
    return entries


class Catalogue:
    """The points that the entries in ``config.tree`` declare. Get it by :func:`catalogue_of`."""

    def __init__(self, config: Config, root: Path) -> None:
        self._index: Final = Points()
        for path in sorted(config.tree, key=lambda path: path.key):
            self._index.take(path, config.tree[path])
        self._tree: Final = config.tree
        self._provided: Final = provided_in(config.tree.get(RECORD))
        self.locale: Final = Locale.from_value(config.tree.get(LOCALE)) or Locale()
        self.is_from_files: Final = RECORD in config.tree
        self.is_complete: Final = self._provided is not None
        """True if it knows all values of the house, because ``kv apply`` has recorded the undeclared ones."""

    @property
    def index(self) -> Points:
        """The declarations themselves."""
        return self._index

    def point(self, path: Path) -> Point:
        """Describe the value at any path."""
        return self._index.point(path)

    @cached_property
    def _finder(self) -> DeviceFinder:
        return DeviceFinder(self._index, described_paths(self._index))

    def _members_of(self, group: Device) -> list[Device]:
        return self._finder.devices.members_of(group) if group.members else []

    def main_of(self, path: Path) -> Path:
        """Return the point that a path stands for: itself, or a part of a device."""
        return self._index.main_of(path)

    def commanded(self, path: Path, value: Any = None) -> Path:
        """Return the point that a command for a path is meant for: itself, or a part of a device."""
        return self._index.commanded(path, value)

    def group(self, path: Path) -> Group | None:
        """Return the group that no bus has at a path, if any of its members can be set."""
        group = self._index.group(path)
        return group if group is not None and group.points else None

    def ends_of_ranges(self, paths: Collection[Path]) -> list[Path]:
        """Return the heating and cooling setpoints of the thermostats that have both among these paths."""
        ends = []
        for device in self._finder.devices.values():
            pair = [part.path for part in device.setpoints("auto")] if device.has_range else []
            if all(path in paths for path in pair):
                ends += pair
        return ends

    def place(self, point: Point) -> tuple[Path, Profile]:
        """Return the device with which a point shares the answer to who decides, and its profile as a part of it."""
        name = str(point.path[-1])
        if point.kind_name is None and name in _LAMP_PARTS:
            return point.path.parent, Profile(name)
        device, name = place_of(point.path, point.kind_name, point.source.device if point.source else None)
        owner = self._finder.owner(point.path)
        is_way_in = opens_a_way(owner, point.path)
        return device, Profile(name, point.kind_name, opens_a_way=is_way_in, is_opener=is_opener(owner, point.path))

    def is_valve(self, path: Path) -> bool:
        """Return True for a part of a valve."""
        device = self._finder.owner(path)
        return device is not None and device.type.name == "valve"

    def is_sensor(self, path: Path) -> bool:
        """Return True for a part of a device that only measures."""
        device = self._finder.owner(path)
        return device is not None and device.type.name == "sensor"

    def lamp(self, level: Path) -> Lamp:
        """Return the lamp that has this brightness."""
        device = self._finder.owner(level)
        switch = None if device is None else device.part("switch")
        return Lamp(level, None if switch is None else switch.path)

    def member_parts(self, path: Path) -> list[Point]:
        """For a part of a group, return that part of each member that takes commands there."""
        group = self._finder.owner(path)
        if group is None:
            return []
        name = next(part.name for part in group.parts if part.path == path)
        parts = (member.part(name) for member in self._members_of(group))
        return [part.point for part in parts if part is not None and part.point.command is not None]

    def buttons_beside(self, key: Path) -> list[Path]:
        """For a button of a remote, return its other buttons."""
        remote = self._finder.owner(key)
        if remote is None or self.point(key).kind_name != "button":
            return []
        buttons = (part for part in remote.parts if part.point.kind_name == "button" and part.point.command is None)
        return [button.path for button in buttons if button.path != key]

    def is_bare_trigger(self, path: Path) -> bool:
        """Return True for the relay of a door that has no contact, and so cannot be told to open or close."""
        door = self._finder.owner(path)
        if door is None or door.main is None or door.wiring is not None:
            return False
        return door.main.path == path and door.main.name == TRIGGER

    def takes_states(self, point: Point) -> bool:
        """Return True for a point in everyday use that can be set, and is not an action such as a press."""
        source = point.source
        if source is None:
            return not point.is_event
        return source.set is not None and source.accepts != ACTION and role_of(point, self._index.abouts).is_everyday

    def is_top(self, name: Element) -> bool:
        """Return True for the first element of the paths of some points, such as ``home``."""
        return bool(self._below.get((name,)))

    def room(self, text: str) -> Room | None:
        """Return the room that the attribute ``in`` names, or None if it is a path.

        A room need not have a device yet, if its name begins with a capital letter.
        """
        is_path = "." in text.replace(". ", "")
        if is_path or self.is_top(text):
            return None
        devices = self._finder.devices.in_room(text)
        return Room(text, devices) if devices or text[:1].isupper() else None

    def __contains__(self, path: Path) -> bool:
        """Return True if the value has an agent, a kind or options. The name of a room does not make it a point."""
        return self._index.is_point(path)

    def is_listed(self, path: Path) -> bool:
        """Return True for a value that is not a point, but that the house's files or an annotation name."""
        if self.is_deleted(path):
            return False
        if path in self._index.abouts:
            return True
        provided = self._provided or ()
        subtrees = (Pattern.below(Path(path[:size])).text for size in range(1, len(path) + 1))
        return bool(provided) and (Pattern.exact(path).text in provided or any(one in provided for one in subtrees))

    def is_deleted(self, path: Path) -> bool:
        """Return True for a helper that has been deleted, and for a value that its agent has withdrawn."""
        if path in self:
            return False
        is_withdrawn = self._index.is_declared(path)
        if is_withdrawn or path in self._index.abouts:
            return is_withdrawn
        return ABOUT / path in self._applied

    @cached_property
    def _applied(self) -> Collection[Path]:
        """The annotations that have come from the house's files."""
        return frozenset(annotations_in(self._tree.get(RECORD)))

    def has_first_value(self, path: Path) -> bool:
        """Return True for a helper that was made with a value."""
        about = self._tree.get(ABOUT / path)
        if not isinstance(about, dict):
            return False
        is_from_page = path.is_below(HELPERS) and not self.point(path).is_event  # release 0.5 noted no first value
        return is_from_page or "initial" in about

    def is_helper(self, path: Path) -> bool:
        """Return True for a state that no agent provides, also after it has been deleted."""
        point = self.point(path)
        if self._index.is_declared(path) or point.is_event or self.group(path):
            return False
        return path in self or path.is_below(HELPERS) or self.is_deleted(path)

    def exists(self, path: Path) -> bool:
        """Return True for a point, for the path that takes its commands, and for a listed value."""
        return path in self or path in self._commands or self.is_listed(path)

    @cached_property
    def _commands(self) -> set[Path | None]:
        return {source.set for source in self._index.sources.values()}

    @property
    def paths(self) -> list[Path]:
        """The paths of all points."""
        return [point.path for point in self._below.get((), ())]

    @cached_property
    def _below(self) -> dict[tuple[Any, ...], list[Point]]:
        """The points at and below each path."""
        below: dict[tuple[Any, ...], list[Point]] = defaultdict(list)
        paths = filter(self.__contains__, self._index.sources.keys() | self._index.abouts.keys())
        for path in sorted(paths, key=lambda path: path.key):
            point = self.point(path)
            for size in range(len(path) + 1):
                below[path[:size]].append(point)
        return dict(below)

    def select(self, text: str) -> Selection:
        """Resolve a pattern, or ``KIND in PLACE``. Raises ValueError.

        KIND may also be a type of device. PLACE is a path, a pattern or an area.
        """
        found = _KIND_IN_PLACE.fullmatch(text)
        pattern = Pattern(text if found is None else f"{found['place']}.#")
        points = [point for point in self._below.get(pattern.prefix, ()) if pattern.matches(point.path)]
        if found is None:
            return Selection(pattern, tuple(points), is_open=True)
        in_room = [] if points else self._finder.devices.in_room(found["place"])
        if in_room:
            points = [part.point for device in in_room for part in device.parts]
            points.sort(key=lambda point: point.path.key)
            pattern = pattern_of(points) if points else pattern
        word = found["kind"]
        if not types_called(word):
            kind(word)
        chosen = {point.path: point for point in points if self._is_called(point, word)}
        devices = (device for device in in_room if any(part.path in chosen for part in device.parts))
        return Selection(pattern, tuple(chosen.values()), is_open=False, in_room=tuple(devices))

    def _is_called(self, point: Point, word: str) -> bool:
        """Return True for a value of the kind `word`, and for the main part of a device of that type."""
        if point.kind_name == word:
            return True
        device = self._finder.owner(point.path)
        if device is None or device.type.name not in types_called(word):
            return False
        if word in kinds():  # a switch that a person has declared to be a light or a fan
            return word in FUNCTIONS and point.kind_name == "switch" and device.parts[0].path == point.path
        shown = shown_part(device)
        return shown is not None and shown.path == point.path

    def way_in_beside(self, text: str, point: Point) -> Device | None:
        """Return the entrance that a selected point would move, unless the selection asks for it.

        It asks by its type, as in ``lock in home`` or ``home.gates.+``, or by lying within that one device.
        """
        device = self._finder.owner(point.path)
        if device is None or point.kind_name in ("light", *_LAMP_PARTS):
            return None
        in_place = _KIND_IN_PLACE.fullmatch(text)
        top = Pattern(text if in_place is None else f"{in_place['place']}.#").prefix
        words = words_of(text if in_place is None else in_place["kind"]).split()
        asked = {name for word in words for name in types_called(word)}
        for moved in (device, *self._members_of(device)):
            sort = "lock" if "lock" in (moved.type.name, point.kind_name) else DOOR
            if moved.is_entrance and sort not in asked and not Path(top).is_below(device.path):
                return moved
        return None

    def label(self, point: Point) -> str:
        """Name a point in a message: by its own name, its device's, or its path."""
        if point.about.name:
            return point.about.name
        device = self._finder.owner(point.path) if point.source and point.source.device else None
        return label_of(point.path) if device is None else device.name

    def parts(self, device: Path) -> list[Point]:
        """Return the points directly below a path that are named like the parts of a device."""
        below = self._below.get(device, ())
        return [point for point in below if point.path[:-1] == device and point.path[-1] in PARTS]

    def missing_part(self, path: Path) -> str | None:
        """Describe the mistake if `path` is meant as a part of an agent's device, which does not have it.

        For any other name below a device, see :meth:`unknown_part`.
        """
        if not path or path in self:
            return None
        device, name = path.parent, str(path[-1])
        if not (self._is_device(device) or device in self._index.sources) or path in self._commands:
            return None
        names = self._part_names(device)
        similar = [one for one in names if name in one.split("_") or name.startswith(f"{one}_")]
        hint = did_you_mean(name, names) or (f"; did you mean {' or '.join(similar)}?" if similar else "")
        return f"{device} has no {name}{hint}" if hint or did_you_mean(name, PARTS) else None

    def unknown_part(self, path: Path) -> str | None:
        """Describe the mistake if a path that does not exist lies directly below an agent's device."""
        if not path or not self._is_device(path.parent) or (self.is_from_files and not self.is_complete):
            return None  # the record of an earlier release does not say which values the files list
        parts = self._part_names(path.parent)
        return f"{path.parent} has no {path[-1]}{f', only {listed(parts)}' if parts else ''}{LIST_IT}"

    def _is_device(self, path: Path) -> bool:
        devices = (point.source.device for point in self._below.get(path, ()) if point.source)
        return any(device is not None and path in (device.path, device.whole) for device in devices)

    def _part_names(self, device: Path) -> list[str]:
        points = (point for point in self._below.get(device, ()) if device in (point.path.parent, _whole_of(point)))
        return [str(point.path[-1]) for point in points if point.path != device]

    def misdirected(self, path: Path) -> str | None:
        """Describe the mistake if a command for `path` is meant for a device, but would only be written."""
        return self.missing_part(path) or self._index.misdirected(path)


def catalogue_of(config: Config) -> Catalogue:
    """Return the catalogue of a configuration. It is that of the earlier plan if it would be the same."""
    return config.read_once(_kept_catalogue, config.root)


def _kept_catalogue(config: Config, root: Path) -> Catalogue:
    inputs = dict(config.tree)
    if isinstance(record := inputs.get(RECORD), dict):  # each apply changes its hashes, which a catalogue ignores
        inputs[RECORD] = record.get(PROVIDED), annotations_in(record)
    return config.memo.get(Catalogue, inputs, partial(Catalogue, config, root))


def _whole_of(point: Point) -> Path | None:
    return point.source.device.whole if point.source and point.source.device else None


def pattern_of(points: Sequence[Point]) -> Pattern:
    """Return the smallest subtree that has all these points."""
    start = points[0].path
    while not all(point.path.is_below(start) for point in points):
        start = start.parent
    return Pattern.below(start)


def label_of(path: Path) -> str:
    """Name a value by its path: ``home.bath.window`` is "bath window"."""
    return " ".join(map(str, path[1:] or path)).replace("_", " ")

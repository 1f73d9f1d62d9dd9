"""Applies the device model to an agent's outputs, and follows the annotations in the tree.

The model gets an output together with the others of its hardware. For a door or a group, it also gets the contacts and
the members, whose declarations are followed in the tree, because they may belong to other agents.
"""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Callable, Iterable
from functools import partial
from typing import Final, NamedTuple

from kvagents.framework.planning.attributes import Input, Output
from kvagents.framework.planning.declare import sources_of
from kvagents.framework.planning.profiles import MAY_OPEN, opens_a_way
from kvagents.framework.tree.follower import Hear
from kvagents.framework.tree.kv import WatchItem
from kvnode.client import Change, Uptodate
from kvnode.core.path import Path
from kvnode.data.subtrees import ABOUT, SOURCES
from kvnode.model.about import About
from kvnode.model.device_model.doors import DOOR, RELAY_KINDS
from kvnode.model.device_model.entrances import is_opener
from kvnode.model.device_model.finding import devices_among
from kvnode.model.device_model.model import Device, Devices, DoorWiring
from kvnode.model.device_model.types import surely_lets_in
from kvnode.model.points import Points
from kvnode.model.sources import Source

MAX_NEIGHBOURS: Final = 16
"""Hardware with more outputs is a board of channels, each of which is described on its own."""
_NO_ABOUT: Final = About()
_OF_ENTRANCES: Final = (*MAY_OPEN, *RELAY_KINDS, "move")


class GroupWiring(NamedTuple):
    """The points from which the reading of a group follows."""

    members: tuple[Path, ...]
    is_cover: bool
    is_reported: bool = False
    """True if its gateway tells whether it is on. The members then only say whether that can be trusted."""


class Relatives(NamedTuple):
    """The entries of an output's members, if it is a group, and those of the groups that it is in."""

    members: set[Path]
    groups: set[Path]


class Description(NamedTuple):
    """The place of an output in its device. It has a `wiring` if it is the relay of a door, or a group."""

    opens_a_way: bool = False
    is_in_door: bool = False
    wiring: DoorWiring | GroupWiring | None = None
    is_opener: bool = False


class _Known(NamedTuple):
    point: Path
    source: Source
    places: frozenset[Path]
    """The paths that stand for it: those of its point, its device and its hardware."""
    on_change: Callable[[], None]

    @property
    def scopes(self) -> set[Path]:
        """The paths whose annotations can concern it."""
        return {*self.places, *(Path(self.point[:size]) for size in range(1, len(self.point)))}


class FollowedDevices:
    """Describes outputs as the page and the rules see them. Each is named by the entry that configures it."""

    def __init__(self) -> None:
        self._points: Final = Points()
        self._outputs: Final[dict[Path, _Known]] = {}
        self._at: Final[defaultdict[Path, set[Path]]] = defaultdict(set)
        """The entries that each path stands for."""
        self._below: Final[defaultdict[Path, set[Path]]] = defaultdict(set)
        """The entries that the annotation of each path can concern."""
        self._followers: Final[dict[Path, set[Path]]] = {}
        """The paths below which declarations are followed, each with the entries that depend on them."""
        self._declared: Final[set[Path]] = set()
        """The points that were found there."""
        self._loading: Final = {ABOUT}
        self._subscribe: Callable[[Path, Hear], object] | None = None
        self._devices: Final[dict[frozenset[Path], Devices]] = {}
        self._relatives: dict[Path, Relatives] | None = None

    @property
    def is_current(self) -> bool:
        """True if all annotations and declarations that were asked for have arrived."""
        return not self._loading

    def follow(self, subscribe: Callable[[Path, Hear], object]) -> None:
        """Follow ``@.about`` for as long as the agent runs. Only the first call has an effect."""
        if self._subscribe is None:
            self._subscribe = subscribe
            subscribe(ABOUT, partial(self._on_change, ABOUT))

    def add(self, output: Output, input: Input | None, device: Path, on_change: Callable[[], None]) -> None:
        """Add an output, which is a part of `device`. `on_change` is called when its description may have changed."""
        for point, source in sources_of("", [input, output]).items():
            places = {point, device}
            if source.device is not None:
                places |= {source.device.path, source.device.whole or point}
            self._points.sources[point] = source
            known = _Known(point, source, frozenset(places), on_change)
            self._outputs[output.path] = known
            for place in places:
                self._at[place].add(output.path)
            for scope in known.scopes:
                self._below[scope].add(output.path)
            self._forget_answers()
            self._notify(self._neighbours(known) - {output.path})

    def remove(self, entry: Path) -> None:
        """Forget an output."""
        if (known := self._outputs.pop(entry, None)) is None:
            return
        for index, paths in ((self._at, known.places), (self._below, known.scopes)):
            for path in paths:
                index[path].discard(entry)
                if not index[path]:
                    del index[path]
        if self._own_source(known.point) is None and known.point not in self._declared:
            del self._points.sources[known.point]
        self._forget_answers()

    def _own_source(self, point: Path) -> Source | None:
        outputs = (self._outputs[entry] for entry in self._at.get(point, ()))
        return next((known.source for known in outputs if known.point == point), None)

    # -- devices ---------------------------------------------------------------------------------------------------

    def describe(self, entry: Path) -> Description:
        """Describe an output. Its wiring is final only if the index :attr:`is_current` afterwards."""
        known = self._outputs.get(entry)
        if known is None:
            return Description()
        if known.source.relay is not None:
            return Description(opens_a_way=True, is_opener=True)
        point = self._points.point(known.point)
        kind = point.kind_name
        device = self._device_of(entry, kind) if kind in _OF_ENTRANCES or surely_lets_in([point]) else None
        if device is None:
            return Description(wiring=self._group_wiring(entry, kind))
        is_relay = device.wiring is not None and device.wiring.relay == known.point
        wiring = device.wiring if is_relay else self._group_wiring(entry, kind)
        is_in_door = device.type.name == DOOR
        return Description(opens_a_way(device, known.point), is_in_door, wiring, is_opener(device, known.point))

    def _device_of(self, entry: Path, kind: str | None) -> Device | None:
        known = self._outputs[entry]
        points = {known.point, *(self._outputs[neighbour].point for neighbour in self._neighbours(known))}
        for place in (*known.places, known.point.parent):
            about = self._points.abouts.get(place, _NO_ABOUT)
            if about.type == DOOR and kind in RELAY_KINDS:
                points |= self._points_below([place, *about.contacts], entry)
        key = frozenset(points)
        if key not in self._devices:
            self._devices[key] = devices_among(self._points, points)
        return self._devices[key].owner(known.point)

    def _neighbours(self, known: _Known) -> set[Path]:
        """Return the entries of the hardware that an output belongs to."""
        declared = known.source.device
        if declared is not None:
            entries = self._below[declared.whole or declared.path]
        elif self._points.abouts.get(known.point.parent, _NO_ABOUT).type:
            entries = self._below[known.point.parent]
        else:
            return set()
        return entries if len(entries) <= MAX_NEIGHBOURS else set()

    def _points_below(self, tops: list[Path], entry: Path) -> set[Path]:
        self._follow_declarations(tops, entry)
        paths = (path for path in (*self._declared, *self._points.abouts) if any(map(path.is_below, tops)))
        return set(filter(self._points.is_point, paths))

    # -- groups ----------------------------------------------------------------------------------------------------

    def _group_wiring(self, entry: Path, kind: str | None) -> GroupWiring | None:
        """Return the points whose readings make up a group's. A gateway tells whether its own groups are on."""
        is_cover = kind == "cover"
        if not is_cover and kind not in ("light", "switch"):
            return None
        members = self._listed_members(entry)
        self._follow_declarations(members, entry)
        points = [self._points.point(self._points.main_of(member)) for member in members]
        kinds = ("cover",) if is_cover else ("light", "switch", "fan")
        if not points or any(point.kind_name not in kinds for point in points):
            return None
        own = self._outputs[entry].point
        paths = tuple(point.path for point in points if point.path != own)
        is_reported = not is_cover and not self._annotated_members(entry)
        return GroupWiring(paths, is_cover, is_reported) if paths else None

    def relatives(self, entry: Path) -> Relatives | None:
        """Return the outputs that a write to this one changes too, or None if there are none."""
        if self._relatives is None:
            self._relatives = self._find_relatives()
        return self._relatives.get(entry)

    def single_members(self, group: Path) -> set[Path] | None:
        """Return the members of a group that are not groups themselves, or None if this agent lacks any of them."""
        relatives = self.relatives(group)
        if relatives is None:
            return None
        listed = {entry: self._listed_members(entry) for entry in (group, *relatives.members)}
        if not all(self._entries_of(member) for members in listed.values() for member in members):
            return None
        return {entry for entry, members in listed.items() if not members}

    def _find_relatives(self) -> dict[Path, Relatives]:
        direct = {entry: members for entry in self._outputs if (members := self._members_of(entry))}
        relatives: defaultdict[Path, Relatives] = defaultdict(lambda: Relatives(set(), set()))
        for group, members in direct.items():
            waiting = list(members)
            while waiting:
                member = waiting.pop()
                if member != group and member not in relatives[group].members:
                    relatives[group].members.add(member)
                    relatives[member].groups.add(group)
                    waiting += direct.get(member, ())
        return dict(relatives)

    def _members_of(self, group: Path) -> set[Path]:
        return {entry for member in self._listed_members(group) for entry in self._entries_of(member)}

    def _entries_of(self, member: Path) -> set[Path]:
        return {entry for entry in self._at.get(member, ()) if not self._is_setting(entry)}

    def _listed_members(self, entry: Path) -> list[Path]:
        """Return the direct members of a group. An annotation wins over what the group announces."""
        declared = self._outputs[entry].source.device
        announced = () if declared is None or self._is_setting(entry) else declared.members
        return self._annotated_members(entry) or list(announced)

    def _annotated_members(self, entry: Path) -> list[Path]:
        if self._is_setting(entry):
            return []
        abouts = (self._points.abouts.get(place, _NO_ABOUT) for place in self._outputs[entry].places)
        return [member for about in abouts for member in about.members]

    def _is_setting(self, entry: Path) -> bool:
        return self._outputs[entry].source.category is not None

    # -- the tree --------------------------------------------------------------------------------------------------

    def _follow_declarations(self, tops: Iterable[Path], entry: Path) -> None:
        if self._subscribe is None:
            return
        for top in tops:
            if top not in self._followers:
                self._followers[top] = set()
                self._loading.add(SOURCES / top)
                self._subscribe(SOURCES / top, partial(self._on_change, SOURCES / top))
            self._followers[top].add(entry)

    def _on_change(self, subscription: Path, item: WatchItem) -> None:
        if isinstance(item, Change):
            self._take(item)
        elif isinstance(item, Uptodate) and subscription in self._loading:
            self._loading.remove(subscription)
            if self.is_current:
                self._notify(self._outputs)

    def _take(self, change: Change) -> None:
        path = Path(change.path[2:])
        self._points.take(change.path, change.value)
        if change.path.is_below(SOURCES):
            if path in self._points.sources:
                self._declared.add(path)
            else:
                self._declared.discard(path)
            if (own := self._own_source(path)) is not None:
                self._points.sources.setdefault(path, own)
        self._forget_answers()
        if self.is_current:
            followers = (entries for top, entries in self._followers.items() if path.is_below(top))
            self._notify(self._below.get(path, set()).union(*followers))

    def _forget_answers(self) -> None:
        self._relatives = None
        self._devices.clear()

    def _notify(self, entries: Iterable[Path]) -> None:
        for entry in sorted(entries, key=lambda entry: entry.key):
            if entry in self._outputs:
                self._outputs[entry].on_change()

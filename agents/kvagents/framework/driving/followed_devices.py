"""The doors and groups among an agent's outputs, by their declarations and by the annotations in the tree."""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Callable
from typing import Final, NamedTuple

from kvagents.framework.planning.attributes import Input, Output
from kvagents.framework.planning.declare import sources_of
from kvagents.framework.planning.habits import MAY_OPEN, opens_a_way
from kvagents.framework.tree.follower import Hear
from kvagents.framework.tree.kv import WatchItem
from kvnode.client import Change, Uptodate
from kvnode.core.path import Path
from kvnode.data._devices.finding import devices_among
from kvnode.data.about import ABOUT
from kvnode.data.points import Points


class Relatives(NamedTuple):
    """The entries of an output's members, if it is a group, and those of the groups that it is in."""

    members: set[Path]
    groups: set[Path]


class _Known(NamedTuple):
    point: Path
    places: frozenset[Path]
    """The paths that stand for it: those of its point, its device and its hardware."""
    on_change: Callable[[], None]


class FollowedDevices:
    """Describes outputs as the page and the rules see them. Each is named by the entry that configures it."""

    def __init__(self) -> None:
        self._points: Final = Points()
        self._outputs: Final[dict[Path, _Known]] = {}
        self._at: Final[defaultdict[Path, set[Path]]] = defaultdict(set)
        """The entries that each path stands for."""
        self._relatives: dict[Path, Relatives] | None = None
        self._is_followed = self._is_known = False

    def follow(self, subscribe: Callable[[Hear], object]) -> None:
        """Call `subscribe` once, to follow ``@.about`` for as long as the agent runs."""
        if not self._is_followed:
            self._is_followed = True
            subscribe(self._hear)

    def add(self, output: Output, input: Input | None, device: Path, on_change: Callable[[], None]) -> None:
        """Describe an output, which is a part of `device`. `on_change` is called when its annotations change."""
        for point, source in sources_of("", [input, output]).items():
            places = {point, device}
            if source.device is not None:
                places |= {source.device.path, source.device.whole or point}
            self._points.sources[point] = source
            self._outputs[output.path] = _Known(point, frozenset(places), on_change)
            for place in places:
                self._at[place].add(output.path)
            self._relatives = None

    def remove(self, entry: Path) -> None:
        """Forget an output."""
        if (known := self._outputs.pop(entry, None)) is None:
            return
        for place in known.places:
            self._at[place].discard(entry)
            if not self._at[place]:
                del self._at[place]
        if not any(self._outputs[twin].point == known.point for twin in self._at.get(known.point, ())):
            del self._points.sources[known.point]
        self._relatives = None

    def opens_a_way(self, entry: Path) -> bool:
        """Return True if an output moves a door or a gate, or is the relay of one."""
        known = self._outputs.get(entry)
        if known is None or self._points.sources[known.point].kind not in MAY_OPEN:
            return False
        return opens_a_way(devices_among(self._points, [known.point]).owner(known.point), known.point)

    def relatives(self, entry: Path) -> Relatives | None:
        """Return the outputs that a write to this one changes too, or None if there are none."""
        if self._relatives is None:
            self._relatives = self._find_relatives()
        return self._relatives.get(entry)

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

    def _members_of(self, entry: Path) -> set[Path]:
        """Return the direct members of a group. An annotation wins over what the group announces."""
        if self._is_setting(entry):
            return set()
        known = self._outputs[entry]
        abouts = (self._points.abouts.get(place) for place in known.places)
        members = [member for about in abouts if about is not None for member in about.members]
        if not members and (declared := self._points.sources[known.point].device) is not None:
            members = list(declared.members)
        return {found for member in members for found in self._at.get(member, ()) if not self._is_setting(found)}

    def _is_setting(self, entry: Path) -> bool:
        return self._points.sources[self._outputs[entry].point].category is not None

    def _hear(self, item: WatchItem) -> None:
        if isinstance(item, Change):
            self._points.take(item.path, item.value)
            self._relatives = None
            if self._is_known:
                self._tell(Path(item.path[len(ABOUT) :]))
        elif isinstance(item, Uptodate) and not self._is_known:
            self._is_known = True
            for place in list(self._points.abouts):
                self._tell(place)

    def _tell(self, place: Path) -> None:
        for entry in list(self._at.get(place, ())):
            self._outputs[entry].on_change()

"""Finds the points that a telegram to another address moves, such as the blinds behind a central address. Pure.

A point listens to the further addresses in its lists, and to those of the groups that have it among their ``members``.
A group's address belongs to the part of the member that takes the same telegrams: up and down to up and down,
brightness to brightness. If there is none, as for a scene, the effect on the member is unknown.
"""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Collection, Hashable, Iterator, Mapping, Sequence
from enum import Enum, auto
from typing import Final, NamedTuple

from kvagents.knx.config import KnxPoint
from kvnode.core.path import Path

_STOP_TYPES: Final = ("1.007", "1.010")
_SWITCHED_KINDS: Final = ("light", "switch", "fan", "brightness", "cover")
"""The kinds of the values that a scene may have changed."""


class Effect(Enum):
    """The meaning of a telegram for a point that listens to it."""

    COMMAND = auto()
    """The same as at the point's own address."""
    STOP = auto()
    """It stops a timed blind."""
    UNKNOWN = auto()


class Listener(NamedTuple):
    """The entry of a point that listens. If it `is_member`, its output knows of the agent's own writes to the group."""

    entry: Path
    effect: Effect
    is_member: bool


class _Inlet(NamedTuple):
    """An address at which a point's device takes commands. Those of the same `sort` take the same telegrams."""

    point: KnxPoint
    address: int
    sort: Hashable
    effect: Effect


def listeners_by_address(
    points: Collection[KnxPoint], groups: Mapping[Path, Sequence[Path]]
) -> dict[int, list[Listener]]:
    """Return the listeners of each address. `groups` has the ``members`` of the annotated paths."""
    by_address: defaultdict[int, dict[Path, Listener]] = defaultdict(dict)
    for point in points:
        for address in point.listens_to:
            by_address[address][point.path] = Listener(point.path, Effect.COMMAND, is_member=False)
        for address in point.travel.further_stops if point.travel else ():
            by_address[address][point.path] = Listener(point.path, Effect.STOP, is_member=False)
    at_path = _by_place(points) if groups else {}
    for group in groups.keys() & at_path.keys():
        commanded = [point for point in at_path[group] if point.output is not None or _value_path(point) == group]
        for member in _all_members(group, groups) & at_path.keys():
            for address, listener in _member_listeners(commanded, at_path[member]):
                if listener.effect is not Effect.UNKNOWN or listener.entry not in by_address[address]:
                    by_address[address][listener.entry] = listener
    return {address: list(listeners.values()) for address, listeners in by_address.items()}


def _value_path(point: KnxPoint) -> Path | None:
    if point.input is not None:
        return point.input.dest
    return None if point.output is None else point.output.state


def _kind(point: KnxPoint) -> str | None:
    flow = point.input or point.output
    return None if flow is None else flow.kind


def _by_place(points: Collection[KnxPoint]) -> dict[Path, list[KnxPoint]]:
    """Index the points by the paths that can name them: their own, and that of their device."""
    at_path = defaultdict[Path, list[KnxPoint]](list)
    for point in points:
        if path := _value_path(point):
            at_path[path].append(point)
            at_path[path.parent].append(point)
    return at_path


def _all_members(group: Path, groups: Mapping[Path, Sequence[Path]]) -> set[Path]:
    """Return the members of a group, with those of the groups among them."""
    members: set[Path] = set()
    waiting = list(groups[group])
    while waiting:
        member = waiting.pop()
        if member != group and member not in members:
            members.add(member)
            waiting += groups.get(member, ())
    return members


def _inlets(point: KnxPoint) -> Iterator[_Inlet]:
    if point.travel is not None:
        yield _Inlet(point, point.address, "bit", Effect.COMMAND)
        for address in point.travel.stops:
            yield _Inlet(point, address, "stop", Effect.STOP)
    elif point.datapoint.number in _STOP_TYPES:
        yield _Inlet(point, point.address, "stop", Effect.COMMAND)
    elif point.datapoint.is_binary:
        yield _Inlet(point, point.address, "bit", Effect.COMMAND)
    else:
        yield _Inlet(point, point.address, (point.datapoint.number, _kind(point)), Effect.COMMAND)


def _member_listeners(group: Sequence[KnxPoint], member: Sequence[KnxPoint]) -> list[tuple[int, Listener]]:
    """Return the addresses of a group, each with the points of one member that listen to it."""
    centrals = [inlet for point in group for inlet in _inlets(point)]
    inlets = [inlet for point in member for inlet in _inlets(point)]
    own_addresses = {inlet.address for inlet in inlets}
    matches = [(central, inlet) for central in centrals for inlet in _counterparts(central, inlets)]
    pairs = [(central, Listener(inlet.point.path, inlet.effect, is_member=True)) for central, inlet in matches]
    if not pairs:
        switched = [point for point in member if _kind(point) in _SWITCHED_KINDS]
        unknown = [Listener(point.path, Effect.UNKNOWN, is_member=True) for point in switched]
        pairs = [(central, listener) for central in centrals for listener in unknown]
    return [
        (address, listener)
        for central, listener in pairs
        for address in _addresses(central)
        if address not in own_addresses
    ]


def _addresses(central: _Inlet) -> tuple[int, ...]:
    """Return a group's address with those that the group itself listens to."""
    return (central.address, *central.point.listens_to) if central.effect is Effect.COMMAND else (central.address,)


def _counterparts(central: _Inlet, inlets: Sequence[_Inlet]) -> list[_Inlet]:
    """Return the inlet of a member that is most like a group's, with any others at the same address."""

    def likeness(inlet: _Inlet) -> tuple[bool, ...]:
        point = inlet.point
        return point.output is not None, point.path[-1] == central.point.path[-1], _kind(point) == _kind(central.point)

    candidates = [inlet for inlet in inlets if inlet.sort == central.sort]
    if not candidates:
        return []
    best = max(candidates, key=likeness)
    return [inlet for inlet in candidates if inlet.address == best.address]

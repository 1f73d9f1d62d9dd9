"""Pairs status addresses with their commands, and gathers addresses into lights, covers and thermostats. Pure.

Both work in rounds, from the strongest evidence to the weakest: the ETS function, the channel of the actuator, the
names. Addresses belong together if they share a round's key and no other address competes with them. A missing pair
is a nuisance and a wrong one a fault, so anything ambiguous is left alone.
"""

from __future__ import annotations

from collections import Counter, defaultdict
from collections.abc import Callable, Hashable, Iterable
from dataclasses import replace
from itertools import product
from typing import Final

from kvagents.knx.datapoints import address_text
from kvagents.knx.ets_group import Group, Linked, Member, path_of
from kvagents.knx.ets_purpose import TYPES, main_type, trade_of
from kvagents.knx.ets_setpoints import with_purposes
from kvagents.knx.ets_shift import join_shift, with_doubts
from kvagents.knx.ets_words import STATUS, is_about_setpoint, is_base_setpoint, is_comfort, subject, title, words
from kvnode.core.path import Path

Key = Callable[[Group], Hashable]
"""Returns None for an address that takes no part in the round."""

_DEVICES: Final = {
    **dict.fromkeys(("switch", "brightness", "colour_temp", "colour"), "light"),
    **dict.fromkeys(("move", "stop", "position", "tilt"), "cover"),
    **dict.fromkeys(("temperature", "setpoint", "mode", "valve"), "climate"),
}
_MAIN: Final = {"light": ("switch",), "cover": ("move", "position"), "climate": ("setpoint", "mode")}
"""A device needs one of these parts as a command."""
BY_NAME: Final = "by name"


def with_states(groups: Iterable[Group], setpoints: str = "") -> list[Group]:
    """Pair states with their commands, form devices, and disambiguate names. `setpoints` is the user's pattern."""
    given = list(groups)
    blank = {group.address for group in given if not (group.dpt or group.function or group.objects)}
    purposed = with_purposes(given, setpoints)
    found = [
        replace(group, dpt=None, guesses=()) if group.is_status and group.address in blank else group
        for group in _paired(_with_shifts(purposed))
    ]  # only a command can vouch for the type of a blank status, which may be a mere placeholder
    return _with_unique_paths(with_doubts(_with_devices(_with_listening(found))))


def _actuators(group: Group) -> list[Linked]:
    """The objects that obey an address. Keys that follow it for their own state count only if nothing else does."""
    objects = [linked for linked in group.objects if linked.listens and STATUS not in words(linked.text)]
    return [linked for linked in objects if not linked.sends] or objects


def _with_listening(groups: list[Group]) -> list[Group]:
    """Give each command the other commands that all of its actuators are linked to."""
    commands = {group.address for group in groups if not group.is_status}

    def listened_to(group: Group) -> tuple[int, ...]:
        links = [set(actuator.addresses) for actuator in _actuators(group)]
        if not links or not group.is_set:
            return ()
        return tuple(sorted((set.intersection(*links) & commands) - {group.address}))

    return [replace(group, listens_to=listened_to(group)) for group in groups]


def _function(group: Group) -> Hashable:
    return group.function.id if group.function is not None and group.part is not None else None


def _channel(group: Group) -> Hashable:
    """The one actuator channel behind an address. Central addresses have several."""
    reporters = [linked for linked in group.objects if linked.sends and not linked.listens]
    objects = reporters if group.is_status else _actuators(group)
    channels = {one.channel for one in objects}
    return min(channels) if len(channels) == 1 and group.part is not None else None


def _own_words(group: Group) -> tuple[str, ...]:
    """The words that must agree. If the purpose is unknown, those that may describe it count too."""
    if group.part is not None:
        return _naming_words(group, subject(group.names[-1], below=" ".join(group.names[-2:-1])))
    return tuple(word for word in words(group.names[-1]) if word != STATUS)


def _naming_words(group: Group, candidates: tuple[str, ...]) -> tuple[str, ...]:
    """Leave out the words that describe a setpoint. "Comfort" is one of them once the setpoint has its status."""
    if group.part not in ("setpoint", "shift"):
        return candidates
    if group.setpoint_words:
        candidates = tuple(word for word in candidates if word not in group.setpoint_words)
    if group.state is not None:
        candidates = tuple(word for word in candidates if not is_base_setpoint(word))
    return tuple(word for word in candidates if not is_about_setpoint(word))


def _whole_name(group: Group) -> Hashable:
    """The name with those of the groups above it, leaving out levels such as "Switching" and "Status"."""
    levels = [_naming_words(group, subject(name)) for name in group.names[:-1]]
    above = tuple(filter(None, levels))
    return above, _in_any_order(_own_words(group))


def _thermostat_name(group: Group) -> Hashable:
    """The whole name of a setpoint, less the word "comfort", which the report of the present one lacks."""
    if group.part != "setpoint":
        return None
    names = group.names
    if not group.is_status:
        names = tuple(" ".join(word for word in words(name) if not is_comfort(word)) for name in names)
    is_linked = bool(group.objects)  # a central setpoint may have a placeholder for its report
    return _whole_name(replace(group, names=names)), is_linked


def _in_any_order(found: tuple[str, ...]) -> Hashable:
    """Words may move or repeat, but "Room 1 lamp 2" is not "Room 2 lamp 1"."""
    return frozenset(word for word in found if not word.isdecimal()), tuple(filter(str.isdecimal, found))


def _with_shifts(groups: list[Group]) -> list[Group]:
    """Join each shift and its status to the address that reports the setpoint of the same thermostat."""
    free = {group.address: group for group in groups if group.part in ("setpoint", "shift")}
    setpoints: dict[int, Group] = {}
    joined: set[int] = set()
    rounds = ((_function, "by its function"), (_channel, "by actuator channel"), (_whole_name, BY_NAME))
    for needs_status, (key, how) in product((True, False), rounds):
        for thermostat in _by_key(free.values(), key, lambda _: None).values():
            setpoint = join_shift(thermostat, how)
            if setpoint is None or setpoint.shift is None:
                continue
            if needs_status and setpoint.shift.state == setpoint.shift.address:
                continue  # a later round may find it
            setpoints[setpoint.address] = setpoint
            joined |= {setpoint.shift.address, setpoint.shift.state}
            for group in thermostat:
                del free[group.address]
    return [setpoints.get(group.address, group) for group in groups if group.address not in joined]


def _paired(groups: list[Group]) -> list[Group]:
    mixed = {group.names[:-1] for group in groups if not group.is_status and group.dpt is not None}

    def name_below(depth: int) -> Key:
        """The name alone, for a status in a group that holds nothing else."""

        def key(group: Group) -> Hashable:
            if not _own_words(group) or (group.is_status and group.names[:-1] in mixed):
                return None
            return group.names[:-1][:depth], _in_any_order(_own_words(group))

        return key

    def same_place(group: Group) -> Hashable:
        return group.names[:-1], _in_any_order(_own_words(group))

    rounds: list[tuple[Key, str | None]] = [(_function, None), (_channel, "by actuator channel")]
    rounds += [(key, BY_NAME) for key in (same_place, _whole_name, name_below(1), name_below(0), _thermostat_name)]
    commands = {group.address: group for group in groups if group.is_set and group.shift is None}
    statuses = {group.address: group for group in groups if group.is_status}
    joined: set[int] = set()
    for key, how in rounds:
        namesakes = _by_key(commands.values(), key, _what)
        for found, (status, *rivals) in _by_key(statuses.values(), key, _what).items():
            candidates = namesakes.get(found, [])
            if rivals or len(candidates) != 1 or candidates[0].state is not None:
                continue
            command = candidates[0]
            if how == BY_NAME and _contradict(command, status):
                continue
            guess = (f"its status is {address_text(status.address)}, {how}",) if how else ()
            commands[command.address] = replace(
                command, state=status.address, has_secured_state=status.is_secured, guesses=command.guesses + guess
            )
            joined.add(statuses.pop(status.address).address)
    return [commands.get(group.address, group) for group in groups if group.address not in joined]


def _what(group: Group) -> Hashable:
    """A status must have the purpose and the encoding of its command."""
    return group.part, "1" if main_type(group) == "1" else group.dpt


def _contradict(one: Group, other: Group) -> bool:
    """Return True if two addresses of the same name are known to be different things."""
    return any(len({key(one), key(other)} - {None}) > 1 for key in (trade_of, _function))


def _by_key(groups: Iterable[Group], key: Key, also: Key) -> dict[Hashable, list[Group]]:
    found: defaultdict[Hashable, list[Group]] = defaultdict(list)
    for group in groups:
        if (value := key(group)) is not None:
            found[value, also(group)].append(group)
    return found


def _device_type(group: Group) -> str | None:
    """The type of map that an address fits into."""
    if group.dpt is None or group.part not in _DEVICES or (main_type(group) != "1" and group.dpt != TYPES[group.part]):
        return None
    if group.part == "switch" and trade_of(group) not in (None, "light"):
        return None
    if group.part in ("move", "stop") and not group.is_set:
        return None
    return _DEVICES[group.part]


def _with_devices(groups: list[Group]) -> list[Group]:
    free = {group.address: group for group in groups if _device_type(group)}
    members: dict[int, Group] = {}
    paths: set[Path] = set()
    for key, how in ((_function, None), (_whole_name, BY_NAME), (_channel, "by actuator channel")):
        for candidates in _by_key(free.values(), key, _device_type).values():
            type = _DEVICES[candidates[0].part or ""]
            parts = _unrivalled(candidates)
            mains = [one for name in _MAIN[type] for one in candidates if one.part == name and one.is_set]
            mains.sort(key=lambda group: group.shift is None)
            if not mains or mains[0] not in parts or len(parts) < 2:
                continue
            main = mains[0]
            device = Member(type, _unique(_device_names(main, parts), main.address, paths))
            room = main.room or next((part.room for part in parts if part.room), None)
            for part in parts:
                is_guess = how is not None and part is not main
                guess = (f"it is the {part.part} of {address_text(main.address)}, {how}",) if is_guess else ()
                members[part.address] = replace(part, device=device, room=room, guesses=part.guesses + guess)
                del free[part.address]
    return [members.get(group.address, group) for group in groups]


def _unrivalled(candidates: list[Group]) -> list[Group]:
    """Keep each address that is the only one for its part, or else the only command for it."""
    if any(group.shift for group in candidates):  # a base setpoint beside it stays a value of its own
        candidates = [group for group in candidates if group.shift or group.part != "setpoint"]
    counts = Counter(one.part for one in candidates)
    commands = Counter(one.part for one in candidates if one.is_set)
    return [one for one in candidates if counts[one.part] == 1 or (one.is_set and commands[one.part] == 1)]


def _device_names(main: Group, parts: list[Group]) -> tuple[str, ...]:
    above = [name for name in main.names[:-1] if all(name in part.names[:-1] for part in parts)]
    if main.function is not None and main.function.name:
        room = [main.room] if main.room and main.room not in above else []
        return (*above, *room, main.function.name)
    plainly_named = (
        part for part in (main, *parts) if _naming_words(part, words(part.names[-1])) == words(part.names[-1])
    )
    name = title(next(plainly_named, main).names[-1])
    return (*above, name or _DEVICES[main.part or ""])


def _with_unique_paths(groups: list[Group]) -> list[Group]:
    paths = {path_of(group.device.names) for group in groups if group.device}
    return [
        group if group.device else replace(group, names=_unique(group.names, group.address, paths)) for group in groups
    ]


def _unique(names: tuple[str, ...], address: int, taken: set[Path]) -> tuple[str, ...]:
    """Append the address to a name whose path is `taken`, and take the resulting path."""
    if path_of(names) in taken:
        names = (*names[:-1], f"{names[-1]} {address_text(address)}")
    taken.add(path_of(names))
    return names

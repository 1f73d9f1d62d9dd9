"""Finds the setpoints whose names do not reveal them, and lists the temperatures that may be some. Pure.

A setpoint and a measurement have the same type, and a controller listens to both. But a measurement has a sensor that
sends it. That alone is not proof, since a server may send it too, and a wrong room temperature would upset the
heating. So flags decide only if nothing speaks against them, and the user names the rest with a pattern.
"""

from __future__ import annotations

import re
import unicodedata
from collections.abc import Container
from dataclasses import replace
from fnmatch import fnmatchcase
from typing import Final

from kvagents.knx.datapoints import address_text
from kvagents.knx.ets_group import Group
from kvagents.knx.ets_purpose import as_setpoint, with_purpose
from kvagents.knx.ets_words import is_sensor, purposes, words

_FLOATS: Final = ("9", "9.001")


def is_named(group: Group, pattern: str) -> bool:
    """Return True if the pattern matches an address, its name, its whole name, or the texts of all its objects."""
    for alternative in filter(None, map(str.strip, _folded(pattern).split("|"))):
        glob = alternative.replace("[", "[[]")
        if fnmatchcase(address_text(group.address), glob):
            return True
        if not re.search("[*?]", glob):
            glob = f"*{glob}*"
        if any(fnmatchcase(_folded(name), glob) for name in (group.names[-1], "/".join(group.names))):
            return True
        if group.objects and all(fnmatchcase(_folded(linked.text), glob) for linked in group.objects):
            return True
    return False


def names_any(groups: list[Group], pattern: str) -> bool:
    """Return True if the pattern matches an address that can be a setpoint."""
    return any(_can_be_named(with_purpose(group)) for group in groups if is_named(group, pattern))


def _folded(text: str) -> str:
    return unicodedata.normalize("NFC", text).casefold()


def with_purposes(groups: list[Group], pattern: str) -> list[Group]:
    """Give each address its purpose. The setpoints include those that the `pattern` or the objects reveal."""
    explicit = {linked.device for group in groups for linked in group.objects if _says_setpoint(linked.text)}
    naming = frozenset(word for word in words(pattern) if not word.isdecimal())
    purposed = []
    for given in groups:
        group = with_purpose(given)
        if _can_be_named(group) and is_named(group, pattern):
            group = replace(as_setpoint(given), setpoint_words=naming)
        elif _is_undecided(group) and (evidence := _evidence(group, explicit)):
            group = as_setpoint(given)
            group = replace(
                group, setpoint_words=frozenset(), guesses=(*group.guesses, f"it is a setpoint, {evidence}")
            )
        purposed.append(group)
    return purposed


def _can_be_named(group: Group) -> bool:
    is_untyped = group.dpt is None and group.unsupported_dpt is None and not group.objects
    return is_untyped or group.dpt in _FLOATS


def _is_undecided(group: Group) -> bool:
    """Return True for a temperature that neither its name nor its role calls a setpoint or a measurement."""
    if group.dpt not in _FLOATS or group.part == "setpoint":
        return False
    if group.function is not None and group.function.role == "TempRoom":
        return False
    return "actual" not in purposes(group.names[-1]) and not is_sensor(group.names[-1])


def _says_setpoint(text: str) -> bool:
    """A wall switch may have "setpoint shift" in the texts of all its objects, so that does not count."""
    return purposes(text) & {"setpoint", "shift"} == {"setpoint"}


def _evidence(group: Group, explicit: Container[str]) -> str | None:
    """Say what shows a temperature to be a setpoint. The `explicit` devices call their setpoints so."""
    if group.part != "temperature" and group.dpt != "9.001":
        return None
    senders = [linked for linked in group.objects if linked.sends and not linked.listens]
    if any(_says_setpoint(linked.text) for linked in group.objects):
        return "by its objects" if all(_says_setpoint(linked.text) for linked in senders) else None
    receivers = [linked for linked in group.objects if linked.listens and not linked.sends]
    if senders or not receivers or group.is_status:
        return None
    if any(linked.device in explicit or _may_measure(linked.text) for linked in group.objects):
        return None
    return "by its flags: a device takes it, and no sensor sends it"


def _may_measure(text: str) -> bool:
    return "temp" in text.lower() or is_sensor(text) or not purposes(text).isdisjoint(("actual", "temperature"))


def sensor_kinds(groups: list[Group]) -> dict[int, str]:
    """Return the kinds of the addresses that are known to measure a temperature or a humidity."""
    doubtful = {group.address for group in possible_setpoints(groups)}
    kinds = {}
    for group in groups:
        if group.is_set or group.address in doubtful:
            continue
        if group.dpt == "9.001" and group.part == "temperature":
            kinds[group.address] = "temperature"
        elif group.dpt == "9.007" and "setpoint" not in purposes(group.names[-1]):
            kinds[group.address] = "humidity"
    return kinds


def possible_setpoints(groups: list[Group]) -> list[Group]:
    """Return the temperatures that take no commands, although nothing shows them to be measured."""
    with_setpoint = {group.device for group in groups if group.device and group.part == "setpoint"}
    possible = []
    for group in groups:
        if not _is_undecided(group) or group.is_set or group.device in with_setpoint:
            continue
        is_other_number = group.dpt == "9" and group.part is None
        seems_measured = is_other_number or any(_may_measure(linked.text) for linked in group.objects)
        if group.listens is not False or not seems_measured:
            possible.append(group)
    return possible

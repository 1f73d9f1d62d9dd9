"""Keeps people from getting around their rights by describing a device differently.

A right to write a value also covers its entries in ``@.about`` and ``@.sources``, so that people can name their
devices. But :mod:`.household` and the rules depend on those entries. So the guard lists the facts that protect the
devices before and after a write, and refuses it if one of them would be lost.
"""

from __future__ import annotations

from collections.abc import Iterator, Mapping
from typing import Any, Final, NamedTuple

from kvnode.core.path import Path
from kvnode.core.tree import Tree
from kvnode.data.subtrees import ABOUT, SOURCES
from kvnode.model.about import About
from kvnode.model.device_model import Device, Part, PartRole, find_devices
from kvnode.model.device_model.roles import is_reported
from kvnode.model.effects import ANSWER, INBOX, effects_in
from kvnode.model.household import BRANCH_DEPTH, Consequence, Household
from kvnode.model.points import Points
from kvnode.node.clients.validation import checked_path
from kvnode.security.rights import WRITE, Rights

from .child_guard import RULE_STATES, RuleStates, overruled_rule, refusal_of_value
from .device_index import DESCRIPTIONS, DeviceIndex, unpacked, value_at
from .household import refusal_of, refusal_to_delete

_ALARMS: Final = ("leak", "smoke", "problem")
"""Safety rules may find the sensors of these kinds by their room and name."""


class _Fact(NamedTuple):
    """Something that only an admin may change about a path. `change` completes "you may not"."""

    path: Path
    change: str
    value: object = None


def forbidden(index: DeviceIndex, rights: Rights, writes: Mapping[tuple[str | int, ...], bytes | None]) -> str | None:
    """Name the first of these writes that is refused, although the user's rights cover its path."""
    if rights.is_agent:
        return None
    described = {}
    for elements, value in writes.items():
        path = checked_path(elements)
        if path[:2] in DESCRIPTIONS and not any(rule.covers(path, WRITE) for rule in rights.rules):
            described[path] = unpacked(value)
        helper = Path(path[len(ABOUT) :]) if path.is_below(ABOUT) else path
        deletes_helper = value is None and rights.is_for_everyday_use(helper)
        if deletes_helper and (reason := refusal_to_delete(index.household, helper)):
            return reason
        if rights.depends_on_devices and (reason := _refusal(index, rights, path, unpacked(value))):
            return reason
    for entry in described:
        subject = Path(entry[2:])
        if not rights.is_adult:
            return f"rename or describe {subject}; an adult can"
        if entry[:2] == SOURCES and rights.is_for_everyday_use(subject):
            return f"declare where {subject} comes from; an admin can"
    return _lost_protection(index, rights, described) if described else None


def _refusal(index: DeviceIndex, rights: Rights, path: Path, value: Any) -> str | None:
    if path[:1] != ("@",):
        return refusal_of_value(index.household, rights, path, value, states=_rule_states(index.tree))
    if path[:2] == INBOX:
        return refusal_of_answer(index, rights, path, value)
    return None


def _rule_states(tree: Tree) -> RuleStates:
    """Yield the states of the rules from a node's tree."""
    for key, _ in tree.scan(RULE_STATES):
        entry = Path.from_key(key)
        yield entry, value_at(tree, entry)


def refusal_of_answer(index: DeviceIndex, rights: Rights, entry: Path, value: Any) -> str | None:
    """Say why a user may not answer a question.

    The text completes "you may not". A `value` of None is not known.
    """
    consequences = _of_answer(index, entry, value)
    if reason := refusal_of(index.household, rights, consequences):
        return reason
    return overruled_rule(index.household, _rule_states(index.tree), consequences) if rights.is_child else None


def _of_answer(index: DeviceIndex, entry: Path, written: Any) -> list[Consequence]:
    """Return the consequences of writing the entry of a question, as it is stored now."""
    question = value_at(index.tree, entry)
    own_effects = effects_in(question.get("effects")) if isinstance(question, dict) else []
    answer = written.get(ANSWER) if isinstance(written, dict) else None
    return index.household.consequences(Path((*entry[2:-1], ANSWER)), answer, own_effects)


def _lost_protection(index: DeviceIndex, rights: Rights, described: Mapping[Path, Any]) -> str | None:
    """Compare the devices around these entries before and after the writes."""
    scopes = {Path(path[2:][:BRANCH_DEPTH]) for path in described}
    entries = dict(entry for scope in scopes for entry in _descriptions(index.tree, scope))
    before = _index(entries)
    after = _index({**entries, **described})
    for entry in described:
        path = Path(entry[2:])
        old = before.abouts.get(path, About())
        new = after.abouts.get(path, About())
        if new.entrance is False and old.entrance is not False:
            return f"declare that {path} is not an entrance; an admin can"
        if (new.contacts, new.travel) != (old.contacts, old.travel):
            return f"change the contacts or the travel time of {path}; an admin can"
        if (new.adults, new.confirm) != (old.adults, old.confirm):
            return f"change who may use {path}, or whether it asks first; an admin can"
        for member in set(new.members) - set(old.members):
            if _reaches_barred_device(index.household, rights, member):
                return f"add {member} to a group; an admin can"
    kept = set(_facts(after, rights, index.household))
    for fact in _facts(before, rights, index.household):
        is_deleted_helper = not after.is_point(fact.path) and not is_reported(before.point(fact.path))
        if fact not in kept and (fact.path in before.sources or not is_deleted_helper):
            return f"{fact.change}; an admin can"
    return None


def _reaches_barred_device(household: Household, rights: Rights, member: Path) -> bool:
    """Rules set a group with their own rights."""
    parts = [part for device in household.affected_by(member) for part in device.parts]
    return any(rights.is_barred(part.point.command or part.path, WRITE) for part in parts)


def _facts(points: Points, rights: Rights, household: Household) -> Iterator[_Fact]:
    by_room = household.found_by_rules("by_room")
    by_name = household.found_by_rules("by_name")
    for device in find_devices(points).values():
        for part in device.parts:
            path = part.path
            if device.is_entrance and part.role is PartRole.CONTROL:
                yield _Fact(path, f"declare that {path} is not an entrance")
            if device.is_for_adults:
                yield _Fact(path, f"declare that {path} is not for adults only")
            if rights.follows_devices and not rights.may(path, WRITE):
                place = (device.path, device.whole, device.main and device.main.path)
                yield _Fact(path, "change a device that has parts beyond your rights", place)
            if rights.is_for_everyday_use(path):
                yield from _facts_for_the_family(device, part)
                if device.path in by_room:
                    yield _Fact(path, f"take this device out of {device.room}, where a rule looks for it")
                if device.path in by_name:
                    yield _Fact(path, f"rename {device.name}, which a rule finds by that name")


def _facts_for_the_family(device: Device, part: Part) -> Iterator[_Fact]:
    path = part.path
    point = part.point
    if point.source is not None and not part.role.is_everyday:
        yield _Fact(path, f"declare that {path} is not a setting")
    if not is_reported(point):
        return
    meaning = (point.kind_name, point.unit, point.min, point.max, point.options, part.role, device.members)
    yield _Fact(path, f"change what {path} means", meaning)
    yield _Fact(path, f"change whether {path} belongs to a door of a relay and contacts", device.wiring)
    if part is device.main and path != device.path:
        yield _Fact(path, f"change which value stands for {device.path}", device.path)
    if part is device.main and point.kind_name in _ALARMS and device.room is not None:
        yield _Fact(path, f"rename or move {device.name}, which safety rules may rely on", (device.name, device.room))


def _descriptions(tree: Tree, scope: Path) -> Iterator[tuple[Path, Any]]:
    """Yield the entries that describe the points at and below a path, and the annotation above it."""
    yield ABOUT / scope.parent, value_at(tree, ABOUT / scope.parent)
    for top in DESCRIPTIONS:
        for key, _ in tree.scan(top / scope):
            path = Path.from_key(key)
            yield path, value_at(tree, path)


def _index(entries: Mapping[Path, Any]) -> Points:
    points = Points()
    for path, value in entries.items():
        points.take(path, value)
    return points

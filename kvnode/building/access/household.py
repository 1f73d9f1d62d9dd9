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
A command for a device counts only as the entrances that rules may open because of it.

Those indirect writes need no grant, since a scene may be all that someone is given. But they must not reach a device
from which an exception bars the user, nor open an entrance by way of a wildcard. Closing an entrance is always allowed.
"""

from __future__ import annotations

from collections.abc import Iterator
from typing import Any, NamedTuple

from kvnode.core.path import Path
from kvnode.model.device_model import Device, PartRole
from kvnode.model.device_model.model import room_key
from kvnode.model.device_model.roles import is_reported, role_of
from kvnode.model.effects import ANSWER
from kvnode.model.household import Consequence, Household, closes
from kvnode.security.rights import WRITE, Rights, Visit


class Obstacle(NamedTuple):
    """A `write` to a `device` that is not for the user. The `reason` completes "you may not"."""

    write: Consequence
    device: Device
    reason: str


def is_open_to(visit: Visit, device: Device) -> bool:
    """Return True if a guest may see a device."""
    if device.room is None or device.is_entrance or device.type.name == "person":
        return False
    return room_key(device.room) in map(room_key, visit.rooms)


def refusal(household: Household, rights: Rights, path: Path, value: Any = None) -> str | None:
    """Say why a user may not write a value that their grants cover. The text completes "you may not".

    Without a `value`, the write is judged by the worst that it could do.
    """
    if reason := beyond_everyday_use(household, rights, path):
        return reason
    reaches_device = household.may_reach_device(path)  # most writes need no search through all rules
    if reaches_device and (reason := refusal_of(household, rights, household.consequences(path, value))):
        return reason
    if rights.visit is not None and household.points.point(path).about.role == PartRole.SETTING:
        return f"change the setting {path}; the family can"
    return None


def refusal_of(household: Household, rights: Rights, consequences: list[Consequence]) -> str | None:
    """Say which of these writes is not for the user. The first is their own."""
    obstacle = next(obstacles(household, rights, consequences), None)
    return None if obstacle is None else obstacle.reason


def obstacles(household: Household, rights: Rights, consequences: list[Consequence]) -> Iterator[Obstacle]:
    """Yield each reason to refuse the first of these writes, which leads to the others."""
    cause = consequences[0].path
    further = household.openings(consequences) if household.has_published_openings else []
    for write in (*consequences, *(opening.write for opening in further)):
        for device in household.affected_by(write.path):
            if not rights.is_adult and (reason := _beyond_role(household, rights, cause, write=write, device=device)):
                yield Obstacle(write, device, reason)
            elif _is_beyond_grants(household, rights, cause, write=write, device=device):
                name = device.name if any(rights.reads(part.path) for part in device.parts) else "a hidden device"
                yield Obstacle(write, device, f"write {cause}, which also sets {name}")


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


def beyond_everyday_use(household: Household, rights: Rights, path: Path) -> str | None:
    """Say why the family may not write a reading or a setting."""
    if not rights.is_for_everyday_use(path):
        return None
    points = household.points
    point = points.point(path)
    is_withdrawn = point.source is None and points.is_declared(path) and not points.is_point(path)
    if is_withdrawn or is_reported(point):
        return f"overwrite the reading {path}; an admin can"
    for commanded in household.commanded_at(path):
        if not role_of(points.point(commanded), points.abouts).is_everyday:
            return f"change the setting {commanded}; an admin can"
    return None

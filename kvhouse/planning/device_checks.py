"""Finds the units, doors and groups that cannot work as their annotations suggest. Pure."""

from __future__ import annotations

from collections.abc import Collection, Iterator, Mapping
from typing import Any

from kvagents.framework.planning.config import Problem
from kvagents.framework.planning.hints import path_hint
from kvagents.framework.planning.use import ADOPTS
from kvagents.framework.running.survey import Survey
from kvnode.core.path import Path
from kvnode.data.subtrees import ABOUT, SOURCES
from kvnode.model.about import About
from kvnode.model.device_model import Device, Devices, find_devices
from kvnode.model.device_model.doors import DOOR
from kvnode.model.point import describe
from kvnode.model.points import Points
from kvnode.model.sources import ACTION, Source
from kvnode.model.units import conversion


def index_of(entries: Mapping[Path, Any], survey: Survey) -> Points:
    """Return the descriptions that the tree will have once the agents run."""
    points = Points()
    for path, source in survey.points.items():
        points.take(SOURCES / path, source.value())
    for path, value in entries.items():
        if path.is_below(ABOUT):
            points.take(path, value)
    return points


def unit_problems(entries: Mapping[Path, Any], survey: Survey) -> Iterator[Problem]:
    """Check the annotations that give another unit to the value of an agent."""
    for path, source in survey.points.items():
        if source.unit is None or ABOUT / path not in entries:
            continue
        about = About.from_value(entries[ABOUT / path])
        point = describe(path, source, about)
        wanted = about.unit or (point.kind.unit if about.kind and point.kind else None)
        if wanted is None or wanted == point.unit:
            continue
        if conversion(point.unit, wanted) is None:
            message = f"{source.agent} gives this value in {point.unit}, which cannot be converted to {wanted}"
            yield Problem(ABOUT / path, message, "unit" if about.unit else "kind")
        elif about.unit:
            message = f"only pages show it in {wanted}: a number without a unit, as in a rule, still means {point.unit}"
            yield Problem(ABOUT / path, message, "unit", is_warning=True)


def device_warnings(entries: Mapping[Path, Any], survey: Survey) -> Iterator[Problem]:
    """Check the doors and groups whose points the plans know."""
    abouts = {Path(path[2:]): About.from_value(value) for path, value in entries.items() if path.is_below(ABOUT)}
    abouts = {path: about for path, about in abouts.items() if about.members or about.type == DOOR}
    if not abouts:
        return
    points = index_of(entries, survey)
    devices = find_devices(points)
    for path, about in abouts.items():
        device = devices.get(path) or devices.owner(path)
        if about.type == DOOR:
            for message in _door_warnings(device, about, devices, survey):
                yield Problem(ABOUT / path, message)
        if (group := points.group(path)) is not None and not _adopters(path, survey):
            for member in group.left_out:
                if points.is_point(member) or not _adopters(member, survey):
                    yield Problem(ABOUT / path, _why_left_out(member, points), "members")
        elif device is not None and about.members and (reason := _why_indivisible(device, devices, survey)):
            message = f"a command to this group also switches a member that is held, because {reason}"
            yield Problem(ABOUT / path, message, "members")


def _why_left_out(member: Path, points: Points) -> str:
    if not points.is_point(member):
        return f"nothing provides the member {member}{path_hint(member, set(points.sources))}"
    return f"the group leaves out {member}, which does not take the same commands as its first member"


def _door_warnings(door: Device | None, about: About, devices: Devices, survey: Survey) -> Iterator[str]:
    for contact in about.contacts:
        if contact not in devices and devices.owner(contact) is None and not _adopters(contact, survey):
            yield f"nothing provides the contact {contact}{path_hint(contact, set(survey.points))}"
    if door is None or door.wiring is not None:
        return
    has_motor = door.part("position") is not None or door.part("move") is not None
    if about.contacts or about.travel:
        yield "contacts and travel have no effect here: they are for a door of one relay and one or two contacts"
    elif not has_motor and sum(part.point.kind_name == "open" for part in door.parts) > 1:
        yield "this door has several contacts: list them under contacts, first the one at its closed end"


def _why_indivisible(group: Device, devices: Devices, survey: Survey) -> str | None:
    """Say why a group's agent cannot send a command to each member instead."""
    controls = _controls(group)
    if not controls:
        return None
    own = next(iter(controls.values()))
    if own.accepts == ACTION and not group.type.coupled:
        return "a scene or a button has no value that the other members could be given"
    for path in group.members:
        member = devices.get(path)
        if member is None and own.agent in _adopters(path, survey):
            continue
        its_controls = {} if member is None else _controls(member)
        if not any(source.agent == own.agent for source in its_controls.values()):
            return f"{own.agent} cannot command {path} on its own"
        if lacking := sorted(controls.keys() & {"switch", "position", "move"} - its_controls.keys()):
            return f"{path} has no {lacking[0]} of its own"
    return None


def _controls(device: Device) -> dict[str, Source]:
    """Return the sources of the parts that take commands, by name, the main one first."""
    return {part.name: source for part in device.parts if (source := part.point.source) and source.set is not None}


def _adopters(path: Path, survey: Survey) -> Collection[str]:
    """Return the agents that may yet find a device at a path."""
    return {f"{use.entry[1]}/{use.entry[2]}" for use in survey.uses if use.name == ADOPTS and use.pattern.matches(path)}

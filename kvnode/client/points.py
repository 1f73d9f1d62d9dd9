"""Reads points, and finds where their commands go, for :meth:`Client.point` and :meth:`Client.command`."""

from __future__ import annotations

from collections.abc import Iterable, Mapping
from contextlib import suppress
from dataclasses import dataclass
from datetime import datetime
from typing import Any, Final, TypeVar

import anyio
import msgspec

from kvnode.core.path import Path
from kvnode.data.clock import SYSTEM
from kvnode.data.errors import ERRORS
from kvnode.data.subtrees import ABOUT, SOURCES
from kvnode.model.device_model.doors import POSITION, RELAY_KINDS, is_for_door
from kvnode.model.device_model.functions import whole_of
from kvnode.model.device_model.model import Device
from kvnode.model.fencing import DEPOSED
from kvnode.model.groups import Group, Member, reading_of
from kvnode.model.holds import HOLDS, Decision, Intent, Mark
from kvnode.model.kinds import device_types
from kvnode.model.outcomes import DEFAULT_COMMAND_AGE_S, Outcome, Result, record_of
from kvnode.model.points import TYPES, Point, Points, may_be_part
from kvnode.model.quality import Verdict
from kvnode.model.sources import STATUS, Quality, Source, agent_path, declaration_in
from kvnode.model.trial import HELD_BACK
from kvnode.model.with_groups import WithGroups

from .entries import Entries
from .errors import NotFound, Refused, refused
from .items import Change, Put, Reading
from .time_limits import time_left

R = TypeVar("R", bound=Reading)

_DEVICE_DEPTH: Final = 2
"""The levels between a device and its parts, as in ``lamp.light.brightness``."""
_AGENT_DEPTH: Final = 3
_ENABLING_S: Final = 2.5
_NO_DEVICES: Final = (("@",), ("agent",), ("mqtt",), ())


@dataclass(frozen=True, slots=True)
class PointState:
    """A point as it is now: its value and that value's quality, and the last command with its result."""

    point: Point
    reading: Reading | None
    verdict: Verdict
    command: Reading | None = None
    result: Result | None = None
    decision: Decision | None = None
    """The hold or command in force, according to the device's agent."""
    safety: Reading | None = None
    """The entry of the safety hold that the agent enforces."""


async def visible(client: Entries, path: Path) -> Reading | None:
    """Read an entry. Return None if it is missing, or outside the user's rights or the node's view."""
    try:
        return await client.get(path)
    except (NotFound, Refused):
        return None


async def load_subtree(client: Entries, points: Points, top: Path, depth: int | None = None) -> None:
    """Add the visible entries at and below `top` to the index."""
    with suppress(Refused):
        async with client.tree(top, depth=depth) as rows:
            async for row in rows:
                points.take(row.path, row.value)


async def load_points(client: Entries, paths: Iterable[Path]) -> Points:
    """Return an index that can judge the values at these paths."""
    points = Points()
    await _load_needs(client, points, paths)
    return points


async def load_point(client: Entries, path: Path) -> Points:
    """Load the source and agent status needed to judge the value at `path`.

    Call this before reading the value, or an old value could be judged by a newer status. The source is read again
    after the status, because an agent drops a withdrawn point from its status.
    """
    points = await load_points(client, [path])
    source = points.origin(path)
    if source is None:
        return points
    declared = await visible(client, SOURCES / path)
    if declared is not None and declaration_in(declared.value) == source:
        return points
    return await load_points(client, [path])


async def _load_needs(client: Entries, points: Points, paths: Iterable[Path]) -> None:
    loaded = set[Path]()
    for path in paths:
        if path[:1] == ("@",):
            continue
        for entry, is_subtree in points.needs(path):
            if entry in loaded:
                continue
            loaded.add(entry)
            if is_subtree:
                await load_subtree(client, points, entry)
            elif (reading := await visible(client, entry)) is not None:
                points.take(entry, reading.value)


async def load_meaning(client: Entries, path: Path) -> Points:
    """Return an index that knows whether `path` is a point, a device or a group."""
    points = await load_points(client, [path])
    await _load_device(client, points, path)
    return points


async def _load_device(client: Entries, points: Points, path: Path) -> None:
    """Add the entries that say which part `path` stands for, unless it is a point of an agent."""
    if path in points.sources or path[:1] in _NO_DEVICES:
        return
    is_part = len(path) > 1 and may_be_part(path, device_types().values())
    top = path.parent if is_part else path
    await load_subtree(client, points, SOURCES / top, _DEVICE_DEPTH)
    await load_subtree(client, points, ABOUT / top, _DEVICE_DEPTH)
    if points.group(path) is not None:
        await _load_members(client, points, top if top in points.abouts and points.abouts[top].members else path)
        group = points.group(path)
        await _load_needs(client, points, group.paths if group else ())


async def _load_members(client: Entries, points: Points, group: Path) -> None:
    """Add the entries that describe the members of a group, and of the groups within it."""
    seen = [group]
    for member in seen:  # the list grows meanwhile
        await load_subtree(client, points, SOURCES / member, _DEVICE_DEPTH)
        await load_subtree(client, points, ABOUT / member, _DEVICE_DEPTH)
        if (whole := whole_of(points.point(member))) not in seen:
            seen.append(whole)
        about = points.abouts.get(member)
        seen += [inner for inner in dict.fromkeys(about.members if about else ()) if inner not in seen]


async def load_device_of(client: Entries, path: Path, source: Source) -> Device | None:
    """Return the device that a point is a part of."""
    from kvnode.model.device_model.finding import find_devices

    points = Points()
    top = path.parent if source.device is None else source.device.whole or source.device.path
    await load_subtree(client, points, SOURCES / top, _DEVICE_DEPTH)
    await load_subtree(client, points, ABOUT / top, _DEVICE_DEPTH)
    return find_devices(points).owner(path)


async def members_of(client: Entries, path: Path) -> list[Path]:
    """Return the points of a group that no bus has, or none for any other path."""
    points = await load_meaning(client, path)
    group = points.group(path)
    return [] if group is None else group.paths


async def read_group(client: Entries, path: Path) -> PointState | None:
    """Return the state of a group that no bus has, or None for any other path. It has its newest member's version."""
    points = await load_meaning(client, path)
    group = points.group(path)
    if group is None or not group.points:
        return None
    readings = {member: await visible(client, member) for member in group.paths}
    reading, verdict = group_reading(points, group, path, readings, SYSTEM.now())
    return PointState(WithGroups(points).point(path), reading, verdict)


def group_reading(
    points: Points, group: Group, path: Path, readings: Mapping[Path, R | None], now: datetime
) -> tuple[R | None, Verdict]:
    """Combine the readings of a group's members. Pure."""
    members = {}
    for member, reading in readings.items():
        members[member] = Member(None if reading is None else reading.value, points.judge(member, reading, now))
    value, verdict = reading_of(group, members)
    if value is None:
        return None, verdict
    newest = max((reading for reading in readings.values() if reading is not None), key=lambda one: one.time)
    return msgspec.structs.replace(newest, path=path, value=value, conflict=False, others=()), verdict


def group_writes(points: Points, path: Path, value: Any, ttl: float | None = None) -> dict[Path, Put] | None:
    """Return the commands for the members of a group, by point, or None for any other path. Raises Refused."""
    group = points.group(path)
    if group is None:
        return None
    if not group.points:
        raise refused("read_only", f"{path} is a group, and none of its members can be set")
    ttl_ms = None if ttl is None else round(ttl * 1000)
    return {
        point.path: Put(command_path(point.path, point.source), fitted(points, point.path, value), ttl_ms=ttl_ms)
        for point in group.targets
    }


async def main_part(client: Entries, path: Path) -> Path:
    """Return the point that `path` stands for: itself, or a part of the device at that path.

    A value at the path itself counts, unless an agent provides that device. Then it is only a stray write.
    """
    points = await load_meaning(client, path)
    meant = points.main_of(path)
    if meant == path and (mode := await _mode_for(client, points, path)) is not None:
        meant = points.commanded(path, None, mode)
    is_device = meant in points.sources or points.misdirected(path) is not None
    is_own = meant != path and not is_device and await visible(client, path) is not None
    return path if is_own else meant


async def _mode_for(client: Entries, points: Points, path: Path) -> object:
    """Read the mode of the thermostat at `path`, if that decides between its setpoints."""
    point = points.deciding_mode(path)
    reading = None if point is None else await visible(client, point)
    return None if reading is None else reading.value


async def load_commanded(client: Entries, path: Path, value: Any = None) -> tuple[Points, Path]:
    """Return an index, and the point that a command for `path` is meant for.

    Raises Refused (``read_only``) rather than let a command for a device turn into a plain write, or wait for a device
    that is disabled.
    """
    points = await load_meaning(client, path)
    if path in points.sources and points.sources[path].kind in RELAY_KINDS and is_for_door(value):
        await load_subtree(client, points, SOURCES / path / (POSITION,), 0)
    mode = await _mode_for(client, points, path)
    meant = points.commanded(path, value, mode)
    if meant != path:
        points = await load_points(client, [meant])
    elif (mistake := points.misdirected(path, mode)) is not None:
        raise refused("read_only", mistake)
    if points.is_disabled(meant):
        await _await_enabling(client, points, meant)
    if meant in points.sources or meant != path:
        await load_subtree(client, points, ABOUT / meant, 0)
    return points, meant


async def _await_enabling(client: Entries, points: Points, path: Path) -> None:
    """Raise Refused for a disabled point, unless its entry has just been enabled and its agent follows in time."""
    source = points.sources[path]
    chain = (Path(source.config[:size]) for size in range(len(source.config), _AGENT_DEPTH - 1, -1))
    entries = [entry.value for above in chain if (entry := await visible(client, above)) is not None]
    said = [entry["enabled"] for entry in entries if isinstance(entry, dict) and "enabled" in entry]
    if entries and said[:1] != [False]:
        with anyio.move_on_after(time_left(_ENABLING_S * 2) / 2):
            async with client.follow([STATUS / agent_path(source.agent)], events=False) as stream:
                while points.is_disabled(path):
                    for item in await stream.take():
                        if isinstance(item, Change):
                            points.take(item.path, item.value)
            return
    raise disabled_refusal(path, source)


def disabled_refusal(path: Path, source: Source) -> Refused:
    """Return the refusal of a command for a point whose entry is disabled."""
    return refused("read_only", f"nothing was switched: {path} is disabled in the agent {source.agent}")


def fitted(points: Points, path: Path, value: Any) -> Any:
    """Return a value as the kind of the point at `path` needs it. Raises Refused (``bad_value``)."""
    from kvnode.model.literals import Misfit, as_written

    try:
        return as_written(points.point(path), value)
    except Misfit as error:
        raise refused("bad_value", f"{path}: {error}") from None


async def load_points_below(client: Entries, top: Path, depth: int | None = None) -> Points:
    """Return an index that can judge all values at and below `top`."""
    points = Points()
    if top[:1] != ("@",):
        await load_subtree(client, points, SOURCES / top, depth)
    if points.sources or points.computed:
        await load_subtree(client, points, STATUS)
    if any(status.down is None for status in points.statuses.values()):
        await load_subtree(client, points, ERRORS)
    return points


async def read_point(client: Entries, path: Path) -> PointState:
    """See :meth:`Client.point`."""
    points = await load_point(client, path)
    try:
        reading = await client.get(path)
    except NotFound:
        reading = None
    may_be_device = reading is None or path not in points.sources
    if may_be_device and (meant := await main_part(client, path)) != path:
        return await read_point(client, meant)
    if path not in points.sources and (of_group := await read_group(client, path)) is not None:
        return of_group
    await load_subtree(client, points, ABOUT / path, 0)
    await load_subtree(client, points, TYPES)
    point, now = points.point(path), SYSTEM.now()
    verdict = points.judge(path, reading, now)
    record = None if point.source is None else record_of(point.source)
    if record is None or point.command is None:
        return PointState(point, reading, verdict)
    command = await visible(client, point.command)
    entry = await visible(client, record)
    points.take(record, entry and entry.value)
    decision = Decision.from_record(entry and entry.value)
    holder = None if decision is None else decision.safety
    held = point.command if decision is None else decision.via or point.command
    safety = None if holder is None else await visible(client, HOLDS / held / (holder,))
    result = None if command is None else points.result(path, command, now)
    if result is not None and command is not None and not _is_answered(points, path, command):
        if _has_absent_agent(points, path, now):
            result = Result(Outcome.PENDING, result.message)
        elif verdict.quality is Quality.LOST and _can_wait(points.sources[path], command, decision, now):
            result = Result(result.outcome, result.message, is_retried=result.outcome is Outcome.FAILED)
    return PointState(point, reading, verdict, command, as_reported(result, command, reading), decision, safety)


def as_reported(result: Result | None, command: Reading | None, reading: Reading | None) -> Result | None:
    """Return the outcome of a command, but ``done`` for a rule's wish that has given way to the same value.

    The record calls such a wish overruled, since the manual change stays in force.
    """
    if result is None or command is None:
        return result
    is_overruled_wish = result.outcome is Outcome.OVERRULED and Mark.of(command.author).intent is Intent.WISH
    has_the_value = reading is not None and reading.value == command.value
    is_met = is_overruled_wish and has_the_value and result not in (DEPOSED, HELD_BACK)
    return Result(Outcome.DONE) if is_met else result


def _is_answered(points: Points, path: Path, command: Reading) -> bool:
    last = points.last(path)
    return last is not None and last.dot == str(command.dot)


def _has_absent_agent(points: Points, path: Path, now: datetime) -> bool:
    agent = points.sources[path].agent
    return agent in points.statuses and points.statuses[agent].absence(agent, now) is not None


def _can_wait(source: Source, command: Reading, decision: Decision | None, now: datetime) -> bool:
    """Return True if an agent would still carry out this command, were its device back now."""
    if source.is_sent_once:
        return False
    age_s = (now - command.time).total_seconds()
    return age_s < ((decision and decision.command_age) or DEFAULT_COMMAND_AGE_S)


def command_path(path: Path, source: Source | None) -> Path:
    """Return the path that takes commands for the value at `path`. Raises Refused (``read_only``)."""
    if source is None:
        return path
    if source.set is None:
        raise refused("read_only", f"{path} is a reading of {source.agent}, which takes no commands for it")
    return source.set

"""Holds outputs and releases them: the requests behind :meth:`Client.hold`, :meth:`Client.release` and
:meth:`Client.holds`.
"""

from __future__ import annotations

import math
from contextlib import suppress
from dataclasses import dataclass
from datetime import datetime
from typing import Any

from kvnode.core.path import Path
from kvnode.data.subtrees import SOURCES
from kvnode.data.text.times import rfc3339
from kvnode.data.text.value_text import to_data
from kvnode.model.groups import result_of_all
from kvnode.model.holds import HOLDS, MANUAL, MAX_HOLD_S, Decision, Intent, Mark, SafetyHold
from kvnode.model.outcomes import COMMANDS, Outcome, Result, unmarked
from kvnode.model.points import Points
from kvnode.model.sources import ACTION

from .entries import Entries
from .errors import Refused, refused
from .items import Del
from .outcomes import command_group, outcomes
from .points import (
    command_path,
    fitted,
    group_writes,
    load_commanded,
    load_points,
    load_subtree,
    main_part,
    members_of,
    read_point,
    visible,
)


@dataclass(frozen=True, slots=True)
class Hold:
    """A value that rules and controllers leave alone.

    `level` is ``safety``, ``hand``, or ``manual`` for the manual mode of a controller.
    """

    path: Path
    level: str
    value: Any
    who: str
    until: datetime | None = None

    def row(self) -> dict[str, Any]:
        """Return the fields that scripts and pages get."""
        row = {"path": str(self.path), "level": self.level, "value": to_data(self.value), "who": self.who}
        return row | {"until": self.until and rfc3339(self.until)}


async def hold(client: Entries, path: Path, value: Any, seconds: float, wait_s: float, author: str) -> Result:
    """See :meth:`Client.hold`."""
    if not 0 < seconds <= MAX_HOLD_S:
        raise refused("bad_request", f"a hold lasts from 1 s to {MAX_HOLD_S // 86_400} days")
    points, path = await load_commanded(client, path, value)
    author = Mark(Intent.HOLD, hold_s=math.ceil(seconds)).on(author)
    if (writes := group_writes(points, path, value)) is not None:
        writes.pop(path, None)
        for member in writes:
            _holdable_command_path(points, member)
        return await command_group(client, points, writes, wait_s, author)
    src = _holdable_command_path(points, path)
    value = fitted(points, path, value)
    written = await client.set(src, value, author=author)
    return (await outcomes(client, points, {path: written.dot}, wait_s))[path]


async def release(client: Entries, path: Path, wait_s: float, author: str) -> Result:
    """See :meth:`Client.release`."""
    if modes := [mode for mode, output in _manual_modes(await _entries(client, COMMANDS)) if path in (mode, output)]:
        present = [Del(mode) for mode in modes if await visible(client, mode) is not None]
        await client.batch(present, author=author)
    points, path = await load_commanded(client, path)
    if (group := points.group(path)) is not None and group.points:
        return result_of_all({member: await release(client, member, wait_s, author) for member in group.paths})
    source = points.sources.get(path)
    if modes and (source is None or source.accepts is None):
        return Result(Outcome.DONE)
    src = _holdable_command_path(points, path)
    present_value = await visible(client, path) or await visible(client, src)
    if present_value is None:  # it has never been commanded
        return Result(Outcome.DONE)
    written = await client.set(src, present_value.value, author=Mark(Intent.RELEASE).on(author))
    result = (await outcomes(client, points, {path: written.dot}, wait_s))[path]
    if result.outcome is Outcome.OVERRULED:  # a rule's wish follows a release at once, and replaces its outcome
        decision = (await read_point(client, path)).decision
        if decision is not None and not decision.manual_change_id:
            return Result(Outcome.DONE)
    return result


async def lift(client: Entries, path: Path) -> Result:
    """Delete the safety holds of a point, of a command path, or of the members of a group."""
    if members := await members_of(client, path):
        results = [await lift(client, member) for member in members]
        return min(results, key=lambda result: result.message)  # one without a message has lifted a hold
    path = await main_part(client, path)
    source = (await load_points(client, [path])).sources.get(path)
    src = path if source is None or source.set is None else source.set
    found = [hold for hold in await _safety_holds(client, HOLDS / src) if hold.src == src]
    await client.batch([Del(hold.path) for hold in found])
    return Result(Outcome.DONE, "" if found else "it has no safety hold")


async def holds(client: Entries, top: Path) -> list[Hold]:
    """See :meth:`Client.holds`."""
    records, points = await _entries(client, COMMANDS), Points()
    await load_subtree(client, points, SOURCES)
    point_of = {source.set: path for path, source in points.sources.items()}
    found = [
        Hold(point_of.get(one.src, one.src), "safety", one.value, one.holder)
        for one in await _safety_holds(client, HOLDS)
    ]
    for where, record in records.items():
        src, decision = _subject(where), Decision.from_record(record)
        if decision is not None and decision.hold is not None and decision.via is None:
            found.append(Hold(point_of.get(src, src), "hand", decision.goal, decision.by or "", decision.until))
    for mode, _ in _manual_modes(records):
        reading = await visible(client, mode)
        if reading is not None and not reading.expired and reading.value is not False and reading.value != "auto":
            found.append(Hold(mode, MANUAL, reading.value, unmarked(reading.author), reading.until))
    return sorted((one for one in found if one.path.is_below(top)), key=lambda one: one.path.key)


def _holdable_command_path(points: Points, path: Path) -> Path:
    """Return the command path of a point that can be held. Raises Refused."""
    source = points.sources.get(path)
    if source is None:
        raise refused("read_only", f"{path} is not the value of a device, so no agent could hold it")
    src = command_path(path, source)
    if source.accepts == ACTION:
        raise refused("read_only", f"{path} is an action, which cannot be held")
    if source.accepts is None:
        raise refused("too_old", f"the agent {source.agent} is too old for holds")
    return src


def _subject(record: Path) -> Path:
    """Return the path that a record below ``@.commands.KIND.NAME`` is about."""
    return Path(record[len(COMMANDS) + 2 :])


def _manual_modes(records: dict[Path, Any]) -> list[tuple[Path, Path]]:
    """Return the path of each manual mode, with the output that it concerns."""
    modes = {where: record.get(MANUAL) for where, record in records.items() if isinstance(record, dict)}
    return [(_subject(where), output) for where, output in modes.items() if isinstance(output, Path)]


async def _safety_holds(client: Entries, top: Path) -> list[SafetyHold]:
    found = (SafetyHold.from_entry(path, value) for path, value in (await _entries(client, top)).items())
    return [hold for hold in found if hold is not None]


async def _entries(client: Entries, top: Path) -> dict[Path, Any]:
    with suppress(Refused):
        async with client.tree(top) as rows:
            return {row.path: row.value async for row in rows}
    return {}

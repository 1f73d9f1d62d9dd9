"""Carries out one request of a phone to write characteristics, and gives each of its items a status of its own.

A phone sends nothing else, and gets no events, until its request is answered. So devices get only a moment to answer.
"""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from typing import Any, Final

import anyio
from pyhap.const import HAP_SERVER_STATUS

from kvagents.framework import Failed, Link
from kvagents.homekit.tile import Panel, Rejected, Tile
from kvnode.client import Refused
from kvnode.client.points import group_writes
from kvnode.core.path import Path
from kvnode.model.groups import result_of_all
from kvnode.model.outcomes import Outcome, Result
from kvnode.model.points import Points

ANSWER_S: Final = 1.0
NO_RESPONSE: Final = HAP_SERVER_STATUS.SERVICE_COMMUNICATION_FAILURE
_BRIDGE: Final = 1
_NOT_SENT: Final = Result(Outcome.FAILED)

Commands = Mapping[Panel, Mapping[Path, Any]]


async def write(
    link: Link,
    tiles: Mapping[int, Tile],
    items: Sequence[Mapping[str, Any]],
    phone: object,
    points: Points | None = None,
) -> list[int]:
    """Command the devices, and return the HAP status of each item. `points` describes the groups."""
    points = points or Points()
    statuses = [HAP_SERVER_STATUS.SUCCESS] * len(items)
    accepted: dict[Panel, dict[int, str]] = {}
    for at, item in enumerate(items):
        try:
            if (taken := _accept(tiles, item, phone)) is not None:
                panel, name = taken
                accepted.setdefault(panel, {})[at] = name
        except Rejected as rejection:
            statuses[at] = rejection.status
    now = anyio.current_time()
    commands = {}
    for panel, names in accepted.items():
        try:
            commands[panel] = panel.commands(names.values(), now)
        except Rejected as rejection:
            for at in names:
                statuses[at] = rejection.status
    results: dict[Path, Result] = {}
    async with anyio.create_task_group() as tasks:
        for is_lost in (False, True):
            group = {panel: values for panel, values in commands.items() if panel.is_lost == is_lost}
            tasks.start_soon(_send, link, points, group, 0 if is_lost else ANSWER_S, results)
    for panel, values in commands.items():
        failed = panel.settle({path: results.get(path, _NOT_SENT) for path in values})
        for at, name in accepted[panel].items():
            if name in failed:
                statuses[at] = NO_RESPONSE
    return statuses


def _accept(tiles: Mapping[int, Tile], item: Mapping[str, Any], phone: object) -> tuple[Panel, str] | None:
    """Return the panel and the characteristic that an item sets, or None for Identify. Raises Rejected."""
    if item["aid"] == _BRIDGE:
        return None
    panel, char = tiles[item["aid"]].find(item["iid"]) if item["aid"] in tiles else (None, None)
    if char is None:
        raise Rejected(HAP_SERVER_STATUS.RESOURCE_DOES_NOT_EXIST)
    if "pw" not in char.properties["Permissions"]:
        raise Rejected(HAP_SERVER_STATUS.READ_ONLY_CHARACTERISTIC)
    if panel is None:
        return None
    panel.accept(char.display_name, item["value"], phone)
    return panel, char.display_name


async def _send(link: Link, points: Points, commands: Commands, wait_s: float, results: dict[Path, Result]) -> None:
    """Send the commands as one batch. If the node refuses that, send each device's own, so that the others work."""
    values = {path: value for own in commands.values() for path, value in own.items()}
    if not values or not link.kv.is_connected:
        return
    try:
        results.update(await _command(link, points, values, wait_s))
    except (Failed, Refused):  # the framework reports missing rights
        if len(commands) > 1:
            async with anyio.create_task_group() as tasks:
                for panel, own in commands.items():
                    tasks.start_soon(_send, link, points, {panel: own}, wait_s, results)


async def _command(link: Link, points: Points, values: Mapping[Path, Any], wait_s: float) -> dict[Path, Result]:
    """Command points and the members of groups together. A member's own value outranks that of its group."""
    groups = {}
    commands = {}
    for path, value in values.items():
        writes = group_writes(points, path, value)
        if writes is None:
            commands[path] = value
            continue
        groups[path] = list(writes)
        for member, write in writes.items():
            commands.setdefault(member, write.value)
    results = await link.command(commands, timeout=wait_s)
    if not results:
        return {}
    for path, members in groups.items():
        results[path] = result_of_all({member: results[member] for member in members if member != path})
    return results

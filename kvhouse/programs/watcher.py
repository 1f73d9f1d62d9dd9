"""Wakes the supervisor of a host when the configuration in the tree is no longer the one that it has acted on.

The same program writes the host's health report, and closes the errors of outputs that have lost their rules.
"""

from __future__ import annotations

import hashlib
import math
import os
from collections.abc import Awaitable, Callable, Collection, Mapping
from functools import partial
from typing import Any, Final

import anyio
import msgspec

from kvagents.framework.running.server import Launch
from kvagents.framework.toolbox.adoption import is_by_its_agent
from kvagents.framework.toolbox.left_outputs import OF_ALL_AGENTS, watch_left
from kvhouse.host.lineup import WATCHER, Watched
from kvhouse.programs.plain_rules import RULES, is_ordinary, plain_rules
from kvhouse.upkeep.health import LOOK_S, HealthReporter
from kvhouse.upkeep.processes import load_upkeep
from kvhouse.upkeep.removal import removal_error
from kvnode.client import Change, Client, KvError, Reading, Uptodate, connect
from kvnode.core.path import Path
from kvnode.data.errors import ErrorRecord
from kvnode.data.subtrees import ABOUT
from kvnode.model.applied import RECORD
from kvnode.service.house_control import wake_house

QUIET_S: Final = 0.2
"""The first change wakes the supervisor at once. Further ones within this time wake it once more."""
RETRY_S: Final = 20.0
_WIRING: Final = frozenset({"type", "entrance", "contacts", "members"})
"""The annotations that make an agent read or write further values, as for a door."""


def fingerprint(entries: Mapping[Path, Reading | Change], *, skip_plain_rules: bool) -> str:
    """Identify the record of the last apply and those entries by people on which agents and their rights depend."""
    plain = plain_rules({path: entry.value for path, entry in entries.items()}) if skip_plain_rules else set()
    watched = (entry for entry in entries.values() if _is_watched(entry) and entry.path not in plain)
    marks = [str(entry.dot) for entry in watched if not is_by_its_agent(entry)]
    # An agent's first rule starts it, and its last one stops it.
    marks += {str(path[2:3]) for path in entries if path.is_below(RULES)}
    return hashlib.sha256(" ".join(sorted(marks)).encode()).hexdigest()[:16]


def _is_watched(entry: Reading | Change) -> bool:
    if entry.path.is_below(ABOUT):
        is_wiring = isinstance(entry.value, dict) and not _WIRING.isdisjoint(entry.value)
        return is_wiring or not is_ordinary(entry.path[len(ABOUT) :])
    return entry.path == RECORD or entry.path[0] == "agent"


def launch(
    socket: str,
    seen: str,
    watched: Mapping[str, Any],
    unadmitted: Collection[str] = (),
    skip_plain_rules: bool = False,
) -> Launch:
    """Prepare the watcher. `seen` is the fingerprint that the supervisor has acted on.

    It is also woken when one of the `unadmitted` agents gets its rights.
    """
    watch = partial(_watch, socket=socket, seen=seen, skip_plain_rules=skip_plain_rules)
    serve = partial(_serve, socket, watch, msgspec.convert(watched, Watched), unadmitted)
    return Launch(WATCHER, "warning", serve)


async def _serve(
    socket: str,
    watch: Callable[[Client], Awaitable[None]],
    watched: Watched,
    unadmitted: Collection[str],
) -> None:
    async with connect(f"unix:{socket}", author="kv up", patient=True) as client, anyio.create_task_group() as tasks:
        tasks.start_soon(HealthReporter(client, socket, watched, partial(load_upkeep, socket)).run)
        tasks.start_soon(_wait_for_files, [file for files in watched.missing.values() for file in files], socket)
        tasks.start_soon(_watch_removal, client, watched, socket)
        tasks.start_soon(watch_left, client, OF_ALL_AGENTS)  # a removed agent cannot close them
        for agent in unadmitted:
            tasks.start_soon(_watch_admission, client, agent, socket)
        await watch(client)


async def _watch_admission(client: Client, agent: str, socket: str) -> None:
    """Wake the supervisor when an agent has got its rights."""
    from kvhouse.upkeep.signing import wait_for_rights

    while True:
        try:
            await wait_for_rights(client, [agent], math.inf)
        except KvError:
            await anyio.sleep(QUIET_S)
        else:
            wake_house(socket)
            return


async def _watch_removal(client: Client, watched: Watched, socket: str) -> None:
    """Wake the supervisor when the host is removed from the cluster, or admitted again."""
    async with client.follow([removal_error(watched.host)], events=False) as stream:
        while True:
            for change in (item for item in await stream.take() if isinstance(item, Change)):
                record = ErrorRecord.from_value(change.value)
                if (record is not None and record.is_open) != watched.is_removed:
                    wake_house(socket)


async def _wait_for_files(missing: Collection[str], socket: str) -> None:
    """Wake the supervisor when a file that a program lacks has appeared. Nothing announces that."""
    while missing:
        await anyio.sleep(LOOK_S)
        if any(map(os.path.exists, missing)):
            wake_house(socket)
            await anyio.sleep(RETRY_S)


async def _watch(client: Client, *, socket: str, seen: str, skip_plain_rules: bool) -> None:
    entries: dict[Path, Change] = {}
    is_complete = False
    async with client.follow(["agent.#", f"{ABOUT}.#", str(RECORD)]) as stream:
        while True:
            for item in await stream.take():
                is_complete |= isinstance(item, Uptodate)
                if isinstance(item, Change) and (item.deleted or not _is_watched(item)):
                    entries.pop(item.path, None)
                elif isinstance(item, Change):
                    entries[item.path] = item
            if is_complete and fingerprint(entries, skip_plain_rules=skip_plain_rules) != seen:
                wake_house(socket)
                await anyio.sleep(QUIET_S)

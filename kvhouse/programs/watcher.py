"""Wakes the supervisor of a host when the configuration in the tree is no longer the one that it has acted on.

The same program writes the host's health report.
"""

from __future__ import annotations

import hashlib
import os
import signal
from collections.abc import Collection, Mapping
from functools import partial
from typing import Any, Final

import anyio
import msgspec

from kvagents.framework.running.server import Launch
from kvagents.framework.toolbox.adoption import is_by_its_agent
from kvhouse.host.lineup import WATCHER, Watched
from kvhouse.upkeep.health import LOOK_S, HealthReporter
from kvhouse.upkeep.removal import removal_error
from kvnode.client import Change, Client, Reading, Uptodate, connect
from kvnode.core.path import Path
from kvnode.data.errors import ErrorRecord
from kvnode.data.subtrees import ABOUT
from kvnode.model.applied import RECORD

QUIET_S: Final = 0.2
"""Changes that come within this time wake the supervisor once."""
RETRY_S: Final = 20.0
_WIRING: Final = frozenset({"type", "entrance", "contacts", "members"})
"""The annotations that make an agent read or write further values, as for a door."""


def fingerprint(entries: Mapping[Path, Reading | Change]) -> str:
    """Identify the record of the last apply and those entries by people on which agents' rights depend."""
    watched = filter(_is_watched, entries.values())
    dots = sorted(str(one.dot) for one in watched if not is_by_its_agent(one))
    return hashlib.sha256(" ".join(dots).encode()).hexdigest()[:16]


def _is_watched(entry: Reading | Change) -> bool:
    if entry.path.is_below(ABOUT):
        return isinstance(entry.value, dict) and not _WIRING.isdisjoint(entry.value)
    return entry.path == RECORD or entry.path[0] == "agent"


def launch(socket: str, seen: str, supervisor: int, watched: Mapping[str, Any]) -> Launch:
    """Prepare the watcher. `seen` is the fingerprint that the process `supervisor` has acted on.

    If that is empty, the supervisor waits for something else, and is woken now and then.
    """
    return Launch(WATCHER, "warning", partial(_serve, socket, seen, supervisor, msgspec.convert(watched, Watched)))


async def _serve(socket: str, seen: str, supervisor: int, watched: Watched) -> None:
    async with connect(f"unix:{socket}", author="kv up", patient=True) as client, anyio.create_task_group() as tasks:
        tasks.start_soon(HealthReporter(client, socket, watched).run)
        tasks.start_soon(_wait_for_files, [file for files in watched.missing.values() for file in files], supervisor)
        tasks.start_soon(_watch_removal, client, watched, supervisor)
        await _watch(client, seen, supervisor)


async def _watch_removal(client: Client, watched: Watched, supervisor: int) -> None:
    """Wake the supervisor when the host is removed from the cluster, or admitted again."""
    async with client.follow([removal_error(watched.host)], events=False) as stream:
        while True:
            for change in (item for item in await stream.take() if isinstance(item, Change)):
                record = ErrorRecord.from_value(change.value)
                if (record is not None and record.is_open) != watched.is_removed:
                    os.kill(supervisor, signal.SIGUSR1)


async def _wait_for_files(missing: Collection[str], supervisor: int) -> None:
    """Wake the supervisor when a file that a program lacks has appeared. Nothing announces that."""
    while missing:
        await anyio.sleep(LOOK_S)
        if any(map(os.path.exists, missing)):
            os.kill(supervisor, signal.SIGUSR1)
            await anyio.sleep(RETRY_S)


async def _watch(client: Client, seen: str, supervisor: int) -> None:
    while not seen:
        await anyio.sleep(RETRY_S)
        os.kill(supervisor, signal.SIGUSR1)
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
            if is_complete and fingerprint(entries) != seen:
                await anyio.sleep(QUIET_S)
                os.kill(supervisor, signal.SIGUSR1)

"""Restores the readings and command records of an agent that another host's write has displaced.

A host that has not heard of a device yet takes a command for it as a plain write. That value would pass for a reading
until the device next reports, and some never do. A deposed instance also leaves outdated readings and outcomes.
"""

from __future__ import annotations

from collections.abc import Callable, Mapping
from contextlib import suppress
from datetime import datetime
from typing import Any, Final

import anyio

from kvagents.framework.tree.declarations import Declarations
from kvagents.framework.tree.follower import Follower
from kvagents.framework.tree.kv import WatchItem
from kvnode.client import ABSENT, CasFailed, Change, Client, KvError, NotFound, Reading, Refused, Sibling
from kvnode.core.path import Path
from kvnode.data.clock import SYSTEM
from kvnode.data.hosts import HOSTS, agent_of
from kvnode.data.outcomes import COMMANDS
from kvnode.data.points import describe
from kvnode.data.system.wakeup import Wakeup

CATCH_UP_S: Final = 3.0
"""The time in which the rest of a host's changes is expected."""


async def settle_disputes(
    kv: Client, follower: Follower, root: Path, points: Declarations, last_written: Callable[[], Mapping[Path, Any]]
) -> None:
    """Serve the agent at `root` until cancelled. A host that joins or returns shows that by writing its own entry.

    `last_written` returns this instance's readings and records.
    """
    agent = f"{root[1]}/{root[2]}"
    active_since = SYSTEM.now()
    has_news = Wakeup()

    def hear(item: WatchItem) -> None:
        if isinstance(item, Change) and item.node != kv.node:
            has_news.set()

    follower.subscribe(HOSTS, hear, config=root, below=True)
    while True:
        await has_news.wait()
        has_news.clear()
        await anyio.sleep(CATCH_UP_S)
        with suppress(KvError):
            await _restore_conflicts(kv, agent, points, active_since)
            await _restore_replaced(kv, agent, points, last_written())


def _is_restorable(path: Path, points: Declarations) -> bool:
    """A press is not: written again, it would act again."""
    source = points.sources.get(path)
    return path.is_below(COMMANDS) or (source is not None and not describe(path, source).is_event)


async def _restore_replaced(kv: Client, agent: str, points: Declarations, own: Mapping[Path, Any]) -> None:
    """A deposed instance may go on for a moment after its node has caught up. Its writes then leave no conflict."""
    for path, value in own.items():
        if value is ABSENT or not _is_restorable(path, points):
            continue
        with suppress(NotFound, CasFailed, Refused):
            entry = await kv.get(path)
            if entry.node != kv.node and agent_of(entry.author) == agent:
                await kv.set(path, value, expect=entry.dots)


async def _restore_conflicts(kv: Client, agent: str, points: Declarations, since: datetime) -> None:
    for entry in await kv.conflicts():
        if _is_restorable(entry.path, points):
            best = _rightful(entry, agent, kv.node, since)
            if best is not None and best.dot != entry.dot:
                with suppress(KvError):  # a newer write has settled it
                    await kv.set(entry.path, best.value, expect=entry.dots)


def _rightful(entry: Reading, agent: str, node: str, since: datetime) -> Sibling | None:
    """Return the agent's newest version, or rather the one that this instance has written since it became active.

    That one counts even if it is older, because the instance writes only what differs from it.
    """
    own = [one for one in entry.siblings if agent_of(one.author) == agent and not one.deleted]
    return max(own, key=lambda one: (one.node == node and one.time >= since, one.stamp), default=None)

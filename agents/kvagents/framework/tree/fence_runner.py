"""Releases the backlogs of a ``fence``: waits for the node's verdict, lets the agent merge, and then delivers."""

from __future__ import annotations

import logging
from collections.abc import Awaitable, Callable, Mapping
from typing import Final

import anyio
from anyio.abc import TaskGroup

from kvagents.framework.tree.fence import Fence, Item
from kvnode.client import KvError
from kvnode.model.hosts import SILENCE_S, Meeting, Standing

log = logging.getLogger(__name__)

MAX_BACKLOG: Final = 10_000
"""A backlog of this length is delivered without a verdict."""

Merge = Callable[[Mapping[str, Meeting]], Awaitable[None]]


class FenceRunner:
    """Passes each item that `fence` has held back to `deliver`, once `merge` has run for its host."""

    def __init__(self, fence: Fence, deliver: Callable[[Item], None], merge: Merge | None = None) -> None:
        self._fence: Final = fence
        self._merge: Final = merge
        self._deliver: Final = deliver
        self._running_merges = 0

    def hold(self, item: Item, tasks: TaskGroup | None) -> bool:
        """Hold an item back if it has to wait, and return True then. Without `tasks`, nothing could release it."""
        is_first = item.node not in self._fence.backlogs
        if tasks is None or not self._fence.hold(item):
            return False
        backlog = self._fence.backlogs[item.node]
        if is_first:
            tasks.start_soon(self._release_without_verdict, item.node, backlog)
        elif len(backlog) >= MAX_BACKLOG:
            self._release(item.node)
        return True

    def on_standing(self, standing: Standing, tasks: TaskGroup) -> None:
        """Release the backlogs of the hosts that have become current, or have been elected."""
        newly_current = self._fence.on_standing(standing)
        if newly_current:
            tasks.start_soon(self._merge_and_release, list(newly_current))
        for host in self._fence.releasable_hosts():
            if host not in newly_current and not self._running_merges:
                self._release(host)

    async def _release_without_verdict(self, host: str, backlog: list[Item]) -> None:
        """Time a backlog out. No verdict comes for a silent host whose last writes a third one has passed on."""
        while self._fence.backlogs.get(host) is backlog:
            await anyio.sleep(SILENCE_S)
            is_still_waiting = self._fence.backlogs.get(host) is backlog
            if is_still_waiting and host not in self._fence.standing.catching_up:
                await self._merge_and_release([host])

    async def _merge_and_release(self, hosts: list[str]) -> None:
        self._running_merges += 1
        try:
            if self._merge is not None:
                await self._merge(self._fence.standing.current)
        except KvError as error:
            log.warning("cannot merge with %s: %s", ", ".join(hosts), error)
        finally:
            self._running_merges -= 1
        for host in hosts:
            self._release(host)

    def _release(self, host: str) -> None:
        for item in self._fence.backlogs.pop(host, ()):
            self._deliver(item)

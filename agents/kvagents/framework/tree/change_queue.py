"""Turns a subscription's callbacks into an iterator. A slow reader gets only the newest change of each path."""

from __future__ import annotations

from collections import deque
from collections.abc import AsyncGenerator
from typing import Final

import anyio

from kvagents.framework.tree.kv import WatchItem
from kvnode.client import Change
from kvnode.data.system.bounded_queue import MOST_BYTES, value_bytes

COALESCE_ABOVE: Final = 10_000
"""The number of items that may wait before older changes are dropped."""


class ChangeQueue:
    """The items that wait for one reader."""

    def __init__(self) -> None:
        self._waiting: deque[WatchItem] = deque()
        self._limit = COALESCE_ABOVE
        self._added_bytes = 0
        """The size of the values that came since the queue was last empty or coalesced."""
        self._arrived = anyio.Event()

    def put(self, item: WatchItem) -> None:
        """Add an item without waiting."""
        if not self._waiting:
            self._added_bytes = 0
        elif isinstance(item, Change):
            self._added_bytes += value_bytes(item.value)
        self._waiting.append(item)
        if len(self._waiting) > self._limit or self._added_bytes > MOST_BYTES:
            self._coalesce()
        self._arrived.set()

    async def items(self) -> AsyncGenerator[WatchItem]:
        """Yield the items as they come."""
        while True:
            while self._waiting:
                yield self._waiting.popleft()
            self._arrived = anyio.Event()
            await self._arrived.wait()

    def _coalesce(self) -> None:
        newest = {item.path: item for item in self._waiting if isinstance(item, Change)}
        self._waiting = deque(
            item for item in self._waiting if not isinstance(item, Change) or newest[item.path] is item
        )
        self._added_bytes = 0
        self._limit = max(COALESCE_ABOVE, 2 * len(self._waiting))

"""The server's copy of the entries that describe points. All feeds of a session share it."""

from __future__ import annotations

import math
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from typing import Final

import anyio

from kvagents.web.problem import Problem, problem_of
from kvnode.client import Change, Client, KvError, Uptodate
from kvnode.core.path import Path, Pattern
from kvnode.data.clock import SYSTEM
from kvnode.data.points import SUBTREES, TYPES, Points

LINGER_S: Final = 60.0
"""An index is kept this long after its last use, so that the next page need not wait for it."""

OnChange = Callable[[Path, Path | None], None]
"""Called with the path of an entry that has changed, and with the point that it describes, if it describes only one."""


class Index:
    """Follows the descriptions of points and the statuses of agents, until nobody has used it for a while."""

    def __init__(self) -> None:
        self.points: Final = Points()
        self._users: Final[list[OnChange]] = []
        self._scope: Final = anyio.CancelScope(deadline=anyio.current_time() + LINGER_S)
        self._loaded: Final = anyio.Event()
        self._ended: Final = anyio.Event()
        self._problem = Problem("unavailable", "the node has ended the watch")

    @property
    def is_open(self) -> bool:
        """True until it has stopped following the node."""
        return not (self._scope.cancel_called or self._ended.is_set())

    @contextmanager
    def used(self, on_change: OnChange = lambda entry, point: None) -> Iterator[None]:
        """Keep the index open during a block."""
        self._scope.deadline = math.inf
        self._users.append(on_change)
        try:
            yield
        finally:
            self._users.remove(on_change)
            if not self._users:
                self._scope.deadline = anyio.current_time() + LINGER_S

    async def loaded(self) -> None:
        """Wait until all entries have arrived. Raises Problem."""
        await self._loaded.wait()
        if self._ended.is_set():
            raise self._problem

    async def failure(self) -> Problem:
        """Wait until the node ends the stream, and return the reason."""
        await self._ended.wait()
        return self._problem

    async def follow(self, kv: Client) -> None:
        """Keep the index current, for as long as it is open."""
        patterns = [Pattern.below(top) for top in (*SUBTREES, TYPES)]
        try:
            with self._scope:
                async with kv.follow(patterns, latest=True, events=False) as items:
                    async for item in items:
                        if isinstance(item, Change):
                            self._take(item)
                        elif isinstance(item, Uptodate):
                            self._loaded.set()
        except KvError as error:
            self._problem = problem_of(error)
        finally:
            self._ended.set()
            self._loaded.set()

    def _take(self, change: Change) -> None:
        is_heartbeat = self.points.is_renewal(change.path, change.value, SYSTEM.now())
        point = self.points.take(change.path, change.value)
        if self._loaded.is_set() and not is_heartbeat:
            for on_change in self._users:
                on_change(change.path, point)

"""The server's copy of the entries that describe points, and the devices among them. A session's feeds share it."""

from __future__ import annotations

import math
import time
from collections.abc import Callable, Collection, Iterator
from contextlib import contextmanager
from typing import Final

import anyio

from kvagents.web.outline import RULES_STATUS, Outline
from kvagents.web.problem import Problem, problem_of
from kvnode.client import Change, Client, KvError, Uptodate
from kvnode.core.path import Path, Pattern
from kvnode.data.clock import SYSTEM
from kvnode.model.dependents import Dependents
from kvnode.model.device_model import Devices
from kvnode.model.points import SUBTREES, TYPES, Points
from kvnode.model.with_groups import WithGroups
from kvnode.model.wording import Wording

LINGER_S: Final = 60.0
"""An index is kept this long after its last use, so that the next page need not wait for it."""
GATHER_S: Final = 0.1
"""Changes of descriptions are gathered for this long before the devices are found again."""
REST_FACTOR: Final = 4
"""After finding the devices of a large house, the index rests this many times as long as that took."""

OnEntry = Callable[[Collection[Path] | None], None]
"""Called when an entry has changed, with the points that it concerns, or with None if it may concern any."""


class Index:
    """Follows the descriptions of points and the statuses of agents, until nobody has used it for a while."""

    def __init__(self) -> None:
        self.points: Final = Points()
        self._dependents: Final = Dependents(self.points)
        self.outline = Outline({})
        self.devices = self._found_devices()
        """They follow `points` after a moment."""
        self.wording = Wording(self.points, self.devices)
        self._users: Final[list[tuple[OnEntry, Callable[[], None]]]] = []
        self._is_described_anew = anyio.Event()
        self._scope: Final = anyio.CancelScope(deadline=anyio.current_time() + LINGER_S)
        self._loaded: Final = anyio.Event()
        self._ended: Final = anyio.Event()
        self._problem = Problem("unavailable", "the node has ended the watch")

    @property
    def is_open(self) -> bool:
        """True until it has stopped following the node."""
        return not (self._scope.cancel_called or self._ended.is_set())

    @contextmanager
    def used(self, on_entry: OnEntry = lambda _: None, on_devices: Callable[[], None] = lambda: None) -> Iterator[None]:
        """Keep the index open during a block."""
        self._scope.deadline = math.inf
        self._users.append((on_entry, on_devices))
        try:
            yield
        finally:
            self._users.remove((on_entry, on_devices))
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
        try:
            with self._scope:
                async with anyio.create_task_group() as tasks:
                    tasks.start_soon(self._keep_finding_devices)
                    await self._take_changes(kv)
                    tasks.cancel_scope.cancel()
        finally:
            self._ended.set()
            self._loaded.set()

    async def _take_changes(self, kv: Client) -> None:
        patterns = [Pattern.below(top) for top in (*SUBTREES, TYPES)]
        try:
            async with kv.follow(patterns, latest=True, events=False) as items:
                async for item in items:
                    if isinstance(item, Change):
                        self._take(item)
                    elif isinstance(item, Uptodate) and not self._loaded.is_set():
                        self._find_devices()
                        self._loaded.set()
        except KvError as error:
            self._problem = problem_of(error)

    def _take(self, change: Change) -> None:
        is_heartbeat = self.points.is_renewal(change.path, change.value, SYSTEM.now())
        revision = self.points.revision
        concerned = self._dependents.take(change.path, change.value, SYSTEM.now())
        outline = self.outline
        if change.path.is_below(RULES_STATUS):
            self.outline = Outline(self.points.statuses)
        if not self._loaded.is_set() or is_heartbeat:
            return
        marks_other_devices = self.outline.scratch != outline.scratch or self.outline.openers != outline.openers
        if self.points.revision != revision or marks_other_devices:
            self._is_described_anew.set()
        may_concern_any = change.path.is_below(TYPES) or self.outline.differs_in_weeks(outline)
        concerned = {*concerned, *self.outline.changed_timers(outline)}
        for on_entry, _ in self._users:
            on_entry(None if may_concern_any else concerned)

    def _find_devices(self) -> None:
        self.devices = self._found_devices()
        self.wording = Wording(self.points, self.devices)

    def _found_devices(self) -> Devices:
        return self.outline.applied_to(WithGroups(self.points).devices())

    async def _keep_finding_devices(self) -> None:
        while True:
            await self._is_described_anew.wait()
            await anyio.sleep(GATHER_S)
            self._is_described_anew = anyio.Event()
            began = time.process_time()
            self._find_devices()
            for _, on_devices in self._users:
                on_devices()
            await anyio.sleep(REST_FACTOR * (time.process_time() - began))

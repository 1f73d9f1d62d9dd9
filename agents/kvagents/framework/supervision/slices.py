"""Starts many bindings in slices, so that the event loop can serve sockets and timers in between.

A thousand bindings that start in one pass of the loop block it for seconds on a small host. A driver then misses its
gateway's heartbeat, takes that for a hang, reconnects, and starts them all again.

A binding is first *waiting* for its turn. Once started, it is *held*: it gets nothing from the tree, so that it cannot
act before the others have started. All are released when the queue is empty, or earlier by the ``triage``.
"""

from __future__ import annotations

import heapq
import itertools
from collections.abc import Callable, Iterable, KeysView
from enum import IntEnum
from typing import Final

from kvnode.core.path import Path

SLICE: Final = 5
"""The bindings that start in one pass of the loop. Each takes milliseconds, of a core that all agents share."""


class Priority(IntEnum):
    """The reason to start a binding early. The lowest comes first."""

    NOW = 0
    """It has a command or a safety hold, or its device has spoken."""
    RELATIVE = 1
    """Such a binding cannot act without it."""
    ALERT = 2
    """It is a button, or a safety rule uses it."""
    RULE = 3
    NONE = 4


class Slices:
    """The queue of starting bindings. `on_first` is called when one joins while none is starting."""

    def __init__(self, on_first: Callable[[], object]) -> None:
        self._on_first: Final = on_first
        self._is_open = False
        self._admitted = 0
        """The bindings that have started without waiting since the queue was last empty."""
        self._starters: Final[dict[Path, Callable[[], None]]] = {}
        self._priorities: Final[dict[Path, Priority]] = {}
        self._order: Final[list[tuple[Priority, int, Path]]] = []
        """A heap, in which a binding has an item for each priority that it has had."""
        self._numbers: Final = itertools.count()
        self.held: Final[set[Path]] = set()
        self.urgent: Final[list[Path]] = []
        """The bindings that are needed now, until the triage takes them."""

    @property
    def waiting(self) -> KeysView[Path]:
        """The bindings that wait for their turn."""
        return self._starters.keys()

    def admit(self, path: Path) -> bool:
        """Return True if a binding fits into the first slice, and so starts without waiting."""
        self._open()
        if self._admitted >= SLICE:
            return False
        self._admitted += 1
        self.held.add(path)
        return True

    def add(self, path: Path, start: Callable[[], None]) -> None:
        """Queue a binding. `start` is called at its turn."""
        self._open()
        self.held.discard(path)
        self._starters[path] = start
        self._push(path)

    def advance(self, paths: Iterable[Path], priority: Priority) -> None:
        """Give these bindings at least this priority, even if they join the queue later."""
        for path in paths:
            if priority < self._priorities.get(path, Priority.NONE):
                self._priorities[path] = priority
                self._push(path)

    def start_now(self, path: Path) -> None:
        """Move a binding to the front, and have it released as soon as possible."""
        if self._is_open:
            self.advance([path], Priority.NOW)
            self.urgent.append(path)

    def start_next(self, count: int) -> None:
        """Start up to `count` bindings."""
        while count and self._starters:
            _, _, path = heapq.heappop(self._order)
            if (start := self._starters.pop(path, None)) is not None:
                count -= 1
                self.held.add(path)
                start()

    def close(self) -> None:
        """Note that all have started. The next binding begins a new first slice."""
        self._is_open = False
        self._admitted = 0
        for collection in (self._priorities, self._order, self.held, self.urgent):
            collection.clear()

    def _open(self) -> None:
        if not self._is_open:
            self._is_open = True
            self._on_first()

    def _push(self, path: Path) -> None:
        heapq.heappush(self._order, (self._priorities.get(path, Priority.NONE), next(self._numbers), path))

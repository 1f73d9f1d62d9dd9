"""Starts many bindings in slices, so that the event loop can serve sockets and timers in between.

A thousand bindings that start in one pass of the loop block it for seconds on a small host. A driver then misses its
gateway's heartbeat, takes that for a hang, reconnects, and starts them all again.
"""

from __future__ import annotations

from collections import deque
from collections.abc import Callable
from contextlib import AbstractContextManager
from typing import Final

import anyio
import anyio.lowlevel
from anyio.abc import TaskGroup

SLICE: Final = 5
"""The bindings that start in one pass of the loop. Each takes milliseconds, of a core that all agents share."""


class Slices:
    """Admits waiting bindings in the order of their arrival. `gathering` is entered for as long as some wait."""

    def __init__(self, tasks: TaskGroup, gathering: Callable[[], AbstractContextManager[None]]) -> None:
        self._tasks: Final = tasks
        self._gathering: Final = gathering
        self._admitted = 0
        """The bindings that have started without waiting since the queue was last empty."""
        self._waiting: Final[deque[anyio.Event]] = deque()

    async def admit(self) -> None:
        """Wait until one more binding may start."""
        if not self._admitted:
            self._tasks.start_soon(self._release)
        if self._admitted < SLICE:
            self._admitted += 1
            return
        turn = anyio.Event()
        self._waiting.append(turn)
        await turn.wait()

    async def _release(self) -> None:
        with self._gathering():
            while self._waiting:
                for _ in range(min(SLICE, len(self._waiting))):
                    self._waiting.popleft().set()
                await anyio.lowlevel.checkpoint()
        self._admitted = 0

"""An event for a loop that sleeps until it has work.

Such loops wake once for each message. On asyncio, this costs a fraction of a new :class:`anyio.Event` and a timeout.
"""

from __future__ import annotations

import asyncio
import math
from collections.abc import Callable
from contextlib import suppress
from typing import Final

import anyio
import anyio.lowlevel


class Wakeup:
    """An event that can be cleared."""

    __slots__ = ("_is_set", "_loop", "_wakers")

    def __init__(self) -> None:
        self._is_set = False
        self._loop: asyncio.AbstractEventLoop | None = None
        self._wakers: Final[list[Callable[[], None]]] = []

    def set(self) -> None:
        """Wake the waiting tasks. Until :meth:`clear`, no task waits."""
        self._is_set = True
        for wake in self._wakers:
            wake()

    def is_set(self) -> bool:
        """Return whether it is set."""
        return self._is_set

    def clear(self) -> None:
        """Forget earlier calls of :meth:`set`."""
        self._is_set = False

    async def wait(self, seconds: float = math.inf) -> None:
        """Wait until it is set, or for `seconds` at most."""
        if self._is_set or seconds <= 0:
            await anyio.lowlevel.checkpoint()
            return
        if self._loop is None:
            with suppress(RuntimeError):
                self._loop = asyncio.get_running_loop()
        if self._loop is None:
            await self._wait_on_any_loop(seconds)
            return
        future: asyncio.Future[None] = self._loop.create_future()

        def wake() -> None:
            if not future.done():
                future.set_result(None)

        timer = None if seconds == math.inf else self._loop.call_later(seconds, wake)
        self._wakers.append(wake)
        try:
            await future
        finally:
            self._wakers.remove(wake)
            if timer is not None:
                timer.cancel()

    async def _wait_on_any_loop(self, seconds: float) -> None:
        event = anyio.Event()
        self._wakers.append(event.set)
        try:
            with anyio.move_on_after(seconds):
                await event.wait()
        finally:
            self._wakers.remove(event.set)

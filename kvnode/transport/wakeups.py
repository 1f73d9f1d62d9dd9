"""Signals and clock reads, using the cheapest mechanism that the running event loop offers.

On asyncio, making, awaiting and setting an :class:`anyio.Event` costs about six microseconds, compared with one for a
plain future. The few places that wait once per message therefore use these signals. Other event loops fall back to
anyio's.
"""

from __future__ import annotations

import asyncio
import math
from collections.abc import Awaitable, Callable, Generator
from typing import Any, Final, Protocol

import anyio
import anyio.lowlevel


class Signal(Protocol):
    """A one-shot signal. At most one task waits for it, once."""

    def set(self) -> None:
        """Wake the waiting task. Idempotent."""

    def wait(self) -> Awaitable[object]:
        """Return an awaitable, which must be awaited immediately."""


class _FutureSignal:
    __slots__ = ("_future",)

    def __init__(self) -> None:
        self._future: asyncio.Future[None] = asyncio.get_running_loop().create_future()

    def set(self) -> None:
        if not self._future.done():
            self._future.set_result(None)

    def wait(self) -> asyncio.Future[None]:
        return self._future


class Completion(Protocol):
    """Something that completes once, such as an asyncio future. Do not complete it if it is already :meth:`done`."""

    def done(self) -> bool:
        """Return True if it has completed or the awaiting task was cancelled."""

    def set_result(self, result: None, /) -> None:
        """Mark it as complete."""


class Ending(Completion, Protocol):
    """A completion that at most one task awaits, once."""

    def __await__(self) -> Generator[Any, Any, None]: ...


class _EventEnding:
    __slots__ = ("_event",)

    def __init__(self) -> None:
        self._event = anyio.Event()

    def done(self) -> bool:
        return self._event.is_set()

    def set_result(self, result: None, /) -> None:
        self._event.set()

    def __await__(self) -> Generator[Any, Any, None]:
        return self._event.wait().__await__()


def on_asyncio() -> bool:
    """Return True if the running event loop is asyncio's or a compatible one, such as uvloop."""
    try:
        asyncio.get_running_loop()
    except RuntimeError:
        return False
    return True


def signals() -> Callable[[], Signal]:
    """Return the signal factory for the running event loop."""
    return _FutureSignal if on_asyncio() else anyio.Event


def endings() -> Callable[[], Ending]:
    """Return the factory of endings for the running event loop."""
    return asyncio.get_running_loop().create_future if on_asyncio() else _EventEnding


def clock() -> Callable[[], float]:
    """Return the clock of the running event loop, as :func:`anyio.current_time`, in seconds."""
    return asyncio.get_running_loop().time if on_asyncio() else anyio.current_time


class Wakeup:
    """An event that can be cleared, for a loop that sleeps until it has work."""

    __slots__ = ("_is_set", "_loop", "_waiting")

    def __init__(self) -> None:
        self._is_set = False
        self._loop: asyncio.AbstractEventLoop | None = None
        self._waiting: Final[list[Ending]] = []

    def set(self) -> None:
        """Wake the waiting tasks. Until :meth:`clear`, no task waits."""
        self._is_set = True
        for ending in self._waiting:
            _end(ending)

    def clear(self) -> None:
        """Forget earlier calls of :meth:`set`."""
        self._is_set = False

    async def wait(self, seconds: float = math.inf) -> None:
        """Wait until it is set, or for `seconds` at most."""
        if self._is_set or seconds <= 0:
            await anyio.lowlevel.checkpoint()
            return
        if self._loop is None and on_asyncio():
            self._loop = asyncio.get_running_loop()
        ending: Ending = _EventEnding() if self._loop is None else self._loop.create_future()
        self._waiting.append(ending)
        timer = None if self._loop is None or seconds == math.inf else self._loop.call_later(seconds, _end, ending)
        try:
            if self._loop is None:
                with anyio.move_on_after(seconds):
                    await ending
            else:
                await ending
        finally:
            self._waiting.remove(ending)
            if timer is not None:
                timer.cancel()


def _end(ending: Ending) -> None:
    if not ending.done():
        ending.set_result(None)

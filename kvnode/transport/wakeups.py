"""Completions and clock reads, using the cheapest mechanism that the running event loop offers.

On asyncio, making, awaiting and setting an :class:`anyio.Event` costs about six microseconds, compared with one for a
plain future. Calls wait once per message, so they use futures. Other event loops fall back to anyio's events.
"""

from __future__ import annotations

import asyncio
from collections.abc import Callable, Generator
from typing import Any, Protocol

import anyio
import anyio.lowlevel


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


def endings() -> Callable[[], Ending]:
    """Return the factory of endings for the running event loop."""
    return asyncio.get_running_loop().create_future if on_asyncio() else _EventEnding


def clock() -> Callable[[], float]:
    """Return the clock of the running event loop, as :func:`anyio.current_time`, in seconds."""
    return asyncio.get_running_loop().time if on_asyncio() else anyio.current_time

"""Callbacks that are scheduled on the event loop on request.

On asyncio, each wakeup of a task costs a future, a task step and a walk through its coroutine stack, so the event loop
calls the function directly instead. Other event loops use a task that waits for a signal. Either way, pending requests
are coalesced into one call, exceptions propagate from :meth:`Callback.run`, and calls happen only while that method is
running.
"""

from __future__ import annotations

import asyncio
from collections.abc import Callable
from typing import Final, Protocol

import anyio

from .wakeups import on_asyncio


class Callback(Protocol):
    """A function that the event loop calls on request. See the module docstring."""

    def ask(self) -> None:
        """Schedule a call, after the work already queued on the event loop."""

    def call(self) -> None:
        """Call the function now if the event loop allows it, and otherwise as after :meth:`ask`."""

    async def run(self) -> None:
        """Serve requests until :meth:`end` is called. Exceptions from the function propagate."""

    def end(self) -> None:
        """Stop calling the function and make run() return."""


class _LoopCallback:
    """A callback that asyncio's event loop calls directly."""

    __slots__ = ("_asked", "_do", "_end", "_loop", "_runs")

    def __init__(self, do: Callable[[], object]) -> None:
        self._do: Final = do
        self._loop: Final = asyncio.get_running_loop()
        self._end: Final[asyncio.Future[None]] = self._loop.create_future()
        self._asked = False
        self._runs = False

    def ask(self) -> None:
        if not self._asked:
            self._asked = True
            if self._runs:
                self._loop.call_soon(self._call)

    def call(self) -> None:
        if self._runs and not self._asked:
            self._call()
        else:
            self.ask()

    def _call(self) -> None:
        if not self._runs:
            return
        self._asked = False
        try:
            self._do()
        except BaseException as err:  # re-raised in run()
            self._runs = False
            if not self._end.done():
                self._end.set_exception(err)

    async def run(self) -> None:
        self._runs = not self._end.done()
        if self._asked:
            self._loop.call_soon(self._call)
        try:
            await self._end
        finally:
            self._runs = False

    def end(self) -> None:
        self._runs = False
        if not self._end.done():
            self._end.set_result(None)


class _TaskCallback:
    """A callback that runs in its own task."""

    __slots__ = ("_asked", "_do", "_ended")

    def __init__(self, do: Callable[[], object]) -> None:
        self._do: Final = do
        self._asked = anyio.Event()
        self._ended = False

    def ask(self) -> None:
        self._asked.set()

    call = ask

    async def run(self) -> None:
        while not self._ended:
            await self._asked.wait()
            if not self._ended:
                self._asked = anyio.Event()
                self._do()

    def end(self) -> None:
        self._ended = True
        self._asked.set()


def callback(do: Callable[[], object]) -> Callback:
    """Wrap a function in a callback for the running event loop."""
    return _LoopCallback(do) if on_asyncio() else _TaskCallback(do)

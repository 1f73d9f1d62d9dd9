"""An asyncio event loop in virtual time: when nothing can run, its clock jumps to the next timer.

Sockets are real, on the loopback interface, where the kernel delivers data before ``send`` returns. The loop shows each
of them to a :class:`~.network.Network`, which decides when their data may be read. The clock stands still while a
worker thread of anyio has work.
"""

from __future__ import annotations

import asyncio
import itertools
import math
import selectors
import socket
import threading
import time
from collections.abc import Callable, Coroutine
from typing import Any, Final

from .network import Network

THREAD_WAIT_S: Final = 10.0
"""The real time for which a worker thread can hold the clock."""
MAX_TURNS: Final = 50_000
"""The turns that the loop may take while its clock stands still."""
_THREAD_LOOK_S: Final = 0.0005
_LOOK_EVERY: Final = 4
"""While callbacks are ready, the sockets are polled once in this many turns."""
_TICK_S: Final = 1e-9

_Ready = list[tuple[selectors.SelectorKey, int]]


class Stuck(Exception):
    """The virtual time cannot go on."""


class _Selector(selectors.DefaultSelector):
    """Never blocks. Instead, it moves the clock of its loop."""

    def __init__(self, loop: VirtualLoop) -> None:
        super().__init__()
        self._loop: Final = loop
        self._turns = 0

    def select(self, timeout: float | None = None) -> _Ready:
        loop = self._loop
        self._turns += 1
        if self._turns > MAX_TURNS:
            self._turns = 0
            raise Stuck(f"the house is busy without end, {loop.now:.1f} s after its start")
        if timeout == 0 and loop.has_work:
            return [] if self._turns % _LOOK_EVERY else self._passing()
        patience_ends = time.monotonic() + THREAD_WAIT_S
        while True:
            is_working = self._thread_is_working()  # first, so that the result of one that has just ended is seen
            if ready := self._passing():
                return ready
            if not is_working or time.monotonic() > patience_ends:
                break
            time.sleep(_THREAD_LOOK_S)
        then = min(math.inf if timeout is None else loop.now + timeout, loop.network.next_delivery(loop.now))
        if then == math.inf:
            raise Stuck("every task waits, and no timer is set")
        loop.now, self._turns = then + _TICK_S, 0
        return []

    def _passing(self) -> _Ready:
        loop, ready = self._loop, []
        for key, events in super().select(0):
            is_held = events & selectors.EVENT_READ and not loop.network.delivers(key.fd, loop.now)
            if passing := events & ~selectors.EVENT_READ if is_held else events:
                ready.append((key, passing))
        return ready

    def _thread_is_working(self) -> bool:
        if threading.active_count() == 1:
            return False
        workers: list[Any] = [one for one in threading.enumerate() if getattr(one, "loop", None) is self._loop]
        return any(worker.queue.unfinished_tasks for worker in workers)


class _NumberedTask(asyncio.Task[Any]):
    """anyio cancels tasks in the order of a set. With a number as their hash, that order is the same in each run."""

    def __init__(self, number: int, coroutine: Coroutine[Any, Any, Any], **options: Any) -> None:
        self._number = number
        super().__init__(coroutine, **options)

    def __hash__(self) -> int:
        return self._number


class VirtualLoop(asyncio.SelectorEventLoop):
    """The loop. `now` is its time in seconds, from 0."""

    def __init__(self) -> None:
        self.now = 0.0
        self.network: Final = Network()
        super().__init__(_Selector(self))
        self._clock_resolution = 0.0  # a timer that fired early would be set again and again
        numbers = itertools.count()

        def make_task(loop: asyncio.AbstractEventLoop, coroutine: Any, **options: Any) -> asyncio.Task[Any]:
            return _NumberedTask(next(numbers), coroutine, loop=loop, **options)

        self.set_task_factory(make_task)

    @property
    def has_work(self) -> bool:
        """Whether a callback is ready to run."""
        return bool(self._ready)  # type: ignore[attr-defined]  # not in the stubs

    def time(self) -> float:
        """Return the virtual time."""
        return self.now

    def run_in_executor(self, executor: Any, func: Callable[..., Any], *args: Any) -> asyncio.Future[Any]:  # type: ignore[override]  # variadic in the base
        """Run the function at once, in this thread."""
        future = self.create_future()
        try:
            future.set_result(func(*args))
        except Exception as error:
            future.set_exception(error)
        return future

    async def getaddrinfo(self, host: Any, port: Any, **options: Any) -> Any:
        """Resolve numeric addresses and ``localhost``. A house has no name server."""
        options["flags"] = options.get("flags", 0) | socket.AI_NUMERICHOST
        return socket.getaddrinfo("127.0.0.1" if host in ("localhost", b"localhost") else host, port, **options)

    async def sock_connect(self, sock: socket.socket, address: Any) -> None:
        """Connect, as far as the network allows."""
        if sock.family != socket.AF_UNIX:
            await self.network.dial(address[0], address[1])
        await super().sock_connect(sock, address)

    def _make_socket_transport(self, sock: socket.socket, *args: Any, **options: Any) -> Any:
        self.network.add(sock)
        return super()._make_socket_transport(sock, *args, **options)  # type: ignore[misc]  # not in the stubs

    def _make_datagram_transport(self, sock: socket.socket, *args: Any, **options: Any) -> Any:
        self.network.add(sock)
        return super()._make_datagram_transport(sock, *args, **options)  # type: ignore[misc]  # not in the stubs

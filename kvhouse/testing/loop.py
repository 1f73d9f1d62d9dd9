"""An asyncio event loop in virtual time: when nothing can run, its clock jumps to the next timer.

Sockets are real, on the loopback interface, where the kernel delivers data before ``send`` returns. The loop shows each
of them to a :class:`~.network.Network`, which decides when their data may be read. The clock stands still while a
worker thread of anyio has work.

A host can be suspended. As on Linux, the clock of its timers stops meanwhile, so each host has a time of its own.
"""

from __future__ import annotations

import asyncio
import heapq
import itertools
import math
import selectors
import socket
import threading
import time
from collections.abc import Callable, Coroutine
from typing import Any, Final

from .network import OWNER, Network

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
        self._foreign_workers = {worker for worker in _busy_workers() if not _is_back_in_pool(worker)}
        """The threads that are still busy for another loop. All loops of a process may share one pool."""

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
        busy = _busy_workers()
        self._foreign_workers &= busy
        return bool(busy - self._foreign_workers)


def _busy_workers() -> set[threading.Thread]:
    """Return the worker threads of anyio that have a job. anyio has no public way to ask."""
    if threading.active_count() == 1:
        return set()
    workers: list[Any] = [thread for thread in threading.enumerate() if thread.name == "AnyIO worker thread"]
    return {worker for worker in workers if worker.queue.unfinished_tasks}


def _is_back_in_pool(worker: Any) -> bool:
    """Return True if a thread may get the next job, although it has not yet left its last. Old anyio has no pool."""
    return hasattr(worker, "pool") and worker in worker.pool.idle_workers


class _NumberedTask(asyncio.Task[Any]):
    """anyio cancels tasks in the order of a set. With a number as their hash, that order is the same in each run."""

    def __init__(self, number: int, coroutine: Coroutine[Any, Any, Any], **options: Any) -> None:
        self._number = number
        super().__init__(coroutine, **options)

    def __hash__(self) -> int:
        return self._number


class VirtualLoop(asyncio.SelectorEventLoop):
    """The loop. `now` is the true time in seconds, from 0."""

    def __init__(self) -> None:
        self.now = 0.0
        self.network: Final = Network(lambda: self.now)
        self._slept_s: Final[dict[str, float]] = {}
        self._frozen: Final[dict[str, list[Any]]] = {}
        """The timers of each suspended place."""
        super().__init__(_Selector(self))
        self._clock_resolution = 0.0  # a timer that fired early would be set again and again
        numbers = itertools.count()

        def make_task(loop: asyncio.AbstractEventLoop, coroutine: Any, **options: Any) -> asyncio.Task[Any]:
            return _NumberedTask(next(numbers), coroutine, loop=loop, **options)

        self.set_task_factory(make_task)

    @property
    def has_work(self) -> bool:
        """True if a callback is ready to run."""
        return bool(self._ready)  # type: ignore[attr-defined]  # not in the stubs

    def time(self) -> float:
        """Return the time of the running task's place."""
        if self._slept_s and (owner := OWNER.get()) is not None:
            return self.now - self.slept_s(owner.place)
        return self.now

    def slept_s(self, place: str) -> float:
        """Return the total time for which a place was suspended."""
        return self._slept_s.get(place, 0.0) + (self.now - self.network.asleep.get(place, self.now))

    def call_at(self, when: float, callback: Any, *args: Any, **options: Any) -> asyncio.TimerHandle:  # type: ignore[override]  # variadic in the base
        """Set a timer, by the time of the running task's place."""
        owner = OWNER.get() if self._slept_s else None
        if owner is None:
            return super().call_at(when, callback, *args, **options)
        slept_s = self._slept_s.get(owner.place, 0.0)
        timer = super().call_at(when + slept_s, callback, *args, **options)
        if owner.place in self._frozen:
            self._freeze(owner.place)
        return timer

    def suspend(self, place: str) -> None:
        """Stop the timers of a place, and cut it off in silence."""
        self._slept_s.setdefault(place, 0.0)
        self.network.asleep.setdefault(place, self.now)
        self._freeze(place)

    def _freeze(self, place: str) -> None:
        timers: list[Any] = self._scheduled  # type: ignore[attr-defined]  # not in the stubs
        frozen = self._frozen.setdefault(place, [])
        for timer in timers:
            owner = timer._context.get(OWNER)
            if owner is not None and owner.place == place and not timer.cancelled():
                timer._scheduled = False
                frozen.append(timer)
        timers[:] = [timer for timer in timers if timer._scheduled]
        heapq.heapify(timers)

    def wake(self, place: str) -> None:
        """End a suspension, if there is one. Each timer goes on with the time that it had left."""
        if place not in self._frozen:
            return
        slept_s = self.now - self.network.asleep.pop(place)
        self._slept_s[place] += slept_s
        for timer in self._frozen.pop(place):
            if not timer.cancelled():
                timer._when += slept_s
                timer._scheduled = True
                heapq.heappush(self._scheduled, timer)  # type: ignore[attr-defined]  # not in the stubs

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
            address = (address[0], await self.network.dial(address[0], address[1]), *address[2:])
        await super().sock_connect(sock, address)

    async def create_server(self, protocol_factory: Any, host: Any = None, port: Any = None, **options: Any) -> Any:
        """Listen. Several hosts can do so on one port of the house's address."""
        if (owner := OWNER.get()) is not None:
            port = self.network.own_port(port, owner.place)
        return await super().create_server(protocol_factory, host, port, **options)

    def _make_socket_transport(self, sock: socket.socket, *args: Any, **options: Any) -> Any:
        self.network.add(sock)
        transport = super()._make_socket_transport(sock, *args, **options)  # type: ignore[misc]  # not in the stubs
        self.network.attach(sock, transport)
        return transport

    def _make_datagram_transport(self, sock: socket.socket, *args: Any, **options: Any) -> Any:
        self.network.add(sock)
        return super()._make_datagram_transport(sock, *args, **options)  # type: ignore[misc]  # not in the stubs

"""The blocking client's private event loop, which runs in its own thread.

It must not keep a program from exiting: the thread is a daemon, and open clients are closed at exit or when they are
garbage-collected. Destructors can run at any time in any thread, including the event loop's, so they only schedule work
(:meth:`ThreadBridge.soon`) and never wait for it.

A forked child inherits everything but the thread, and reconnects on its first call.
"""

from __future__ import annotations

import atexit
import os
import threading
from collections.abc import Awaitable, Callable
from concurrent.futures import Future
from contextlib import AbstractAsyncContextManager, suppress
from typing import Any, ClassVar, Final, NamedTuple, Self, TypeVar

import anyio
from anyio.from_thread import BlockingPortal

from .api import Client, disown
from .errors import Closed

T = TypeVar("T")
Connect = Callable[[], AbstractAsyncContextManager[Client]]

CLOSE_WAIT_S: Final = 2.0
"""How long close() waits for the thread. A thread that is stuck in a DNS lookup exits later by itself."""


class _Running(NamedTuple):
    """The state of a running event loop. Call `stop` from within the loop to end it."""

    portal: BlockingPortal
    client: Client
    stop: Callable[[], None] = lambda: None
    thread: threading.Thread | None = None


class ThreadBridge:
    """A bridge for calling a client from any thread."""

    forks: ClassVar[int] = 0
    """The number of forks that have led to this process. Unlike its ID, this takes no system call to read."""

    def __init__(self, portal: BlockingPortal, client: Client) -> None:
        self._running = _Running(portal, client)
        self._connect: Connect | None = None
        self._closed = False
        self._forked = False
        self._lock = threading.RLock()  # a destructor may run while its own thread holds it

    @classmethod
    def start(cls, connect: Connect) -> Self:
        """Start a host in its own thread. Connection errors propagate."""
        running = _start(connect)
        self = cls(running.portal, running.client)
        self._running, self._connect = running, connect
        _hosts.add(self)
        return self

    @property
    def client(self) -> Client:
        """The client, for reading its plain properties from any thread."""
        return self._running.client

    def call(self, function: Callable[[Client], Awaitable[T]]) -> T:
        """Run a call in the event loop and propagate its exceptions. Raises Closed. Ctrl-C cancels the call."""
        with self._lock:
            running = self._here()
            answer = running.portal.start_task_soon(function, running.client)
        try:
            return answer.result()
        finally:
            answer.cancel()  # no effect if it has completed

    def soon(self, function: Callable[[], Any]) -> None:
        """Schedule a callback, if the event loop is running."""
        if self._closed or self._forked:
            return
        portal = self._running.portal
        try:
            portal.start_task_soon(function)
        except RuntimeError:  # a portal cannot be called from the event loop's own thread
            threading.Thread(target=_post, args=(portal, function), daemon=True).start()

    def close(self, *, wait: bool = True) -> None:
        """Stop the event loop; pending calls raise Closed. Idempotent."""
        with self._lock:
            self.soon(self._running.stop)
            self._closed = True
        _hosts.discard(self)
        thread = self._running.thread
        if wait and thread is not None and not self._forked:
            thread.join(CLOSE_WAIT_S)

    def forked(self) -> None:
        """Reset after a fork. The child lacks the thread, and may have inherited a lock that is never released."""
        self._lock = threading.RLock()
        self._forked = True
        disown(self._running.client)

    def _here(self) -> _Running:
        with self._lock:
            if self._closed:
                raise Closed("closed", "the client is closed")
            if self._forked and self._connect is not None:
                self._running = _start(self._connect)
                self._forked = False
                _hosts.add(self)
            return self._running


_hosts: Final[set[ThreadBridge]] = set()
"""The hosts that have a running thread."""


def _start(connect: Connect) -> _Running:
    started: Future[_Running] = Future()

    async def serve() -> None:
        async with connect() as client, BlockingPortal() as portal:  # in this order, connection errors stay unwrapped
            stopped = anyio.Event()
            started.set_result(_Running(portal, client, stopped.set, thread))
            await stopped.wait()
            client.close()  # otherwise the portal would wait for pending calls

    def run() -> None:
        try:
            anyio.run(serve)
        except BaseException as err:
            if started.done():
                raise
            started.set_exception(err)

    thread = threading.Thread(target=run, daemon=True, name="kvnode client")
    thread.start()
    try:
        return started.result()
    except BaseException:
        started.add_done_callback(_unwanted)
        raise


def _unwanted(started: Future[_Running]) -> None:
    """Stop an event loop whose startup was abandoned because of Ctrl-C."""
    if started.exception() is None:
        started.result().stop()


def _post(portal: BlockingPortal, function: Callable[[], Any]) -> None:
    with suppress(RuntimeError):  # the event loop has already stopped
        portal.start_task_soon(function)


def _close_all() -> None:
    hosts = list(_hosts)
    for host in hosts:
        host.close(wait=False)
    for host in hosts:
        host.close()


def _after_fork() -> None:
    ThreadBridge.forks += 1
    for host in list(_hosts):
        host.forked()
    _hosts.clear()


atexit.register(_close_all)
if hasattr(os, "register_at_fork"):
    os.register_at_fork(after_in_child=_after_fork)

"""Connects client sockets to a :class:`~kvagents.mqtt.session.Broker`."""

from __future__ import annotations

import logging
import math
from collections.abc import Callable, Coroutine, Iterable
from functools import partial
from typing import Any, Final, Protocol

import anyio
import anyio.lowlevel
from anyio.abc import TaskGroup

from kvagents.mqtt.codec import Connect, Reason
from kvagents.mqtt.session import Broker, ClientProtocol, Connection
from kvnode.data.clock import until_next
from kvnode.data.system.wakeup import Wakeup
from kvnode.transport.base import Listener
from kvnode.transport.connection import CLOSED_BY_PEER, ConnectionClosed
from kvnode.transport.connection import Connection as Wire

from .listeners import certified_name, is_ended_by_client, is_overheard

log: Final = logging.getLogger(__name__)

TICK_S: Final = 1.0
LOAD_S: Final = 3.0
"""The longest that the first clients wait for a broker to read the tree. They are served without a node too."""
LOW_WATER: Final = 4
"""A congested client resumes once its backlog falls to the limit divided by this number."""


class LoginRefused(Exception):
    """A login failure other than a wrong password."""

    def __init__(self, reason: Reason, why: str) -> None:
        super().__init__(why)
        self.reason: Final = reason


class Login(Protocol):
    """Authenticates clients."""

    async def __call__(self, packet: Connect, peer: str, *, overheard: bool = False) -> str | None:
        """Return the user name, or None if the login fails. `overheard` means it crossed the network unencrypted."""


class Server:
    """Moves bytes between sockets and the broker.

    Each step ends with :meth:`flush`, which sends each client's output in a single write.
    """

    def __init__(self, broker: Broker, clock: Callable[[], float], login: Login | None = None) -> None:
        self.broker: Final = broker
        self._clock: Final = clock
        self.login = login
        self.next_due: Callable[[float], float] = lambda now: math.inf
        """Returns the next time at which the broker has work that should not wait for a regular tick."""
        self.on_login: Callable[[Connect, str, bool], None] = lambda packet, peer, is_valid: None
        self.on_secret_changed: Callable[[str], None] = lambda user: None
        self.clients_changed: Final = Wakeup()
        self._wires: dict[Connection, Wire] = {}
        self._closing: dict[Connection, anyio.Event] = {}
        self._draining: set[Connection] = set()
        """Congested connections that already have a task waiting for the client to read."""
        self._deferred: list[Callable[[], Coroutine[Any, Any, None]]] = []
        """Tasks to start. :meth:`flush` may run in an event loop callback, which cannot start tasks."""
        self._start = anyio.Event()
        self._replay = anyio.Event()
        self._room = anyio.Event()
        self._held = False
        """True while publishers are waiting for room upstream."""

    async def run(self, listeners: list[Listener], most: int, loaded: anyio.Event | None = None) -> None:
        """Serve clients until cancelled, with a limit on concurrent connections per listener."""
        async with anyio.create_task_group() as tasks:
            tasks.start_soon(self._start_all, tasks)
            tasks.start_soon(self._tick)
            tasks.start_soon(self._replay_all)
            if loaded is not None:
                with anyio.move_on_after(LOAD_S):
                    await loaded.wait()
            for listener in listeners:
                tasks.start_soon(partial(listener.serve, self._serve, max_connections=most))

    def flush(self) -> None:
        """Write the output of the last step."""
        for connection in self.broker.flushed():
            wire = self._wires.get(connection)
            if wire is None:
                continue
            if connection.out and not wire.queue(b"".join(connection.out)):
                wire.close("the output buffer is full")
            wire.push()
            congested = connection.congested or wire.queued_bytes > self.broker.limits.unread_bytes
            connection.written(congested)
            if connection.over:
                if connection not in self._closing:
                    self._closing[connection] = anyio.Event()
                    self._soon(self._close, connection, wire)
            elif congested and connection not in self._draining:
                self._draining.add(connection)
                self._soon(self._wait_for_reader, connection, wire)
        if self.broker.replaying and not self.broker.upstream.is_loading:
            self._replay.set()
        if self._held and not self.broker.upstream.is_full:
            self._held = False
            self._room.set()

    def review(self, is_removed: Callable[[str], bool], outdated: Iterable[Connection] = ()) -> None:
        """Apply a change of logins or rights. As in mosquitto, a client with an `outdated` secret leaves no will."""
        self.broker.now = self._clock()
        self.broker.review(is_removed)
        for connection in outdated:
            if not connection.over:
                self.on_secret_changed(connection.user)
                connection.fail(Reason.NOT_AUTHORIZED, "the login was withdrawn", will=False)
        self.flush()

    def _soon(self, call: Callable[..., Coroutine[Any, Any, None]], connection: Connection, wire: Wire) -> None:
        self._deferred.append(partial(call, connection, wire))
        self._start.set()

    async def _start_all(self, tasks: TaskGroup) -> None:
        while True:
            await self._start.wait()
            self._start = anyio.Event()
            deferred, self._deferred = self._deferred, []
            for call in deferred:
                tasks.start_soon(call)

    async def _close(self, connection: Connection, wire: Wire) -> None:
        """Close the connection after sending pending output."""
        log.debug("%s: %s", connection.peer, connection.over)
        await wire.finish(connection.over)
        self._closing[connection].set()

    async def _wait_for_reader(self, connection: Connection, wire: Wire) -> None:
        try:
            await wire.drained(self.broker.limits.unread_bytes // LOW_WATER)
        except ConnectionClosed:
            return
        finally:
            self._draining.remove(connection)
        connection.drained(self._clock())
        self.flush()

    async def _serve(self, wire: Wire) -> None:
        """Serve one client until its connection is closed."""
        connection = ClientProtocol(self.broker, wire.peer, self._clock())
        connection.dialled = wire.dialled
        self._wires[connection] = wire
        self.clients_changed.set()

        def take(data: bytes) -> bool:
            more = connection.received(data, self._clock())
            self.flush()
            return more

        try:
            while True:
                await wire.deliver(take)
                if connection.over:
                    break
                if connection.login is not None:
                    await self._check(connection, connection.login, wire)
                while self.broker.upstream.is_full:
                    if not self._held:
                        self._held, self._room = True, anyio.Event()
                    await self._room.wait()
                connection.proceed(self._clock())
                self.flush()
        except ConnectionClosed as end:
            self.broker.now = self._clock()
            if not connection.over and not is_ended_by_client(str(end)):
                connection.report_drop(Reason.UNSPECIFIED_ERROR, str(end))
            connection.lost(str(end), self.broker.now, is_closed_by_client=str(end) == CLOSED_BY_PEER)
        finally:
            self.flush()
            del self._wires[connection]
            self.clients_changed.set()
        await self._closing[connection].wait()
        del self._closing[connection]

    async def _check(self, connection: ClientProtocol, packet: Connect, wire: Wire) -> None:
        """Admit or refuse a client.

        A certificate is as good as a password. Without a password file, any client that needs no certificate is
        local.
        """
        user: str | None = certified_name(wire)
        connection.is_certified = bool(user)
        reason, why = Reason.BAD_USER_OR_PASSWORD, "wrong user name or password"
        if not user and self.login is not None:
            try:
                user = await self.login(packet, connection.peer, overheard=is_overheard(wire))
                self.on_login(packet, connection.peer, user is not None)
            except LoginRefused as refused:
                user, reason, why = None, refused.reason, str(refused)
        if user is None:
            connection.refuse(reason, why)
        elif not connection.over:
            connection.admit(packet, user, self._clock())
            self.clients_changed.set()
        self.flush()

    async def _tick(self) -> None:
        while True:
            now = self.broker.now
            await anyio.sleep(min(until_next(TICK_S), self.next_due(now) - now))
            self.broker.tick(self._clock())
            self.flush()

    async def _replay_all(self) -> None:
        """Send retained messages to new subscribers in chunks, yielding to other tasks in between."""
        while True:
            await self._replay.wait()
            self._replay = anyio.Event()
            while self.broker.replay(self._clock()):
                self.flush()
                await anyio.lowlevel.checkpoint()
            self.flush()

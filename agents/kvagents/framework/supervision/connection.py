"""Shared connections: a gateway, bus or back-end is opened once for all bindings that use it.

An agent kind names a binding's connection in :meth:`~kvagents.framework.kind.AgentKind.connection`, and opens it in
``open``. The framework opens it for the first binding, closes it after the last, and reopens it after a failure.
Meanwhile the bindings wait, and a single error is recorded at the entry that configures the connection. Changing a
binding leaves the connection open.

In a trial, a connection is a *guest* until one of its bindings is handed over. Many gateways take only one client, and
a guest that kept trying would get in as soon as the old controller restarts. So one that is turned away stops.
"""

from __future__ import annotations

import math
from collections.abc import Awaitable, Callable, Container, Hashable, Iterator
from contextlib import AbstractAsyncContextManager, contextmanager
from dataclasses import dataclass
from typing import Any, Final

import anyio
from anyio.abc import TaskGroup

from kvagents.framework.errors import Failed
from kvagents.framework.supervision.retry import UNTRIED, RetryPolicy
from kvagents.framework.supervision.supervise import Watcher, describe, first_error
from kvnode.core.path import Path

LINGER_S: Final = 1.0
"""An unused connection stays open this long, so that it survives the restart of an edited binding."""
RESTART_S: Final = 180.0
"""A device that has served a guest may turn it away for this long: while it boots, or keeps the old tunnel."""
GUEST_STOPS: Final = (
    "the old controller may need the only connection, so the trial has stopped trying; "
    "hand its devices over, or restart the agent to try again"
)


@dataclass(frozen=True, slots=True)
class Connection:
    """A shared connection: the entry that configures it, and the parameters for opening it."""

    path: Path
    spec: Hashable


class Lost(Failed):
    """Raised by a binding or ``open`` when the shared connection is lost.

    The connection is reopened, and the error is recorded against it rather than the binding.
    """


class TurnedAway(Lost):
    """The device is there, but does not take this connection. Another client may have its only one."""


Open = Callable[[Connection], AbstractAsyncContextManager[Any]]


class Connections:
    """An agent's connections, run in `tasks`.

    A connection fails when the context manager from `open` raises, or when a binding raises :class:`Lost`.
    """

    def __init__(
        self, tasks: TaskGroup, open: Open, watcher: Watcher, *, random: Callable[[], float], policy: RetryPolicy
    ) -> None:
        self._tasks = tasks
        self._open = open
        self._watcher = watcher
        self._random = random
        self._policy = policy
        self._managed: dict[Connection, _Managed] = {}
        self._closing: dict[Connection, _Managed] = {}
        self._is_ending = False
        self._guests: Container[Connection] = ()
        self._guests_changed = anyio.Event()

    def keep_guests(self, guests: Container[Connection]) -> None:
        """Set the connections that only a trial uses."""
        self._guests = guests
        self._guests_changed.set()
        self._guests_changed = anyio.Event()

    def close(self) -> None:
        """Close all connections. Call only after the bindings have ended, because their cleanup needs them."""
        self._is_ending = True
        for managed in self._managed.values():
            managed.scope.cancel()

    def close_unused(self, connection: Connection) -> None:
        """Close a connection whose bindings have ended at once, so that the next one opens it anew."""
        if connection in self._managed:
            self._end(connection, self._managed[connection])

    async def use(self, connection: Connection, work: Callable[[OpenConnection], Awaitable[None]]) -> None:
        """Run `work` to completion with the open connection, restarting it after each reconnect."""
        managed = self._managed.get(connection)
        if managed is None:
            managed = self._managed[connection] = _Managed(self._closing.get(connection))
            self._tasks.start_soon(self._keep, connection, managed)
        with managed.used():
            while not await self._use_once(managed, work):
                pass

    async def _use_once(self, managed: _Managed, work: Callable[[OpenConnection], Awaitable[None]]) -> bool:
        """Wait for the connection and work with it. False if it was lost."""
        while managed.session is None:
            await managed.opened.wait()
        session = managed.session
        with anyio.CancelScope() as scope:
            session.scopes.add(scope)
            try:
                await work(session)
                return True
            except Exception as error:
                found = first_error(error)
                if not isinstance(found, Lost):
                    raise
                session.lose(found)
                await anyio.sleep_forever()  # closing the session cancels this; until then it must not be reused
            finally:
                session.scopes.discard(scope)
        return False

    async def _keep(self, connection: Connection, managed: _Managed) -> None:
        """Open a connection, and reopen it after failures while it is in use."""
        health = UNTRIED
        served_until = -math.inf
        # Shielded, because cancelled bindings still need the connection to make their outputs safe.
        with anyio.CancelScope(shield=True) as managed.scope:
            if self._is_ending:
                return
            if managed.before is not None:
                await managed.before.closed.wait()
            async with anyio.create_task_group() as tasks:
                tasks.start_soon(self._end_when_unused, connection, managed)
                while True:
                    worked, error = await self._keep_open(connection, managed)
                    health = (UNTRIED if worked else health).failed()
                    code, message, severity = describe(error)
                    is_turned_away = isinstance(error, TurnedAway)
                    if worked and not is_turned_away:
                        served_until = anyio.current_time()
                    may_be_restarting = anyio.current_time() < served_until + RESTART_S
                    if is_turned_away and not may_be_restarting and connection in self._guests:
                        message = f"{message}; {GUEST_STOPS}"
                        self._watcher.failed(connection.path, "trial", message, severity, owner=connection)
                        await self._until_no_guest(connection)
                        continue
                    self._watcher.failed(connection.path, code, message, severity, owner=connection)
                    await anyio.sleep(self._policy.after(code).delay_s(health.failures, self._random))
        if not self._is_ending:
            self._release_error(connection)
        managed.closed.set()
        if self._closing.get(connection) is managed:
            del self._closing[connection]

    def _release_error(self, ended: Connection) -> None:
        """Close the error of a connection that is no longer used, unless its replacement has yet to work."""
        replacements = [managed for other, managed in self._managed.items() if other.path == ended.path]
        if all(managed.has_worked for managed in replacements):
            self._watcher.resolve(ended.path, ended)
        else:
            self._watcher.disown(ended)

    async def _until_no_guest(self, connection: Connection) -> None:
        while connection in self._guests:
            await self._guests_changed.wait()

    async def _end_when_unused(self, connection: Connection, managed: _Managed) -> None:
        await managed.unused()
        if self._managed.get(connection) is managed:
            self._end(connection, managed)

    def _end(self, connection: Connection, managed: _Managed) -> None:
        """Close the connection. Later users wait until it has closed."""
        del self._managed[connection]
        self._closing[connection] = managed
        managed.scope.cancel()

    async def _keep_open(self, connection: Connection, managed: _Managed) -> tuple[bool, Exception]:
        """Keep the connection open until it fails. Return whether it had been working, and the failure."""
        worked = False
        error: Exception | None = None
        try:
            async with self._open(connection) as shared:
                session = managed.session = OpenConnection(shared)
                managed.opened.set()
                try:
                    with anyio.move_on_after(self._policy.working_after_s):
                        await session.lost.wait()
                    if session.error is None:
                        worked = True
                        managed.has_worked = True
                        self._watcher.works(connection.path, owner=connection)
                        await session.lost.wait()
                finally:
                    managed.opened = anyio.Event()
                    managed.session = None
                    session.is_over = True
                    for scope in session.scopes:
                        scope.cancel()
        except* Exception as errors:
            error = first_error(errors)
        return worked, error or session.error or Failed("ended", "the connection ended by itself")


class OpenConnection:
    """An open connection, with the result of `open` and its users."""

    def __init__(self, shared: Any) -> None:
        self.shared: Final = shared
        self.scopes: Final[set[anyio.CancelScope]] = set()
        self.lost: Final = anyio.Event()
        self.error: Exception | None = None
        self.is_over = False

    def lose(self, error: Exception) -> None:
        """Mark the connection as lost."""
        self.error = self.error or error
        self.lost.set()


class _Managed:
    """One connection, from its first user to some time after its last."""

    def __init__(self, before: _Managed | None) -> None:
        self.before: Final = before
        """The previous connection with the same key, if it is still closing."""
        self.scope = anyio.CancelScope()
        self.session: OpenConnection | None = None
        self.opened = anyio.Event()
        self.closed: Final = anyio.Event()
        self.has_worked = False
        self._users = 0
        self._changed = anyio.Event()

    @contextmanager
    def used(self) -> Iterator[None]:
        """Count one more user for the duration of the block."""
        self._users += 1
        self._changed.set()
        try:
            yield
        finally:
            self._users -= 1
            self._changed.set()

    async def unused(self) -> None:
        """Wait until the connection has been idle for a while."""
        while True:
            self._changed = anyio.Event()
            with anyio.move_on_after(math.inf if self._users else LINGER_S) as waited:
                await self._changed.wait()
            if waited.cancelled_caught and not self._users:  # one may have come between the timeout and now
                return

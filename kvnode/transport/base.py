"""The transport interface: connections of whole frames (see :mod:`.connection`), dialling, and listening."""

from __future__ import annotations

import logging
from collections.abc import AsyncIterator, Awaitable, Callable
from contextlib import AbstractAsyncContextManager, asynccontextmanager
from typing import Final, Protocol

from .address import Address
from .connection import Connection, ConnectionClosed
from .tasks import background_tasks

MAX_CONNECTIONS: Final = 1024
"""The maximum number of concurrent connections per listener. Others are closed on arrival."""
ACCEPT_RETRY_S: Final = 0.2
"""The pause after a failed accept, as when the process is out of file descriptors."""

_log: Final = logging.getLogger("kvnode.transport")


@asynccontextmanager
async def running(connection: Connection) -> AsyncIterator[Connection]:
    """Run a connection for the duration of the block, then close it immediately (see finish()).

    Exceptions from the body are not wrapped in a group.
    """
    async with background_tasks() as tasks:
        tasks.start_soon(connection.run, name=f"connection to {connection.peer}")
        try:
            yield connection
        finally:
            connection.close()


Handler = Callable[[Connection], Awaitable[None]]


class Listener(Protocol):
    """A listener for connections. `address` includes the port that the system chose."""

    @property
    def address(self) -> Address:
        """The listening address."""

    async def serve(self, handler: Handler, *, max_connections: int = MAX_CONNECTIONS) -> None:
        """Run `handler` in a task for each connection until cancelled; the connection ends with its handler.

        An exception in a handler is logged and ends its connection only.
        """

    async def aclose(self) -> None:
        """Stop listening."""


class Transport(Protocol):
    """The interface for dialling and listening."""

    def dial(self, address: Address) -> AbstractAsyncContextManager[Connection]:
        """Open a connection for the duration of the block. Raises DialFailed. The caller must apply a timeout."""

    async def listen(self, address: Address) -> Listener:
        """Start listening. Raises ListenFailed."""


async def handle(connection: Connection, handler: Handler) -> None:
    """Run a listener's handler on a new connection. Its exceptions are logged and never propagate."""
    try:
        async with running(connection):
            await handler(connection)
    except ConnectionClosed:
        return
    except Exception:
        _log.exception("the handler of the connection from %s failed", connection.peer)

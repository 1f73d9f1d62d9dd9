"""Connections in memory to a node in virtual time."""

from __future__ import annotations

import asyncio
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager
from types import SimpleNamespace
from typing import Any

import anyio

from kvnode.transport.address import Address
from kvnode.transport.asyncio_stream import AsyncioConnection
from kvnode.transport.base import running
from kvnode.transport.connection import Connection
from kvnode.transport.memory import MemoryListener, MemoryTransport, memory_pair
from kvnode.transport.stream import StreamConnection
from kvnode.transport.wakeups import on_asyncio

ADDRESS = Address("memory", path="node")


class _Wire(asyncio.Transport):
    """One end of a connection on asyncio. It costs a fraction of an anyio stream."""

    far: _Wire
    unread: list[bytes] | None = None
    """What has arrived while this end is stalled."""

    def __init__(self) -> None:
        super().__init__()
        self._is_closing = False
        nothing_read = SimpleNamespace(read_queue=(), is_at_eof=False, exception=None)
        self.connection = AsyncioConnection(SimpleNamespace(extra=lambda *_: None), self, nothing_read, str(ADDRESS))

    def write(self, data: Any) -> None:
        asyncio.get_running_loop().call_soon(self.far._receive, data)

    def _receive(self, data: bytes) -> None:
        if self.unread is not None:
            self.unread.append(data)
        elif not self._is_closing:
            self.connection.data_received(data)

    def write_eof(self) -> None:
        asyncio.get_running_loop().call_soon(self.far.connection.eof_received)

    def abort(self) -> None:
        if not self._is_closing:
            self._is_closing = True
            asyncio.get_running_loop().call_soon(self.far.connection.connection_lost, ConnectionResetError())

    def is_closing(self) -> bool:
        return self._is_closing

    def _ignore(self, *_: Any) -> None:
        """Nothing is buffered, so there is no flow to control."""

    set_protocol = set_write_buffer_limits = pause_reading = resume_reading = _ignore


def _pair() -> tuple[Connection, Connection]:
    if not on_asyncio():
        near, far = memory_pair()
        return StreamConnection(near, str(ADDRESS)), StreamConnection(far, str(ADDRESS))
    one, other = _Wire(), _Wire()
    one.far, other.far = other, one
    return one.connection, other.connection


def _wire_of(connection: Any) -> _Wire:
    return connection._transport


class Port:
    """A transport that leads to `listener`. While it is closed, callers wait, so they are back as soon as it opens."""

    def __init__(self) -> None:
        self.listener = MemoryListener(MemoryTransport(), ADDRESS)
        self.opened = anyio.Event()
        self.opened.set()
        self._connections: list[Connection] = []
        self._is_stalled = False

    @asynccontextmanager
    async def dial(self, address: Address) -> AsyncIterator[Connection]:
        await self.opened.wait()
        near, far = _pair()
        self.listener.arrive(far)
        self._connections += (near, far)
        if self._is_stalled:
            _wire_of(far).unread = []
        async with running(near):
            yield near

    def stall(self) -> None:
        """Let the listener's side read nothing until :meth:`resume`. Only on asyncio."""
        self._is_stalled = True
        for far in self._connections[1::2]:
            _wire_of(far).unread = []

    def resume(self) -> None:
        self._is_stalled = False
        for wire in map(_wire_of, self._connections[1::2]):
            unread, wire.unread = wire.unread, None
            if unread:
                wire._receive(b"".join(unread))

    def close(self) -> None:
        """End all connections."""
        if self.opened.is_set():
            self.opened = anyio.Event()
        while self._connections:
            self._connections.pop().close("the port is closed")

"""Accepts boards that dial in over TCP."""

from __future__ import annotations

import socket
from collections.abc import AsyncGenerator, Awaitable, Callable
from contextlib import asynccontextmanager, suppress
from typing import Final

import anyio
from anyio.abc import TaskGroup

from kvagents.framework import Failed
from kvagents.satellite.session import HELLO_TIMEOUT_S, ByteStream, Ended
from kvnode.transport.address import parse_address

PORT: Final = 27585
MAX_CONNECTIONS: Final = 256
MAX_NAME_BYTES: Final = 100

Handlers = dict[str, Callable[[ByteStream], Awaitable[None]]]
"""Connection handlers by board name. A connection stays open until its handler returns."""


def host_and_port(text: str) -> tuple[str, int]:
    """Parse HOST or HOST:PORT. Raises ValueError."""
    address = parse_address(text, PORT)
    if address.kind != "tcp":
        raise ValueError("expected HOST or HOST:PORT")
    return address.host, address.port


class _SocketLine:
    def __init__(self, peer: socket.socket) -> None:
        peer.setblocking(False)
        peer.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        self._peer: Final = peer
        self._unsent = b""

    async def readable(self) -> None:
        await anyio.wait_readable(self._peer)

    def read(self, size: int = 4096) -> bytes:
        try:
            if data := self._peer.recv(size):
                return data
        except BlockingIOError:
            return b""
        except OSError:
            pass
        raise Ended("the board has closed the connection")

    def write(self, data: bytes = b"") -> bool:
        self._unsent += data
        if self._unsent:
            with suppress(OSError):  # the next read reports a broken connection
                self._unsent = self._unsent[self._peer.send(self._unsent) :]
        return not self._unsent


@asynccontextmanager
async def listening(address: tuple[str, int]) -> AsyncGenerator[Handlers]:
    """Listen until the block ends. Bindings register themselves in the result."""
    try:
        server = socket.create_server(address)
    except OSError as error:
        raise Failed("listen", f"cannot listen on {address[0]}:{address[1]}: {error.strerror}") from None
    handlers: Handlers = {}
    with server:
        server.setblocking(False)
        async with anyio.create_task_group() as tasks:
            tasks.start_soon(_accept, server, handlers, tasks)
            yield handlers
            tasks.cancel_scope.cancel()


async def _accept(server: socket.socket, handlers: Handlers, tasks: TaskGroup) -> None:
    slots = anyio.Semaphore(MAX_CONNECTIONS)

    async def serve(peer: socket.socket) -> None:
        with peer, suppress(Ended, OSError):
            line, name = _SocketLine(peer), b""
            with anyio.fail_after(HELLO_TIMEOUT_S):
                while not name.endswith(b"\n") and len(name) <= MAX_NAME_BYTES:
                    await line.readable()
                    name += line.read(1)
            if handler := handlers.get(name[:-1].decode(errors="replace")):
                await handler(line)
        slots.release()

    while True:
        await slots.acquire()
        await anyio.wait_readable(server)
        try:
            tasks.start_soon(serve, server.accept()[0])
        except (BlockingIOError, ConnectionError):
            slots.release()

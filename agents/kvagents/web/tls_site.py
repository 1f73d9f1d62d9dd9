"""An HTTPS listener that also takes plain HTTP from its own machine, as a reverse proxy there sends it."""

from __future__ import annotations

import asyncio
import logging
import socket
import ssl
from contextlib import ExitStack, suppress
from ipaddress import ip_address
from typing import Final

import anyio
from aiohttp import web

log: Final = logging.getLogger(__name__)

GREETING_S: Final = 30.0
MAX_GREETING: Final = 256
"""The number of connections that have yet to send their first byte or to finish their handshake."""
RETRY_S: Final = 1.0
_HANDSHAKE: Final = b"\x16"
_USE_HTTPS: Final = (
    b"HTTP/1.1 400 Bad Request\r\nContent-Type: text/plain\r\nConnection: close\r\nContent-Length: 37\r\n\r\n"
    b"Use https:// to open this page here.\n"
)


def listening_socket(host: str, port: int) -> socket.socket:
    """Listen on an address; on ``::`` also for IPv4. Raises OSError."""
    if host == "::" and socket.has_dualstack_ipv6():
        return socket.create_server((host, port), family=socket.AF_INET6, dualstack_ipv6=True)
    return socket.create_server((host, port), family=socket.AF_INET6 if ":" in host else socket.AF_INET)


async def serve_tls(listener: socket.socket, server: web.Server, context: ssl.SSLContext) -> None:
    """Pass the listener's connections to `server` until cancelled. The caller closes the listener."""
    listener.setblocking(False)
    greeting: dict[anyio.CancelScope, None] = {}

    async def greet(connection: socket.socket, scope: anyio.CancelScope) -> None:
        with scope, suppress(OSError):
            await _hand_over(connection, server, context)
        greeting.pop(scope, None)

    async with anyio.create_task_group() as tasks:
        while True:
            await anyio.wait_readable(listener)
            try:
                connection, _ = listener.accept()
            except (BlockingIOError, ConnectionError):
                continue
            except OSError as error:
                log.warning("cannot accept a connection: %s", error)
                await anyio.sleep(RETRY_S)
                continue
            if len(greeting) >= MAX_GREETING:  # idle connections must not keep others out
                oldest = next(iter(greeting))
                oldest.cancel()
                del greeting[oldest]
            scope = anyio.CancelScope(deadline=anyio.current_time() + GREETING_S)
            greeting[scope] = None
            tasks.start_soon(greet, connection, scope)


async def _hand_over(connection: socket.socket, server: web.Server, context: ssl.SSLContext) -> None:
    with ExitStack() as closing:
        closing.callback(connection.close)
        connection.setblocking(False)
        await anyio.wait_readable(connection)
        is_tls = connection.recv(1, socket.MSG_PEEK) == _HANDSHAKE
        if not is_tls and not _is_from_this_machine(connection):
            connection.recv(1 << 16)
            connection.send(_USE_HTTPS)
            return
        closing.pop_all()
    await asyncio.get_running_loop().connect_accepted_socket(server, connection, ssl=context if is_tls else None)


def _is_from_this_machine(connection: socket.socket) -> bool:
    peer: str = connection.getpeername()[0]
    return peer == connection.getsockname()[0] or ip_address(peer.removeprefix("::ffff:")).is_loopback

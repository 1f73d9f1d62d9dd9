"""Connects agents to hosts by name, and keeps TCP from delivering a command late.

The kernel goes on sending for minutes, even after the socket is closed or its program has died. When a pulled cable is
back, the device would get a command that has failed long ago, or that another host has since replaced.
"""

from __future__ import annotations

import socket
import struct
from contextlib import suppress
from typing import Final

import anyio
from anyio.abc import SocketStream

from kvagents.framework.supervision.connection import Lost
from kvnode.transport.multihomed import connect_any
from kvnode.transport.names import Unresolved, resolve

DISCARD_AT_CLOSE: Final = (socket.SOL_SOCKET, socket.SO_LINGER, struct.pack("ii", 1, 0))
VANISHED_S: Final = 10.0
"""A connection ends if its data is not acknowledged for this long. That tells a vanished host from a slow device."""


async def resolve_host(host: str) -> tuple[str, ...]:
    """Return the IP addresses of a host, or raise :class:`Lost`.

    Call it before the time limit of a connection begins, so that a silent name server is not taken for a silent device.
    """
    try:
        return await resolve(host)
    except Unresolved as error:
        raise Lost("unreachable", str(error)) from None


async def connect_host(host: str, port: int, timeout_s: float) -> SocketStream:
    """Connect to a host. Raises :class:`Lost` if its name does not resolve, and otherwise OSError or TimeoutError."""
    addresses = await resolve_host(host)
    with anyio.fail_after(timeout_s):
        return await connect_any(addresses, port)


def discard_late_data(connection: socket.socket | None) -> None:
    """Make a socket drop undelivered data when it closes, and on Linux after :data:`VANISHED_S`.

    It then closes with a reset, so wait for the answer to the last command first.
    """
    if connection is None:
        return
    with suppress(OSError, ValueError):  # it is closed already; uvloop raises ValueError for that
        connection.setsockopt(*DISCARD_AT_CLOSE)
        if hasattr(socket, "TCP_USER_TIMEOUT"):
            connection.setsockopt(socket.IPPROTO_TCP, socket.TCP_USER_TIMEOUT, int(VANISHED_S * 1000))

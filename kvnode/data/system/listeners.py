"""Stops the server of a library that is built on asyncio, without losing a connection that is just being accepted."""

from __future__ import annotations

import asyncio
from typing import Final

import anyio
import anyio.lowlevel

_ACCEPT_TURNS: Final = 3


async def stop_accepting(listener: asyncio.AbstractServer | asyncio.BaseTransport) -> None:
    """Close a listener, and wait until the library knows every connection that it has accepted.

    Accepting takes several turns of the event loop. In the first, asyncio loses the socket if the listener is closed.
    In the next, the library has no transport to close yet, and would go on serving it.
    """
    with anyio.CancelScope(shield=True):
        if isinstance(listener, asyncio.Server):  # uvloop has its own class, and no such first turn
            for socket in listener.sockets:
                asyncio.get_running_loop().remove_reader(socket.fileno())
            await _finish_accepting()
        listener.close()
        await _finish_accepting()


async def _finish_accepting() -> None:
    for _ in range(_ACCEPT_TURNS):
        await anyio.lowlevel.checkpoint()

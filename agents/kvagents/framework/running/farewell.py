"""The last write of an agent or server, which marks it as stopped."""

from __future__ import annotations

import logging
from collections.abc import Awaitable, Callable, Sequence
from typing import Final

import anyio

from kvnode.client import Client, KvError, Options, connect
from kvnode.client.identity import Identity

log: Final = logging.getLogger(__name__)

FAREWELL_S: Final = 2.0
"""Time limit of the last write: the node may be gone too."""


async def say_goodbye(
    write: Callable[[Client], Awaitable[None]], nodes: Sequence[str], author: str, identity: Identity | None
) -> None:
    """Call `write` with a new connection, even if the task has been cancelled."""
    with anyio.move_on_after(FAREWELL_S, shield=True):
        try:
            options = Options(write_without_disk=True)
            async with connect(nodes, author=author, timeout=FAREWELL_S, identity=identity, options=options) as kv:
                await write(kv)
        except KvError as error:
            log.debug("cannot record the shutdown: %s", error)

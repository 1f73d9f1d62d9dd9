"""Ends a wait of unknown length when the node is gone. A node that is merely slow still answers a ping."""

from __future__ import annotations

import math
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager
from typing import Final

import anyio

from kvnode.codec import client_messages as p
from kvnode.data.system.wakeup import Wakeup
from kvnode.transport.tasks import guarded_by

from .errors import NOT_DONE, unavailable
from .session import Session
from .time_limits import time_left

SILENCE_S: Final = 2.0
PING_TIMEOUT_S: Final = 8.0
"""With the silence before it, a node gets as long as for any other read."""


async def wait_for_node(session: Session, answered: Wakeup) -> None:
    """Wait for an answer, within the caller's time limit if there is one. Raises Unavailable."""
    if time_left() == math.inf:
        await answered.wait(SILENCE_S)
        while not answered.is_set():
            await _ping(session)
            await answered.wait(SILENCE_S)
        return
    await answered.wait(time_left())
    if not answered.is_set() and session.node is not None:
        await answered.wait(session.options.grace)
    if answered.is_set():
        return
    if session.node is None:
        raise session.failure()
    raise unavailable("the node did not answer in time", NOT_DONE, "timeout")


@asynccontextmanager
async def while_node_answers(session: Session) -> AsyncIterator[None]:
    """Cancel the block and raise Unavailable when the node is gone."""

    async def keep_pinging() -> None:
        while True:
            await anyio.sleep(SILENCE_S)
            await _ping(session)

    async with guarded_by(keep_pinging):
        yield


async def _ping(session: Session) -> None:
    await session.call(p.Ping(session.next_id()), PING_TIMEOUT_S, read=True)

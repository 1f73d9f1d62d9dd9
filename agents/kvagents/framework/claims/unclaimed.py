"""A no-op keeper for agents whose instances are all active and so claim nothing."""

from __future__ import annotations

import secrets
from collections.abc import Awaitable, Callable
from typing import Final

import anyio

from kvagents.framework.claims.claim import Claim
from kvnode.client import Client


class Unclaimed:
    """Always drives; see :class:`~kvagents.framework.claims.keeper.Keeper`."""

    drives: Final = True
    token: Final = 0
    holder: Final[Claim | None] = None

    def __init__(self) -> None:
        self.session: Final = secrets.token_hex(8)

    async def until(self, drives: bool) -> None:
        """Return at once if `drives` is true, and otherwise never."""
        if not drives:
            await anyio.sleep_forever()

    async def while_it_drives(self, work: Callable[[], Awaitable[None]]) -> None:
        """Run the work."""
        await work()

    async def run(self) -> None:
        """Wait until cancelled."""
        await anyio.sleep_forever()

    async def release(self, kv: Client) -> None:
        """Do nothing."""

"""The mark of an instance that stands by, so that ``kv doctor`` can see where an agent could take over."""

from __future__ import annotations

import logging
from contextlib import suppress
from typing import Final

import anyio

from kvagents.framework.claims.claim import WRITE_TIMEOUT_S
from kvnode.client import Client, KvError, Put
from kvnode.core.path import Path

log: Final = logging.getLogger(__name__)

AFTER_S: Final = 5.0
"""An instance that gets the claim within this time leaves no mark."""
RENEW_S: Final = 300.0
TTL_MS: Final = 900_000


class Standby:
    """A lease at ``CLAIM.standby.SESSION``."""

    def __init__(self, claim: Path, session: str) -> None:
        self._path: Final = claim / ("standby", session)
        self._is_marked = False

    async def mark(self, kv: Client) -> None:
        """Keep the mark until cancelled."""
        await anyio.sleep(AFTER_S)
        while True:
            self._is_marked = True
            try:
                await kv.batch([Put(self._path, True, ttl_ms=TTL_MS)], timeout=WRITE_TIMEOUT_S)
            except KvError as error:
                log.debug("cannot mark this instance as standing by: %s", error)
            await anyio.sleep(RENEW_S)

    async def unmark(self, kv: Client) -> None:
        """Remove the mark. If that fails, its lease ends it."""
        if self._is_marked:
            self._is_marked = False
            with suppress(KvError):
                await kv.delete(self._path, timeout=WRITE_TIMEOUT_S)

"""The mark of an instance that stands by, so that ``kv agent status`` can show where an agent could take over."""

from __future__ import annotations

import logging
from contextlib import suppress
from typing import Final

import anyio

from kvagents.framework.claims.claim import WRITE_TIMEOUT_S
from kvnode.client import Client, KvError, Put, Refused
from kvnode.client.points import visible
from kvnode.core.path import Path, Pattern
from kvnode.model.hosts import CLAIMS, HOSTS, Standing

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
        log.info("standby: waiting to take over when no other instance is active")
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


async def standby_nodes(kv: Client) -> dict[str, set[str]]:
    """Return the nodes on which each agent has a standby, as far as this client may read that. Raises KvError."""
    nodes: dict[str, set[str]] = {}
    with suppress(Refused):
        async with kv.tree(CLAIMS, Pattern(f"{CLAIMS}.+.+.standby.+")) as marks:
            async for mark in marks:
                agent = f"{mark.path[2]}/{mark.path[3]}"
                if not mark.expired and not await _is_gone(kv, agent, mark.node):
                    nodes.setdefault(agent, set()).add(mark.node)
    return nodes


async def _is_gone(kv: Client, agent: str, node: str) -> bool:
    """Return True if the election has given up a standby. The mark of one that was killed lasts much longer."""
    active = (await _standing(kv, node)).active.get(agent)
    if not active or active == node:
        return False
    standing = await _standing(kv, active)
    return node in standing.unheard or agent not in standing.covered


async def _standing(kv: Client, node: str) -> Standing:
    entry = await visible(kv, HOSTS / (node,))
    return Standing.from_value(None if entry is None else entry.value) or Standing()

"""Waits for the host with the admin key to admit a host's new agents."""

from __future__ import annotations

from collections.abc import Collection

import anyio

from kvagents.framework.running.rights import user_of
from kvhouse.host.hosts import root_of
from kvnode.client import Client
from kvnode.security.statements import USER


async def wait_for_rights(client: Client, agents: Collection[str], patience_s: float) -> list[str]:
    """Wait until the agents are users of the cluster, and return those that are not. Raises KvError."""
    lacking = await _unadmitted(client, agents)
    known = b""
    with anyio.move_on_after(patience_s):
        while lacking:
            known = await client.trust.update(lambda _: None, known, wait=True)
            lacking = await _unadmitted(client, agents)
    return lacking


async def _unadmitted(client: Client, agents: Collection[str]) -> list[str]:
    trust = await client.trust.get()
    return [name for name in agents if trust and trust.value(USER, user_of(root_of(name))) is None]

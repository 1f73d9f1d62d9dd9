"""Finds the rights that a host's agents lack, and waits for the host with the admin key to admit new agents."""

from __future__ import annotations

from collections.abc import Collection, Mapping

import anyio

from kvagents.framework.running.rights import user_of
from kvhouse.host.hosts import root_of
from kvnode.client import Client
from kvnode.core.path import Path
from kvnode.model.sources import Source
from kvnode.security.rights import WRITE, rights_of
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


async def forbidden_points(client: Client, points: Mapping[Path, Source]) -> set[Path]:
    """Return the points that their agents lack the right to write. Raises KvError."""
    trust = await client.trust.get()
    if trust is None:
        return set()
    agents = {source.agent for source in points.values()}
    rights = {agent: rights_of(trust, user_of(root_of(agent))) for agent in agents}
    return {path for path, source in points.items() if not rights[source.agent].may(path, WRITE)}


async def _unadmitted(client: Client, agents: Collection[str]) -> list[str]:
    trust = await client.trust.get()
    return [name for name in agents if trust and trust.value(USER, user_of(root_of(name))) is None]

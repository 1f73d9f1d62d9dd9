"""Deletes what a removed host has reported about itself. It can no longer resolve its errors or release its claims."""

from __future__ import annotations

from contextlib import suppress
from typing import Final

from kvnode.client import CasFailed, Client
from kvnode.core.path import Path
from kvnode.data.errors import ERRORS
from kvnode.model.applied import RECORD
from kvnode.model.dialling import CALLERS
from kvnode.model.health import HEALTH
from kvnode.model.hosts import CLAIMS, HOSTS
from kvnode.model.login_policy import LOGIN_POLICIES
from kvnode.model.sources import STATUS

_BY_HOST: Final = (HOSTS, HEALTH, RECORD / "hosts", CALLERS, LOGIN_POLICIES)
_BUSES: Final = Path(("@", "buses"))
_AGENTS: Final = Path(("agent",))


async def forget_host(client: Client, host: str) -> None:
    """Delete a host's reports. An agent that is still configured keeps its status and errors. Raises KvError."""
    configured = {
        agent.path[1:] for kind in await client.children(_AGENTS) for agent in await client.children(kind.path)
    }
    reports = []
    for top in (*(top / (host,) for top in _BY_HOST), CLAIMS, _BUSES, STATUS, ERRORS):
        async with client.tree(top) as rows:
            async for row in rows:
                below = row.path[len(top) :]
                is_of_agent = top in (STATUS, ERRORS) and below[:2] in configured and below[2:3] != (host,)
                if row.node == host and not is_of_agent:
                    reports.append(row)
    for report in reports:
        with suppress(CasFailed):  # another host has taken it over
            await client.delete(report.path, expect=report, ack="memory")

"""Deletes what a removed host has reported about itself. It can no longer resolve its errors or release its claims."""

from __future__ import annotations

from collections.abc import Iterator, Mapping
from contextlib import suppress
from typing import Final

from kvnode.client import CasFailed, Client
from kvnode.core.path import Path
from kvnode.data.errors import ERRORS
from kvnode.model.applied import RECORD
from kvnode.model.dialling import CALLERS
from kvnode.model.health import HEALTH
from kvnode.model.hosts import CLAIMS, HOSTS, MACHINES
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
                is_reservation = row.path.is_below(MACHINES)  # if it went, a namesake's stored names would change
                if row.node == host and not is_of_agent and not is_reservation:
                    reports.append(row)
    for report in reports:
        with suppress(CasFailed):  # another host has taken it over
            await client.delete(report.path, expect=report, ack="memory")


def admin_keys_on(host: str, machine: str | None, labels: Mapping[bytes, str], *, own: bytes) -> Iterator[str]:
    """Warn of the other admins' keys that may be on a host, whose machine has the name `machine`.

    A label, ``USER@MACHINE``, does not tell two machines of one name apart.
    """
    for key, label in labels.items():
        made_on = label.rpartition("@")[2]
        if key == own or made_on not in (host, machine):
            continue
        is_unique = list(labels.values()).count(label) == 1
        command = f"kv cluster admin remove {label if is_unique else key.hex()}"
        if made_on == host and is_unique:
            yield f"the admin key on {host} is still valid; revoke it with {command}"
        else:
            yield f"the admin key {label} is still valid; if it is on {host}, revoke it with {command}"

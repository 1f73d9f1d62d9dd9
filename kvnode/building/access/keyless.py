"""Reads from the tree which hosts and agents have no key, for :mod:`.lock`."""

from __future__ import annotations

import re
from collections.abc import Iterator
from typing import Final

import msgspec

from kvnode.building.election.entries import standings_in, value_of
from kvnode.core.entry import Version
from kvnode.core.path import Path
from kvnode.core.policy import NEWEST, read
from kvnode.core.replica import Replica
from kvnode.core.ticks import name_of
from kvnode.model.hosts import agent_of
from kvnode.model.sources import STATUS
from kvnode.security.statements import USER
from kvnode.security.trustset import TrustSet

KEYLESS: Final = Path(("@", "status", "keyless"))
"""Each node of a cluster that is being secured has an entry below this."""
SERVERS: Final = ("mqtt", "web")
"""The authors of the broker and the web server. That of any other agent is ``KIND/NAME``."""
_PARTIAL: Final = Path(("@", "partial"))


class Keyless(msgspec.Struct, frozen=True):
    """The hosts that one node has met without a key, and its own agents that have none."""

    hosts: tuple[str, ...] = ()
    agents: tuple[str, ...] = ()


def agent_called(author: str) -> str:
    """Return the agent or server behind an author, or an empty text for any other program."""
    return author if author in SERVERS else agent_of(author)


def hosts_in(replica: Replica) -> set[str]:
    """Return the other members and partial replicas."""
    partial = {str(Path.from_key(version.key)[-1]) for version in _values_below(replica, _PARTIAL)}
    return (partial | replica.members()) - {replica.name}


def published_by(replica: Replica, host: str) -> Keyless | None:
    """Return the entry that a host has written itself, if there is one."""
    own = tuple(version for version in replica.tree.at(KEYLESS / (host,)) if name_of(version.inc) == host)
    reading = read(own, NEWEST, 0, value_of)
    try:
        return None if reading is None else msgspec.convert(reading.value, Keyless)
    except msgspec.ValidationError:
        return None


class Agents:
    """The agents that have reported a status, or that a host names as its own. A standby reports no status."""

    def __init__(self, replica: Replica, trust: TrustSet) -> None:
        self._trust: Final = trust
        self._keyless: Final[dict[str, set[str]]] = {}
        for host, standing in standings_in(replica).items():
            self._keyless[host] = set(map(agent_called, standing.agents))
        self.names: Final = {agent for agents in self._keyless.values() for agent in agents}
        for version in _values_below(replica, STATUS):
            agent = agent_called(version.details.author)
            of_host = self._keyless.setdefault(name_of(version.inc), set())
            if version.details.principal is None:
                of_host.add(agent)
            else:
                of_host.discard(agent)
            self.names.add(agent)
        self.names.discard("")

    def presumably_keyless(self, host: str) -> set[str]:
        """Return the agents of a host that have neither logged in nor been given a key. They may use its socket."""
        agents = self._keyless.get(host, set()) & self.names
        return {agent for agent in agents if not _has_key(self._trust, agent, host)}


def _has_key(trust: TrustSet, agent: str, host: str) -> bool:
    """Return True if an admin has given a key to the instance of an agent on this host."""
    group = re.sub(r"[^A-Za-z0-9_-]", "-", agent)
    users = (trust.value(USER, name) or {} for name in trust.names(USER))
    return any("key" in user and user.get("host") == host and group in user.get("groups", ()) for user in users)


def _values_below(replica: Replica, top: Path) -> Iterator[Version]:
    for _, siblings in replica.tree.scan(top):
        yield from (version for version in siblings if not version.is_tombstone)

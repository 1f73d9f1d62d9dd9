"""Selects the verdicts that a node publishes in its entry below ``@.hosts``. Pure.

The entry is for the node's own agents, but it is replicated like any other. If each one listed every host, one restart
would make all hosts write, and the traffic would grow with the cube of their number. So an entry lists another host
only if an agent here can act on the verdict:

* A roaming agent holds back the writes of any host that is catching up. Its node lists all hosts.
* Any agent fences the decisions of deposed instances. Every node lists the hosts with roaming agents.
* A host that offers one of this host's agents is about to become a rival, once its entry has arrived.
* A meeting can leave an agent's reading in conflict with another host's write. The verdict makes the agent merge them.

A host stays listed until this node restarts, since it may have run an agent during a partition, and dropped it since.
"""

from __future__ import annotations

from collections.abc import Callable, Set
from typing import Final

import msgspec

from kvnode.model.hosts import Meeting, Standing


class RelevantHosts:
    """The hosts that one node lists. `has_conflict` returns True if a write of one of some agents is in conflict."""

    def __init__(self, has_conflict: Callable[[Set[str]], bool]) -> None:
        self._has_conflict: Final = has_conflict
        self._listed: Final[set[str]] = set()
        self._meetings: dict[str, Meeting] = {}

    def on_offers(self, host: str, offers: Set[str], own_agents: Set[str]) -> None:
        """Note the agents that another host's heartbeat offers."""
        if not offers.isdisjoint(own_agents):
            self._listed.add(host)

    def entry_for(self, standing: Standing, rivals: Set[str]) -> Standing:
        """Return a standing without the verdicts that no local agent needs."""
        agents = frozenset(standing.agents)
        self._listed.update(rivals)
        has_roaming_agent = not agents.isdisjoint(standing.active)
        if has_roaming_agent:
            self._listed.update(standing.current, standing.catching_up)

        just_met = {host for host, meeting in standing.current.items() if self._meetings.get(host) != meeting}
        self._meetings = standing.current
        if just_met - self._listed and self._has_conflict(agents):
            self._listed.update(just_met)

        return msgspec.structs.replace(
            standing,
            current={host: meeting for host, meeting in standing.current.items() if host in self._listed},
            catching_up=tuple(host for host in standing.catching_up if host in self._listed),
        )

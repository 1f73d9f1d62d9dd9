"""Finds the agents whose last status no longer holds, as one host sees it. Pure.

The node shows such a status as ``lost`` to its own clients. It must not write that: after a cut, the write would reach
the side on which the agent has been running all along.
"""

from __future__ import annotations

from collections.abc import Callable, Hashable, Mapping, Set
from typing import Final

from kvnode.model.sources import STATUS, agent_path

GRACE_S: Final = 20.0
"""The time that a roaming agent gets to become active again. A third host may have been down for days."""


class Absences:
    """An agent becomes absent if one of its hosts is down, and no other runs it.

    It is back when its host is current. A roaming agent must also have written a new status, since it has been idle.
    `version_at` identifies what the tree has at a key.
    """

    def __init__(self, version_at: Callable[[bytes], Hashable]) -> None:
        self._version_at: Final = version_at
        self.statuses: dict[bytes, frozenset[str]] = {}
        """The hosts of each absent agent, by the key of its status."""
        self._absent: Final[dict[str, Hashable]] = {}
        """The version of each absent agent's last status."""
        self._idle_since: dict[str, float] = {}

    def step(
        self, agents: Mapping[str, Set[str]], active: Mapping[str, str], down: Set[str], current: Set[str], now: float
    ) -> None:
        """Decide anew, given the `agents` of each host, and the host on which each roaming agent is `active`."""
        self._idle_since = {agent: self._idle_since.get(agent, now) for agent, host in active.items() if not host}
        for agent, version in list(self._absent.items()):
            if agent in active:
                is_back = active[agent] in current and self._version_at(_key_of(agent)) != version
            else:
                is_back = _hosts_of(agent, agents) <= current
            if is_back:
                del self._absent[agent]
        for agent in {agent for host in down for agent in agents[host]}:
            is_pinned = agent not in active
            if is_pinned or now >= self._idle_since.get(agent, now) + GRACE_S:
                self._absent.setdefault(agent, self._version_at(_key_of(agent)))
        self.statuses = {_key_of(agent): _hosts_of(agent, agents) for agent in self._absent}


def _key_of(agent: str) -> bytes:
    return (STATUS / agent_path(agent)).key


def _hosts_of(agent: str, agents: Mapping[str, Set[str]]) -> frozenset[str]:
    return frozenset(host for host, own in agents.items() if agent in own)

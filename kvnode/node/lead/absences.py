"""Finds the agents whose last status no longer holds, as one host sees it. Pure.

The node shows such a status as ``lost`` to its own clients. It must not write that: after a cut, the write would reach
the side on which the agent has been running all along.
"""

from __future__ import annotations

from collections.abc import Mapping, Set
from typing import Final

from kvnode.data.sources import STATUS, agent_path

GRACE_S: Final = 20.0
"""The time that a roaming agent gets to become active again. A third host may have been down for days."""


class Absences:
    """An agent is absent if one of its hosts is down, and no other runs it."""

    def __init__(self) -> None:
        self.statuses: dict[bytes, frozenset[str]] = {}
        """The hosts of each absent agent, by the key of its status."""
        self.awaits_catch_up = False
        """True if an agent is back, but stays absent until its newer readings are here."""
        self._idle_since: dict[str, float] = {}

    def step(
        self,
        agents: Mapping[str, Set[str]],
        active: Mapping[str, str],
        down: Set[str],
        now: float,
        *,
        is_caught_up: bool,
    ) -> None:
        """Decide anew, given the `agents` of each host, and the host on which each roaming agent is `active`."""
        self._idle_since = {agent: self._idle_since.get(agent, now) for agent, host in active.items() if not host}
        found = {}
        for agent in {agent for host in down for agent in agents[host]}:
            is_pinned = agent not in active
            if is_pinned or now >= self._idle_since.get(agent, now) + GRACE_S:
                status = STATUS / agent_path(agent)
                found[status.key] = frozenset(host for host, own in agents.items() if agent in own)
        self.awaits_catch_up = not is_caught_up and bool(self.statuses.keys() - found.keys())
        self.statuses = self.statuses | found if self.awaits_catch_up else found

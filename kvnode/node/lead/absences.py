"""Finds the agents whose last status no longer holds, as one host sees it. Pure.

The node shows such a status as ``lost`` to its own clients. It must not write that: after a cut, the write would reach
the side on which the agent has been running all along.
"""

from __future__ import annotations

import math
from collections.abc import Mapping, Set
from typing import Final

from kvnode.data.sources import STATUS, agent_path

GRACE_S: Final = 20.0
"""The time that a roaming agent gets to become active again. A third host may have been down for days."""
SETTLE_S: Final = 3.0
"""An agent that is back stays absent for this long. Its new readings may be on their way through a third host."""


class Absences:
    """An agent becomes absent if one of its hosts is down, and no other runs it."""

    def __init__(self) -> None:
        self.statuses: dict[bytes, frozenset[str]] = {}
        """The hosts of each absent agent, by the key of its status."""
        self._absent_until: dict[str, float] = {}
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
        for agent, until in self._absent_until.items():
            if agent in self._idle_since:
                self._absent_until[agent] = math.inf
            elif until == math.inf or not is_caught_up:
                self._absent_until[agent] = now + SETTLE_S
        for agent in {agent for host in down for agent in agents[host]}:
            is_pinned = agent not in active
            if is_pinned or now >= self._idle_since.get(agent, now) + GRACE_S:
                self._absent_until[agent] = math.inf
        self._absent_until = {agent: until for agent, until in self._absent_until.items() if now < until}
        self.statuses = {
            (STATUS / agent_path(agent)).key: frozenset(host for host, own in agents.items() if agent in own)
            for agent in self._absent_until
        }

    def next_step(self) -> float:
        """Return the time at which the next absence ends, or infinity."""
        return min(self._absent_until.values(), default=math.inf)

"""The base class of the energy agents.

The framework answers an edit by ending a binding and starting its successor. Devices must not notice that, so a
controller hands its state and its leases on in memory. The tree has only the part that must outlive the process.
"""

from __future__ import annotations

from collections.abc import Mapping
from copy import copy
from typing import Final, Generic, Self, TypeVar

import anyio
from anyio.abc import TaskGroup

from kvagents.framework import AgentKind, Config, Link, Plan, Role, Tie
from kvnode.core.path import Path

Spec = TypeVar("Spec")
State = TypeVar("State")

HANDOVER_S: Final = 15.0
"""A successor that starts later begins as after a restart, since the leases may have run out."""


class EnergyKind(AgentKind[Spec], Generic[Spec, State]):
    """A controller that reaches its devices only through the tree."""

    role = Role.CONTROLLER
    tie = Tie.NONE
    is_simulated = False

    def __init__(self) -> None:
        self._planned: frozenset[Path] = frozenset()
        self._handed_on: Final[dict[Path, tuple[float, State]]] = {}

    async def prepare(self, config: Config, plan: Plan[Spec], link: Link, tasks: TaskGroup) -> Plan[Spec]:
        """Note which bindings will have a successor."""
        self._planned = frozenset(plan.bindings)
        for path in self._handed_on.keys() - self._planned:
            del self._handed_on[path]
        return plan

    def hand_on(self, link: Link, state: State) -> bool:
        """Keep the state of a binding that ends. Return False if it has no successor, and must clean up itself."""
        if link.is_configured or link.path not in self._planned:
            return False
        self._handed_on[link.path] = anyio.current_time(), state
        return True

    def inherit(self, link: Link) -> State | None:
        """Take the state that the binding had before an edit, if it starts because of one."""
        if link.path not in self._handed_on:
            return None
        ended_at, state = self._handed_on.pop(link.path)
        return state if anyio.current_time() - ended_at < HANDOVER_S else None

    def simulated(self) -> Self:
        """Accept readings of any age, because a stand-in reports only changes."""
        simulated = copy(self)
        simulated.is_simulated = True
        return simulated

    def in_trial(self, path: Path, spec: Spec) -> Spec:
        """Run, since the agents of the devices hold the commands back. ``link.is_held_back`` says which."""
        return spec

    def max_ages(self, configured: Mapping[str, float]) -> Mapping[str, float]:
        """The limits on the age of readings that are in force."""
        return {} if self.is_simulated else configured

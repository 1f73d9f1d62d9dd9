"""The base class of the energy agents."""

from __future__ import annotations

from collections.abc import Mapping
from copy import copy
from typing import Self, TypeVar

from kvagents.framework import AgentKind, Role, Tie
from kvnode.core.path import Path

Spec = TypeVar("Spec")


class EnergyKind(AgentKind[Spec]):
    """A controller that reaches its devices only through the tree."""

    role = Role.CONTROLLER
    tie = Tie.NONE
    is_simulated = False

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

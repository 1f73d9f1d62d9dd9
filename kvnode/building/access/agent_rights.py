"""The grant rules that an agent needs whatever its configuration is."""

from __future__ import annotations

from typing import Any

from kvnode.core.path import Path, Pattern
from kvnode.data.system.entry_points import declared_kinds
from kvnode.model.roles import Role
from kvnode.security.rights import PROGRAM, READ, WRITE

_EACH = (
    ("agent",),
    ("@", "status", "agent"),
    ("@", "errors"),
    ("@", "acknowledged"),
    ("@", "claims"),
    ("@", "commands"),
    ("@", "volatile"),
)
_FRESHNESS = ("@.status.agent.#", "@.errors.#")
"""A value is fresh while the agent behind it runs and reports no error."""


def agent_rules(kind: str, name: str) -> list[list[Any]]:
    """Return the rules for the configuration, status, errors and claims of an agent, and for what its kind declares."""
    own = [Pattern.below(Path((*place, kind, name))).text for place in _EACH]
    own.append("@.buses.#")
    reads, marks = ["@.nodes.#"], []
    for declared in declared_kinds(kind):
        own += [pattern.format(name=Pattern.exact(Path((name,))).text) for pattern in declared.may_write]
        reads += declared.may_read
        if declared.role is not Role.DRIVER:
            reads += _FRESHNESS
        if declared.role is Role.CONTROLLER:
            marks.append([[f"{kind}/{name}"], [], PROGRAM])
    return [[list(dict.fromkeys([*own, *reads])), [], READ], [own, [], WRITE], *marks]

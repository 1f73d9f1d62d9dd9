"""Tracks the agents on this host by their announcements. Pure: times are in seconds of a steady clock."""

from __future__ import annotations

from collections.abc import Container, Iterable, Mapping
from dataclasses import dataclass
from typing import Final

from kvnode.model.hosts import ANNOUNCE_EVERY_S

INSTANCE_LOST_S: Final = 3 * ANNOUNCE_EVERY_S
FORGET_S: Final = 600.0
"""An agent that has been gone from a running host for this long no longer belongs to it."""


@dataclass(slots=True)
class _Instance:
    """An agent on this host, as of its last announcement."""

    seen_at: float
    is_ready: bool = False
    role: str = ""


class LocalInstances:
    """The instances on this host. Those `known` from an earlier run are not ready until they announce themselves."""

    def __init__(self, known: Iterable[str], now: float) -> None:
        self._instances: Final = {agent: _Instance(now) for agent in known}

    def __bool__(self) -> bool:
        return bool(self._instances)

    def on_announcement(self, agent: str, announcement: Mapping[str, object], now: float) -> None:
        """Record that an instance is ready, or is leaving."""
        self._instances[agent] = _Instance(now, bool(announcement.get("ready")), str(announcement.get("role")))

    def expire(self, roaming: Container[str], now: float) -> None:
        """Mark silent instances as not ready, and later forget them."""
        for agent, instance in list(self._instances.items()):
            if instance.is_ready and agent not in roaming:
                instance.seen_at = now  # only roaming agents repeat their announcement
            if now >= instance.seen_at + INSTANCE_LOST_S:
                instance.is_ready = False
            if now >= instance.seen_at + FORGET_S:
                del self._instances[agent]

    def agents(self) -> frozenset[str]:
        """Return all agents of this host."""
        return frozenset(self._instances)

    def ready(self) -> frozenset[str]:
        """Return the agents whose instance is alive."""
        return frozenset(agent for agent, instance in self._instances.items() if instance.is_ready)

    def needed_controllers(self, roaming: Container[str]) -> frozenset[str]:
        """Return the roaming controllers, if this host has devices attached and no controller of its own."""
        pinned_roles = {instance.role for agent, instance in self._instances.items() if agent not in roaming}
        if "driver" not in pinned_roles or "controller" in pinned_roles:
            return frozenset()
        return frozenset(agent for agent, instance in self._instances.items() if instance.role == "controller")

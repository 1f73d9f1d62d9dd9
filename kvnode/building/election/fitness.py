"""How well a host could run the house, and how two hosts compare. Pure.

Each host reports its own :class:`Fitness` in its heartbeats. All hosts rank those reports in the same way.
"""

from __future__ import annotations

from collections.abc import Iterable, Set
from enum import IntEnum
from typing import Final, NamedTuple

import msgspec

STORE: Final = "store"
SERVERS: Final = frozenset({"broker", "web", "address"})
"""The programs that devices and people reach at the house's address."""


class Favour(IntEnum):
    """The owner's wish for a host."""

    NONE = 0
    PREFERRED = 1
    """The house file prefers it."""
    CHOSEN = 2
    """``kv cluster lead`` has named it."""


class Fitness(msgspec.Struct, frozen=True, omit_defaults=True):
    """A host's own account of its health."""

    failing: frozenset[str] = frozenset()
    """Its store, and the programs that a restart has not cured."""
    lost: frozenset[str] = frozenset()
    """The devices that do not answer it."""
    reached: frozenset[str] = frozenset()
    """The devices that have answered it since another host has reported them lost."""
    is_lossy: bool = False
    """True while its link loses many packets."""
    favour: Favour = Favour.NONE


class Handicap(NamedTuple):
    """The reasons against a host as the lead, the gravest first. The lowest handicap is the best."""

    is_store_failing: bool
    failing_servers: int
    missed_devices: int
    is_lossy: bool
    is_not_chosen: bool
    is_not_preferred: bool

    @classmethod
    def of(cls, fitness: Fitness, missed_devices: Set[str]) -> Handicap:
        """Rate a host that cannot be relied on to reach these devices."""
        return cls(
            STORE in fitness.failing,
            len(fitness.failing & SERVERS),
            len(missed_devices),
            fitness.is_lossy,
            fitness.favour < Favour.CHOSEN,
            fitness.favour < Favour.PREFERRED,
        )

    def differs_only_in_preference(self, other: Handicap) -> bool:
        """Return True if nothing but the house file tells two hosts apart."""
        return self._replace(is_not_preferred=other.is_not_preferred) == other


def as_last_resort(fitness: Fitness) -> Fitness:
    """Return the report of a host that is to lead last. It claims the gravest faults, which every release ranks."""
    return msgspec.structs.replace(fitness, failing=fitness.failing | SERVERS | {STORE}, is_lossy=True)


def lost_devices(reports: Iterable[Fitness]) -> frozenset[str]:
    """Return the devices that any host has lost."""
    return frozenset(device for report in reports for device in report.lost)


def network_faults(own: Fitness, others: Iterable[Fitness], *, is_lossy: bool) -> list[str]:
    """Describe what is wrong with a host's network, each as the rest of a sentence. Programs report themselves."""
    faults = []
    if only_here := sorted({device for other in others for device in own.lost & other.reached}):
        faults.append(f"does not reach {', '.join(only_here)}, although another host does")
    if is_lossy:
        faults.append("loses many packets")
    return faults

"""Ack levels: what must have happened before a write is answered.

=========== ==================================================================
level       answered when
=========== ==================================================================
``lazy``    this node has the change, and all nodes may take their time to store it
``memory``  this node has the change
``disk``    it is durable here (the default)
``peer:N``  it is durable at N other members, whatever this node's own disk says
``all``     it is durable here and at every other member
=========== ==================================================================
"""

from __future__ import annotations

from collections.abc import Set
from typing import Final, NamedTuple

from kvnode.core.replica import Replica
from kvnode.core.ticks import Dot

MAX_PEERS: Final = 1_000


class AckLevel(NamedTuple):
    """A level; `peers` is the N of ``peer:N``, otherwise 0."""

    kind: str
    peers: int = 0

    @property
    def needs_disk(self) -> bool:
        """True if the local store must acknowledge."""
        return self.kind in ("disk", "all")

    @property
    def needs_others(self) -> bool:
        """True if other members must acknowledge."""
        return self.kind in ("peer", "all")

    def __str__(self) -> str:
        return f"peer:{self.peers}" if self.kind == "peer" else self.kind


LAZY: Final = AckLevel("lazy")
MEMORY: Final = AckLevel("memory")
DISK: Final = AckLevel("disk")
ALL: Final = AckLevel("all")
_PLAIN: Final = {level.kind: level for level in (LAZY, MEMORY, DISK, ALL)}


def parse_ack(text: str) -> AckLevel:
    """Parse ``lazy``, ``memory``, ``disk``, ``peer:N`` or ``all``. Raises ValueError."""
    if text in _PLAIN:
        return _PLAIN[text]
    kind, _, count = text.partition(":")
    if kind == "peer" and len(count) <= 4 and count.isascii() and count.isdigit() and 1 <= int(count) <= MAX_PEERS:
        return AckLevel("peer", int(count))
    raise ValueError(f"{text!r} is not an ack level; use lazy, memory, disk, peer:N (N from 1 to {MAX_PEERS}) or all")


def missing(level: AckLevel, dot: Dot, replica: Replica, count: int = 1) -> Set[str] | None:
    """Return the members that have yet to acknowledge `count` dots from `dot` on, or None if the level is reached.

    For ``peer:N``, these are all the members that still could.
    """
    if level.kind in ("lazy", "memory"):
        return None
    own = {replica.name} if level.needs_disk and not replica.durable_here(dot, count) else set()
    if level.kind == "disk":
        return own or None
    others = replica.members() - {replica.name}
    have = replica.ackers(dot, count) & others
    if level.kind == "peer":
        return None if len(have) >= level.peers else others - have
    return (own | (others - have)) or None

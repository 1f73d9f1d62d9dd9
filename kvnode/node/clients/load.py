"""Imports the versions of a dump (rule R6: versions only, regardless of the dump's known ticks)."""

from __future__ import annotations

from collections.abc import Sequence

from kvnode.core.effects import Now
from kvnode.core.entry import Siblings, Version
from kvnode.core.replica import Replica
from kvnode.core.ticks import is_volatile


def take_in(replica: Replica, records: Sequence[Siblings], now: Now) -> int:
    """Merge the versions under their original dots and replicate them. Return the number of new ones.

    Skips versions that the node already knows (it holds them or their successors), volatile versions, those of a closed
    incarnation (R3: its missing ticks are void or about to be), and ticks that the running incarnation has not used yet
    (a dump can contain those only if this process was cloned).
    """
    new: list[Version] = []
    for siblings in records:
        for version in siblings:
            if _is_wanted(replica, version):
                replica.state.clock.observe(version.stamp, now.wall)
                replica.state.add(version.key, version)
                new.append(version)
    replica.state.store_now()
    replica.sync.offer(new, None, now)
    return len(new)


def _is_wanted(replica: Replica, version: Version) -> bool:
    state, inc = replica.state, version.inc
    if state.known.has(inc, version.tick) or is_volatile(inc) or state.is_closed(inc):
        return False
    return inc not in state.counters and state.in_view(version.details.path)

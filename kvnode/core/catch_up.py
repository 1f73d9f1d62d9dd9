"""Measures how far a replica is behind the peers to which it is linked.

This is for people and scripts only. It holds nothing back, unlike the rejoin of a store that is in doubt (R5).
"""

from __future__ import annotations

from collections.abc import Iterable

from .peer_state import PeerState
from .state import State
from .ticks import MAX_TICK, Known


def behind_by(state: State, links: Iterable[PeerState]) -> int | None:
    """Count the changes that linked peers have, and that have yet to arrive. Overwritten changes count too.

    Writes after a link came up count only if there are many, so the number reaches 0 under any load that the link can
    carry. A partial replica cannot tell which changes concern it, and returns None until a session is complete.
    """
    full = [link for link in links if link.ready and not link.partial]
    if state.view is not None:
        is_waiting = bool(full) and not any(link.repair.settled for link in full)
        return None if is_waiting else 0
    greeted_with = [link.progress.base for link in full if not link.end_got]
    by_now = _count_lacking(state.known, [*greeted_with, *(link.progress.durable for link in full)])
    return by_now if by_now > state.limits.behind_changes else _count_lacking(state.known, greeted_with)


def _count_lacking(known: Known, others: Iterable[Known]) -> int:
    offered = Known()
    for other in others:
        for inc in other.ahead_of(known):
            offered.union(inc, other[inc])
    lacking = [ticks - known[inc] for inc, ticks in offered.map.items()]
    return min(sum(map(len, lacking)), MAX_TICK)

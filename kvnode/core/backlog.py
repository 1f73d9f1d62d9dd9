"""Computes a peer's backlog and the order in which a session sends it."""

from __future__ import annotations

from collections.abc import Iterable

from .dot_index import DotIndex
from .path import Path
from .peer_state import PeerState
from .state import State
from .system import NODES, POLICY, VOLATILE
from .ticks import Incarnation, Ticks


def missing_at(
    state: State, link: PeerState, incs: Iterable[Incarnation]
) -> tuple[dict[bytes, None], dict[Incarnation, Ticks]]:
    """Return the peer's backlog: the keys of its missing live ticks, and the missing ticks that are no longer live."""
    assert link.estimate is not None
    known, live = state.known, state.live
    keys: dict[bytes, None] = {}
    ranges: dict[Incarnation, Ticks] = {}
    for inc in incs:
        missing = known[inc] - link.estimate[inc]
        if not missing:
            continue
        places = live.get(inc)
        held = [] if places is None else _held(missing, places)
        keys |= dict.fromkeys(key for _, key in held if (link.view is None or link.sees(Path.from_key(key))))
        if rest := missing - Ticks.of_sorted(tick for tick, _ in held):
            ranges[inc] = rest
    return keys, ranges


def newest_first(state: State, keys: Iterable[bytes]) -> list[bytes]:
    """Order a copy that may take minutes: members and rules first, then what changed most recently."""

    def rank(key: bytes) -> tuple[bool, int]:
        return key.startswith((NODES, POLICY, VOLATILE)), max((v.stamp for v in state.tree.get(key)), default=0)

    return sorted(keys, key=rank, reverse=True)


def _held(missing: Ticks, places: DotIndex) -> list[tuple[int, bytes]]:
    """Return the missing live ticks in ascending order, with their keys. Iterates over the smaller collection."""
    few = places.count < len(missing)
    ticks: Iterable[int] = sorted(tick for tick in places if tick in missing) if few else missing
    return [(tick, key) for tick in ticks if (key := places.get(tick)) is not None]

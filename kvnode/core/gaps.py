"""Closing the gaps in what a partial replica knows (R8).

Every change outside the view leaves a gap in *known*, so greetings and commits would grow without bound. A full peer
therefore ends a session by naming the ticks that it *covers*: whatever they mean inside the view has been sent, or is
found by the comparison that follows. When that comparison is complete, the partial replica counts them as known.
"""

from __future__ import annotations

from collections.abc import Iterable

from . import coverage
from .peer.repair import Covered
from .peer_state import PeerState
from .state import State
from .ticks import Incarnation, Ticks, name_of, volatile_twin


def covered(state: State, link: PeerState, incs: Iterable[Incarnation]) -> dict[Incarnation, Ticks]:
    """Return what a session over `incs` covers, leaving out what the partial peer has said that it knows.

    The peer's own ticks are left out too, because it passes those on as ranges.
    """
    if state.view is not None or state.behind or state.doubted:  # the comparison would yield no verdicts
        return {}
    known = state.known
    others = (inc for inc in incs if name_of(inc) != link.name)
    return {inc: known[inc] for inc in others if known[inc] - link.progress.base[inc] - link.progress.durable[inc]}


def has_too_many(state: State, link: PeerState) -> bool:
    """Return whether a partial peer has enough gaps to be worth a comparison."""
    estimate = link.progress.estimate
    if estimate is None or not link.partial:
        return False
    closable = covered(state, link, estimate.map)
    extra_bounds = sum(max(len(estimate[inc].bounds) - len(ticks.bounds), 0) for inc, ticks in closable.items())
    return extra_bounds // 2 > state.limits.partial_gaps


def close(state: State, link: PeerState, offer: Covered | None) -> None:
    """Adopt the ticks that were covered before a comparison began, unless something has been refused since."""
    if offer is None or offer.epoch <= link.inbound.taint:
        return
    for inc, ticks in offer.ticks.items():
        if name_of(inc) != state.name and state.learn(inc, ticks):
            coverage.hit("partial-gaps-closed")
    # Closing marks would pile up too. One can go when the peer has dropped it and both have the whole run (R3).
    for base in sorted(state.closed - link.progress.marks):
        runs = (base, volatile_twin(base))
        if name_of(base) != state.name and all(
            state.known[i].is_whole and state.known[i] == link.progress.durable[i] for i in runs
        ):
            state.finish(base)

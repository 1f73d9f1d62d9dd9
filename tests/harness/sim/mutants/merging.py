"""Bugs in writing, merging and identity."""

from __future__ import annotations

from collections.abc import Sequence

import kvnode.core.replica
import kvnode.core.state
from kvnode.core.effects import LinkId, Now
from kvnode.core.entry import Merged, Siblings, Version, merge, vector_over
from kvnode.core.identity import Identity
from kvnode.core.messages import PeerMessage
from kvnode.core.peer_state import PeerState
from kvnode.core.replica import Replica
from kvnode.core.series import Series
from kvnode.core.state import State
from kvnode.core.ticks import Incarnation

from ..generate import Config
from .hunting import MANY, bug, dense, seeds

_FILLS = seeds(40, Config(nodes=(3, 3), operations=(0, 3), faults=(2, 4), only=frozenset({"cut"}), fills=100))

_replaced_by = State._replaced_by
_mint = Identity._mint
_receive = Replica.receive


@bug("merge-by-arrival", kvnode.core.state, "merge")
def merge_by_arrival(siblings: Siblings, new: Version) -> Merged:
    """The last version to arrive wins, as if all changes were totally ordered."""
    if any(old.covers(new) for old in siblings):
        return Merged(siblings, (), False)
    return Merged((new,), siblings, True)


@bug("deletes-win", kvnode.core.state, "merge")
def merge_letting_deletes_win(siblings: Siblings, new: Version) -> Merged:
    """A delete also removes concurrent writes."""
    merged = merge(siblings, new)
    if merged.added and new.is_tombstone:
        return Merged((new,), siblings, True)
    return merged


@bug("vector-truncated", kvnode.core.replica, "vector_over")
def vector_cut_to_one(siblings: Sequence[Version], own: Incarnation) -> dict[Incarnation, int]:
    """The vector has room for one incarnation, the one with the highest tick."""
    vector = vector_over(siblings, own)
    return dict(sorted(vector.items(), key=lambda item: item[1])[-1:])


@bug("only-the-winner-superseded", kvnode.core.replica, "vector_over")
def vector_over_the_winner(siblings: Sequence[Version], own: Incarnation) -> dict[Incarnation, int]:
    """A write supersedes only the winning sibling."""
    return vector_over(sorted(siblings, key=lambda v: v.order)[-1:], own)


@bug("tick-reused", Identity, "_mint")
def mint_the_stored_incarnation(self: Identity, now: Now, more: set[Incarnation] | None = None) -> None:
    """A restart continues the stored incarnation after its highest durable tick."""
    state = self._state
    if state.inc is not None or not self._predecessors:
        _mint(self, now, more)
        return
    state.inc = min(self._predecessors)
    state.counters[state.inc] = state.known[state.inc].highest
    self._record(set(), more or set(), now)


@bug("link-gap-unnoticed", Replica, "receive", dense("noise", operations=MANY))
def receive_whatever_comes(self: Replica, link_id: LinkId, seq: int, message: PeerMessage, now: Now) -> None:
    """Sequence numbers are ignored, so lost and duplicated messages go unnoticed."""
    link: PeerState | None = self.links.get(link_id)
    if link is not None:
        link.channel.seq_in = seq
    _receive(self, link_id, seq, message, now)


@bug("series-over-a-sibling", State, "_replaced_by", _FILLS)
def replace_whatever_is_there(self: State, series: Series) -> list[tuple[Version, Version]] | None:
    """A series replaces the values of other writers, although it has not seen them."""
    held = self.tree.held_at(version.key for version in series.versions)
    pairs = [(old, new) for old, new in zip(held, series.versions, strict=True) if isinstance(old, Version)]
    if any(old.inc != series.inc for old, _ in pairs):
        return pairs
    return _replaced_by(self, series)

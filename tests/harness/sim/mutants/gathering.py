"""Bugs in lazy writes."""

from __future__ import annotations

import msgspec

from kvnode.core import policy
from kvnode.core.effects import Now, Persist
from kvnode.core.entry import Siblings, Version
from kvnode.core.replica import Replica
from kvnode.core.state import State
from kvnode.core.stored_state import StoredState

from ..generate import Config
from .hunting import bug, seeds

_READINGS = seeds(30, Config(nodes=(2, 3), operations=(0, 3), faults=(0, 1), only=frozenset({"crash"}), lazy=100))

_persist = State._persist
_must_store = State.must_store


@bug("lost-reading-stays", Replica, "_replace_lost", _READINGS)
def replace_nothing(self: Replica, now: Now) -> None:
    """A reading that a crash lost comes back, and stays beside the next write of its node."""
    self.state.beside_lazy.clear()


@bug("lost-reading-conflicts", policy, "was_lost", _READINGS)
def nothing_was_lost(version: Version, siblings: Siblings) -> bool:
    """A reading that a crash lost counts as a conflict until its node has replaced it."""
    return False


@bug("readings-stored-late", StoredState, "must_store", _READINGS)
def wait_for_a_pause(self: State, now: Now | None) -> bool:
    """Every lazy write postpones the storing of the earlier ones."""
    if now is not None and self.store_at is not None and now.mono < self.store_at and self._notes:
        self.store_at = None
    return _must_store(self, now)


@bug("readings-known-not-stored", StoredState, "_persist", _READINGS)
def persist_without_the_lazy(self: State) -> Persist:
    """A transaction stores the known ticks of the lazy writes that are waiting, but not their values."""
    effect = _persist(self)
    rows = {key: row for key, row in effect.rows.items() if not any(v.is_lazy for v in self.tree.get(key))}
    return msgspec.structs.replace(effect, rows=rows)

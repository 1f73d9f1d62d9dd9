"""Bugs in lazy writes."""

from __future__ import annotations

import msgspec

from kvnode.core.effects import Now, Persist
from kvnode.core.entry import Siblings, Version
from kvnode.core.replica import Replica
from kvnode.core.state import State

_persist = State._persist
_must_store = State.must_store


def replace_nothing(self: Replica, now: Now) -> None:
    """A reading that a crash lost comes back, and stays beside the next write of its node."""
    self.state.beside_lazy.clear()


def nothing_was_lost(version: Version, siblings: Siblings) -> bool:
    """A reading that a crash lost counts as a conflict until its node has replaced it."""
    return False


def wait_for_a_pause(self: State, now: Now | None) -> bool:
    """Every lazy write postpones the storing of the earlier ones."""
    if now is not None and self.store_at is not None and now.mono < self.store_at and self._notes:
        self.store_at = None
    return _must_store(self, now)


def persist_without_the_lazy(self: State) -> Persist:
    """A transaction stores the known ticks of the lazy writes that are waiting, but not their values."""
    effect = _persist(self)
    rows = {key: row for key, row in effect.rows.items() if not any(v.is_lazy for v in self.tree.get(key))}
    return msgspec.structs.replace(effect, rows=rows)

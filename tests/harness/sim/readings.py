"""The laws of lazy writes (R12): they are stored in time, and one that a crash loses causes no conflict."""

from __future__ import annotations

from typing import Final

from kvnode.core.effects import Persist
from kvnode.core.entry import Siblings
from kvnode.core.path import Path
from kvnode.core.replica import Replica
from kvnode.core.ticks import Dot, name_of

from .ledger import Write
from .timeline import Timeline


class Readings:
    """The observer of the lazy writes at one process."""

    def __init__(self, world: Timeline, label: str, run: int, replica: Replica) -> None:
        self._world: Final = world
        self._label: Final = label
        self._run: Final = run
        self._replica: Final = replica
        self._since: dict[bytes, int] = {}
        """The keys with a lazy write that is not yet staged, and the time of the first."""
        self._crowded: dict[bytes, set[Dot]] = {}

    def wrote(self, key: bytes) -> None:
        """Record that the process has accepted a lazy write."""
        self._since.setdefault(key, self._world.now)

    def staged(self, effect: Persist) -> None:
        """Record a transaction, and check that it has not come late. A paused process is excused."""
        world = self._world
        for key in effect.rows:
            since = self._since.pop(key, world.now)
            if world.now > max(since, world.frozen_until) + world.limits.max_lazy_ms:
                world.broken("late", f"{self._label} stores {Path.from_key(key)} after {world.now - since} ms")

    def before_effects(self) -> None:
        """Note the siblings that the process may be about to replace on its own."""
        replica = self._replica
        self._crowded = {key: {v.dot for v in replica.tree.get(key)} for key in replica.state.beside_lazy}

    def after_effects(self) -> None:
        """Enter the writes that the process has repeated into the ledger."""
        world = self._world
        for key, before in self._crowded.items():
            siblings = self._replica.tree.get(key)
            over = before - {v.dot for v in siblings}
            for version in (v for v in siblings if v.dot not in before):
                write = Write(version.dot, key, self._label, self._run, frozenset(), version.is_tombstone, world.now)
                write.expires, write.lazy = version.expiry, version.is_lazy
                world.ledger.record(write, over)
                world.happened["lost reading came back"] += 1

    def notified(self, key: bytes, siblings: Siblings) -> None:
        """Check that a reading is not shown as a conflict with a later write of the same node."""
        world = self._world
        if len(siblings) < 2 or world.cloned or self._replica.tree.get(key) != siblings:
            return
        writes = [world.ledger.writes.get(v.dot) for v in siblings]
        if None in writes or len({name_of(v.inc) for v in siblings}) > 1:
            return
        *earlier, last = sorted((w for w in writes if w is not None), key=lambda w: w.run)
        if not all(w.lazy and w.run < last.run for w in earlier) or last.volatile:
            return
        is_newest = max(siblings, key=lambda v: v.order).dot == last.dot  # unless the clock was set back
        if key in self._replica.state.conflicts and (is_newest or last.lazy):
            world.broken("false-conflict", f"{self._label} shows the lost reading {earlier[0].dot} as a conflict")

    def check(self) -> None:
        """At the end, check that no lost reading is left beside a write of this process."""
        world = self._world
        own = self._replica.state.inc
        for key, siblings in self._replica.tree.scan():
            if any(v.inc == own for v in siblings):
                for version in siblings:
                    write = world.ledger.writes.get(version.dot)
                    if write and write.lazy and write.host == self._label and version.inc != own:
                        text = f"{self._label} keeps the lost reading {write.dot} at {Path.from_key(key)}"
                        world.broken("false-conflict", text)

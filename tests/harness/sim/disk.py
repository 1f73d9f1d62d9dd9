"""A simulated store: transactions that are staged, synced after a while, and lost in a crash before that."""

from __future__ import annotations

from random import Random

from msgspec import structs

from kvnode.core.effects import Loaded, Persist
from kvnode.core.entry import decode_record
from kvnode.core.ticks import Dot, Incarnation, Ticks


class Disk:
    """One host's store."""

    def __init__(self, image: Loaded | None = None) -> None:
        image = image or Loaded()
        self.rows: dict[bytes, bytes] = dict(image.rows)
        self.known: dict[Incarnation, Ticks] = dict(image.known)
        self.meta: dict[str, bytes] = dict(image.meta)
        self.quarantine: dict[int, bytes] = dict(image.quarantine)
        self.dots: dict[bytes, frozenset[Dot]] = {k: dots_of(r) for k, r in self.rows.items()}
        self.staged: list[Persist] = []
        self.forgotten: set[Dot] = set()
        """The last dots of the records that have been removed."""
        self._reached = 0
        """The number of staged transactions that reached the disk although the commit failed."""
        self._fresh: set[Dot] = set()
        self.rewound = False
        """True if this store was ever rolled back, so that earlier acknowledgements may no longer hold."""
        self.damaged = False
        """True if this store ever lost a record."""
        self.doubts: tuple[str, ...] = image.doubts
        """Reasons to doubt the store when it is next opened. A commit clears them."""

    def copy(self) -> Disk:
        """Return a copy that includes unsynced transactions."""
        twin = Disk(self.load())
        twin.staged, twin.rewound, twin.damaged = [*self.staged], self.rewound, self.damaged
        return twin

    def stage(self, persist: Persist) -> None:
        """Queue a transaction without making it durable."""
        self.staged.append(persist)

    def sync(self, count: int) -> int | None:
        """Make the first `count` staged transactions durable. Return the last token."""
        token = None
        for persist in self.staged[:count]:
            self._apply(persist)
            self.doubts = ()
            token = persist.token
        del self.staged[:count]
        self._reached = max(self._reached - count, 0)
        return token

    def reach(self, count: int) -> None:
        """Apply the first `count` staged transactions but leave them staged, as a failed sync may."""
        for persist in self.staged[self._reached : count]:
            self._apply(persist)
        self._reached = max(self._reached, count)

    def tear(self, rng: Random, *, flipped: bool) -> None:
        """Apply only part of the next transaction, optionally with flipped bits.

        A real store detects this by its checksums, so corrupt records are omitted and the store is in doubt.
        """
        self.sync(self._reached)
        if not self.staged:
            return
        torn = self.staged[0]
        rows = {key: record for key, record in torn.rows.items() if rng.random() < 0.6}
        known = {inc: ticks for inc, ticks in torn.known.items() if rng.random() < 0.6}
        self._apply(structs.replace(torn, rows=rows, known=known))
        for key in [key for key in rows if flipped and key in self.rows]:
            del self.rows[key]
            del self.dots[key]
        self._fresh = {dot for dot in self._fresh if any(dot in dots for dots in self.dots.values())}
        self.staged.clear()
        self.damaged = True
        self.distrust("a transaction is torn" if not flipped else "wrong checksums")

    def _apply(self, persist: Persist) -> None:
        for key, record in persist.rows.items():
            if record is None:
                self.rows.pop(key, None)
                self.forgotten |= self.dots.pop(key, frozenset())
            else:
                self.rows[key] = record
                self.dots[key] = dots_of(record)
                self._fresh |= self.dots[key]
        for inc, ticks in persist.known.items():
            if ticks is None:
                self.known.pop(inc, None)
            else:
                self.known[inc] = ticks
        for number, aside in persist.quarantine.items():
            if aside is None:
                self.quarantine.pop(number, None)
            else:
                self.quarantine[number] = aside
        self.meta.update(persist.meta)

    def take_fresh(self) -> list[Dot]:
        """Return the dots stored since the last call."""
        fresh = sorted(self._fresh)
        self._fresh.clear()
        return fresh

    def crash(self, survive: int) -> None:
        """Cut the power. The first `survive` staged transactions reach the disk, and the rest are lost."""
        self.sync(max(survive, self._reached))
        self.staged.clear()

    def lose_row(self, key: bytes) -> None:
        """Remove a record without updating *known*. The store's row tally reveals this at the next start."""
        del self.rows[key]
        del self.dots[key]
        self.damaged = True
        self.distrust("the tally of the rows is wrong")

    def distrust(self, why: str) -> None:
        """Put the store in doubt for the next process."""
        self.doubts += (why,)

    def knows(self, dot: Dot) -> bool:
        """Return whether the stored *known* includes this dot. It does not count while the store is in doubt (R6)."""
        ticks = self.known.get(dot.inc)
        return not self.doubts and ticks is not None and dot.tick in ticks

    def load(self) -> Loaded:
        """Return the synced contents, for a starting process or as a backup."""
        rows = sorted(self.rows.items())
        return Loaded(rows, dict(self.known), dict(self.meta), self.doubts, dict(self.quarantine))


def dots_of(record: bytes) -> frozenset[Dot]:
    """Return the dots in a stored record."""
    return frozenset(v.dot for v in decode_record(record))

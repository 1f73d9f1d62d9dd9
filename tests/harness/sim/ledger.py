"""A record of every accepted write and the writes it superseded, independent of the core.

The ledger observes causality from outside, by noting the dots that the writing node held at the path. At the end of a
run, it classifies each write as current, superseded or lost. A loss is excused if faults destroyed every durable copy.
"""

from __future__ import annotations

from collections.abc import Callable, Iterable, Iterator, Mapping
from dataclasses import dataclass, field

from kvnode.core.ticks import Dot, Incarnation, Ticks, durable_twin, is_volatile, volatile_twin

from .disk import Disk


@dataclass(slots=True)
class Write:
    """An accepted write, made `at` a virtual time.

    `past` holds everything it supersedes, transitively, and `aware` the other writes to its path that its node knew.
    `expires` is in wall-clock milliseconds. `levels` holds the ack levels reached. `durable` is true if any disk ever
    stored it.
    """

    dot: Dot
    key: bytes
    host: str
    run: int
    past: frozenset[Dot]
    deletes: bool
    at: int
    expires: int | None = None
    levels: set[str] = field(default_factory=set)
    durable: bool = False
    excused: bool = False
    aware: frozenset[Dot] = frozenset()
    successors: list[Dot] = field(default_factory=list)
    lazy: bool = False

    @property
    def volatile(self) -> bool:
        """True if the write is kept in memory only (R7)."""
        return is_volatile(self.dot.inc)

    def deletes_at(self, wall: int) -> bool:
        """Return whether this is a delete, or has expired by the given wall-clock time."""
        return self.deletes or (self.expires is not None and self.expires <= wall)


class Ledger:
    """All writes of a run."""

    def __init__(self) -> None:
        self.writes: dict[Dot, Write] = {}
        self.by_key: dict[bytes, list[Dot]] = {}
        self._blurred: dict[Incarnation, int] = {}
        """By incarnation: above this tick a dot may name two changes."""
        self.at_risk: dict[Dot, set[tuple[str, int]]] = {}
        """Writes whose durable copies were all destroyed, with the processes that still hold them in memory."""

    def blur(self, counters: Mapping[Incarnation, int]) -> None:
        """Record that a running process was rolled back to these counters, the only fault that can break law 6."""
        for inc in {twin for one in counters for twin in (one, durable_twin(one), volatile_twin(durable_twin(one)))}:
            tick = counters.get(inc, 0)
            self._blurred[inc] = min(tick, self._blurred.get(inc, tick))

    def is_blurred(self, dot: Dot) -> bool:
        """Return whether this dot, or one that superseded it, may name two changes."""
        if not self._blurred:
            return False
        write = self.writes.get(dot)
        return any(d.tick > self._blurred.get(d.inc, d.tick) for d in (dot, *(write.successors if write else ())))

    def record(self, write: Write, over: Iterable[Dot]) -> None:
        """Record a write that superseded the dots in `over`."""
        past: set[Dot] = set()
        for dot in over:
            past.add(dot)
            if dot in self.writes:
                past |= self.writes[dot].past
        # One incarnation's writes at a path follow one another, whatever was forgotten in between.
        earlier = (d for d in self.by_key.get(write.key, ()) if d.inc == write.dot.inc and d.tick < write.dot.tick)
        for dot in earlier:
            past |= {dot} | self.writes[dot].past
        for dot in sorted(past):
            if dot in self.writes:
                self.writes[dot].successors.append(write.dot)
        if write.dot in self.writes:
            return  # a reused dot: the first write represents both
        write.past = frozenset(past)
        self.writes[write.dot] = write
        self.by_key.setdefault(write.key, []).append(write.dot)

    def past_of(self, dots: Iterable[Dot]) -> set[Dot]:
        """Return everything that these dots supersede."""
        out: set[Dot] = set()
        for dot in dots:
            if dot in self.writes:
                out |= self.writes[dot].past
        return out

    # -- destroyed copies ------------------------------------------------------------------------------------

    def carried(self, write: Write, disk: Disk, wall: int) -> bool:
        """Return whether a disk holds this write or a successor, or knows a delete among them."""
        dots = disk.dots.get(write.key, frozenset())
        if write.dot in dots or any(d in dots for d in write.successors):
            return True
        ends = (self.writes[d] for d in (write.dot, *write.successors))
        return any(w.deletes_at(wall) and disk.knows(w.dot) for w in ends)

    def destroyed(
        self, disks_for: Callable[[bytes], list[Disk]], holders: dict[Dot, set[tuple[str, int]]], wall: int
    ) -> None:
        """Excuse the writes that are neither on a remaining disk nor in the memory of any of the `holders`."""
        for write in self.writes.values():
            if not write.durable or write.excused or write.volatile:
                continue
            if any(self.carried(write, disk, wall) for disk in disks_for(write.key)):
                continue
            left: set[tuple[str, int]] = set()
            for dot in (write.dot, *write.successors):
                left |= holders.get(dot, set())
            if left:
                self.at_risk[write.dot] = left
            else:
                write.excused = True

    def process_ended(self, process: tuple[str, int]) -> None:
        """Excuse the writes whose last copy was in this process's memory."""
        for dot in list(self.at_risk):
            self.at_risk[dot].discard(process)
            if not self.at_risk[dot]:
                del self.at_risk[dot]
                self.writes[dot].excused = True

    def process_synced(self, process: tuple[str, int]) -> None:
        """Record that everything this process holds is durable again."""
        for dot in [d for d, left in self.at_risk.items() if process in left]:
            del self.at_risk[dot]

    # -- the verdict -----------------------------------------------------------------------------------------

    def accounted(
        self,
        live: dict[bytes, frozenset[Dot]],
        known: dict[Incarnation, Ticks] | None,
        wall: int,
        *,
        forgetful: bool = False,
    ) -> set[Dot]:
        """Return the writes that are live, are effective deletes, or were superseded by either.

        A delete is effective if it is in `known`. After a store was in doubt, `known` is None, and a delete is
        effective if nothing it superseded is shown. `forgetful` waives that condition.
        """
        out: set[Dot] = set()
        for key, dots in self.by_key.items():
            shown = live.get(key, frozenset())
            for dot in reversed(dots):
                write = self.writes[dot]
                ended = write.deletes_at(wall) and (write.durable or write.volatile)
                ended = ended and (has(known, dot) if known is not None else forgetful or not write.past & shown)
                if dot in shown or ended or any(s in out for s in write.successors):
                    out.add(dot)
        return out

    def user_writes(self) -> Iterator[Write]:
        """Return the writes outside the system tree."""
        return (w for w in self.writes.values() if not w.key.startswith(b"\x02@\x00"))


def has(known: Mapping[Incarnation, Ticks], dot: Dot) -> bool:
    """Return whether a dot is among the known ticks."""
    ticks = known.get(dot.inc)
    return ticks is not None and dot.tick in ticks

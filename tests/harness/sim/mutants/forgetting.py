"""Bugs in acknowledgements, in what may be stripped and forgotten, and in void ticks."""

from __future__ import annotations

from kvnode.core.acks import Acks
from kvnode.core.entry import Siblings, Version
from kvnode.core.gc import GarbageCollector
from kvnode.core.ticks import EMPTY, Dot, Incarnation, Ticks

from ..generate import Config
from .hunting import MANY, bug, dense, seeds, trace

_CLONES = Config(nodes=(3, 3), operations=(60, 90), faults=(2, 3), span_ms=15_000, only=frozenset({"clone"}))

_forget = GarbageCollector._forget
_is_stable = GarbageCollector.is_stable


@bug("tombstone-dropped-early", GarbageCollector, "_forget")
def forget_when_stored(self: GarbageCollector, siblings: Siblings, gone_by: int) -> Siblings:
    """A delete is forgotten when it is on this node's disk."""
    done = all(v.is_gone(gone_by) and self._state.is_durable(v.dot) for v in siblings)
    return () if done else siblings


@bug("tombstone-dropped-beside-a-sibling", GarbageCollector, "_forget", dense("cut split"))
def forget_beside_values(self: GarbageCollector, siblings: Siblings, gone_by: int) -> Siblings:
    """A stable delete is forgotten even if it has a value as a sibling."""
    return tuple(v for v in siblings if not (v.is_gone(gone_by) and self.is_stable(v)))


@bug("expired-by-own-clock", GarbageCollector, "_forget", dense("reset twin", operations=MANY))
def forget_by_own_clock(self: GarbageCollector, siblings: Siblings, gone_by: int) -> Siblings:
    """A value that has expired by the local clock is assumed to have expired everywhere."""
    return _forget(self, siblings, gone_by + self._state.limits.max_skew_ms)


@bug("stripped-too-early", GarbageCollector, "is_stable")
def stable_when_stored(self: GarbageCollector, version: Version) -> bool:
    """A value's vector is stripped when the value is on this node's disk."""
    return self._state.is_durable(version.dot) if not version.is_tombstone else _is_stable(self, version)


@bug("stable-by-the-dot-alone", GarbageCollector, "is_stable", trace("stripped-over-a-hole.txt"))
def stable_by_the_dot(self: GarbageCollector, version: Version) -> bool:
    """A node that has a version is assumed to have everything it superseded."""
    return self._floor(version.inc).covers(version.tick, version.tick)


@bug("silence-agrees", Acks, "floor", dense("recrash cut"))
def floor_of_those_heard(self: Acks, inc: Incarnation) -> Ticks:
    """A member that has not been heard from is assumed to have everything."""
    if self._state.view is not None or self.processes.is_contested(self._state.members):
        return EMPTY
    ticks = self._state.durable[inc]
    for held in (self.processes.current(name) for name in self.others()):
        ticks = ticks if held is None else ticks & held.known[inc]
    return ticks


@bug("clone-acknowledges", Acks, "ackers", seeds(40, _CLONES))
def ackers_with_clones(self: Acks, dot: Dot, count: int = 1) -> set[str]:
    """Acknowledgements count even if their sender has a running clone."""
    return {name for name in self.others() if self._has(name, dot, count)}


@bug("void-without-the-mark", GarbageCollector, "_agreed", trace("void-before-all-know.txt"))
def void_when_equal(self: GarbageCollector, base: Incarnation, inc: Incarnation) -> bool:
    """Holes are voided once all members have the same ones, even without the closing mark."""
    return self._same_known(inc)


@bug("void-by-own-word", GarbageCollector, "_agreed", trace("void-before-all-know.txt"))
def void_by_own_word(self: GarbageCollector, base: Incarnation, inc: Incarnation) -> bool:
    """Holes of a closed incarnation are void at once."""
    return True


@bug("newcomer-taken-for-retired", GarbageCollector, "_has_had_record", trace("record-overtaken.plan"))
def every_stranger_is_retired(self: GarbageCollector, name: str) -> bool:
    """A node that is not a member is assumed to be retired, although its record may be on its way."""
    return True

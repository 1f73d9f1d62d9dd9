"""Compares a subtree on two nodes, for ``kv diff``. The client connects to both.

The trees are narrowed down by fingerprints (:mod:`kvnode.core.compare`), so the cost follows the number of differences
and not the size of the trees. At each path that differs, both nodes report their versions and whether they know the
other's. That distinguishes replication lag from a difference that will not go away by itself.
"""

from __future__ import annotations

from collections.abc import AsyncIterator, Iterable
from dataclasses import dataclass
from typing import Final

from kvnode.core.compare import Narrowing
from kvnode.core.entry import Siblings
from kvnode.core.path import Path, key_range_end
from kvnode.core.ticks import Known, Ticks

from .inspection import Inspection, sibling_of
from .items import Sibling

MOST: Final = 10_000
"""The maximum number of differing paths that one comparison reports."""
_AT_ONCE: Final = 256
"""The number of paths whose versions are fetched together."""

Two = tuple[tuple[Sibling, ...], tuple[Sibling, ...]]


@dataclass(frozen=True, slots=True)
class Difference:
    """A path that differs, with the versions that each node holds, including tombstones.

    `unheard` indicates for each node whether it has yet to learn of a version that the other holds there. If neither
    has, a difference despite `same_knowledge` means a software bug or a disk fault.
    """

    path: Path
    versions: Two
    unheard: tuple[bool, bool]
    same_knowledge: bool

    @property
    def diverged(self) -> bool:
        """True if the nodes differ although they know the same changes."""
        return self.same_knowledge and self.unheard == (False, False)


@dataclass(slots=True)
class Comparison:
    """The result of comparing two trees. `more` is true if there were too many keys to collect."""

    keys: list[bytes]
    more: bool
    same_knowledge: bool


async def compare(one: Inspection, other: Inspection, path: Path, most: int = MOST) -> Comparison:
    """Find the keys at and below `path` that differ between two nodes."""
    low = path.key
    walk = Narrowing(low, key_range_end(low), most)
    same = True
    while ranges := walk.question():
        mine = await one.prints(path, ranges, split=True)
        if mine.parts:
            theirs = await other.prints(path, [(a, b) for a, b, _ in mine.parts])
            same = mine.known == theirs.known
            pairs = zip(mine.parts, theirs.parts, strict=True)
            walk.parts((a, b, print_, others) for (a, b, print_), (_, _, others) in pairs)
        if mine.leaves:
            # A range that is small on one node may hold the whole tree on the other, which then splits it.
            listed = {(a, b): dict(prints) for a, b, prints in mine.leaves}
            theirs = await other.prints(path, list(listed), split=True)
            same = mine.known == theirs.known
            walk.ask_about((a, b) for a, b, _ in theirs.parts)
            for a, b, prints in theirs.leaves:
                walk.leaf(listed[a, b], dict(prints))
    return Comparison(sorted(walk.differing), walk.more, same)


async def differences(one: Inspection, other: Inspection, path: Path, found: Comparison) -> AsyncIterator[Difference]:
    """Fetch each node's versions of the differing keys, in path order, skipping keys that have since converged."""
    for at in range(0, len(found.keys), _AT_ONCE):
        keys = found.keys[at : at + _AT_ONCE]
        first = {key: siblings async for key, siblings in one.held(path, keys)}
        second = {key: siblings async for key, siblings in other.held(path, keys)}
        lacking = (
            await one.lacks(_dots(second.values())),
            await other.lacks(_dots(first.values())),
        )
        for key in keys:
            mine, theirs = first[key], second[key]
            if _values(mine) != _values(theirs):
                unheard = (_any_in(theirs, lacking[0]), _any_in(mine, lacking[1]))
                versions = (tuple(map(sibling_of, mine)), tuple(map(sibling_of, theirs)))
                yield Difference(Path.from_key(key), versions, unheard, found.same_knowledge)


def _dots(of: Iterable[Siblings]) -> Known:
    ticks: dict[str, list[int]] = {}
    for siblings in of:
        for version in siblings:
            ticks.setdefault(version.inc, []).append(version.tick)
    return Known({inc: Ticks.of_sorted(sorted(set(at))) for inc, at in ticks.items()})


def _values(siblings: Siblings) -> set[tuple[str, int, bytes]]:
    """Select the versions that fingerprints cover. Each node keeps tombstones only as long as it needs them."""
    return {(v.inc, v.tick, v.body) for v in siblings if not v.is_tombstone}


def _any_in(siblings: Siblings, ticks: Known) -> bool:
    return any(ticks.has(v.inc, v.tick) for v in siblings)

"""Writes a batch of plain values as a series; see :mod:`.series`."""

from __future__ import annotations

from collections.abc import Sequence
from itertools import repeat

from . import coverage
from .change import Change
from .effects import Now, Wrote
from .entry import Version, written_plainly
from .path import path_key
from .series import Series
from .state import State
from .system import SYSTEM
from .ticks import Dot, Incarnation


def write_series(state: State, changes: Sequence[Change], now: Now) -> Series | None:
    """Write valid changes under consecutive ticks and stamps. Do nothing if one of them needs more than that."""
    inc = state.inc
    keys = _plain_keys(state, changes)
    if inc is None or keys is None or not _supersedes_only_own(state, inc, keys):
        return None
    stamps = state.clock.tick_many(now.wall, len(keys))
    if stamps is None:
        return None
    coverage.hit("series-written")
    first = Dot(inc, state.counters.get(inc, 0) + 1)
    versions = written_plainly(first, stamps, keys, changes)
    state.counters[inc] = versions[-1].tick
    series = Series(inc, [version.tick for version in versions], versions)
    state.add_series(series)
    return series


def results_of(series: Series) -> list[Wrote]:
    """Return the result of each write in a series."""
    dots = map(tuple.__new__, repeat(Dot), zip(repeat(series.inc), series.ticks))  # half the cost of the constructor
    return list(map(Wrote, dots, [version.stamp for version in series.versions]))


def _plain_keys(state: State, changes: Sequence[Change]) -> list[bytes] | None:
    """Return the keys of the changes, if each writes a durable value that lasts, outside the system tree."""
    keys = []
    for change in changes:
        if change.value is None or change.if_changed or change.path[0] == SYSTEM:
            return None
        if change.ttl_ms is not None or change.expiry is not None:
            return None
        keys.append(change.key or path_key(change.path))
    if state.volatile_patterns and any(state.is_volatile_path(change.path) for change in changes):
        return None
    return keys


def _supersedes_only_own(state: State, inc: Incarnation, keys: list[bytes]) -> bool:
    """Return whether writes at these keys need neither a vector, nor a stamp beyond the clock."""
    last_stamp = state.clock.last
    for held in filter(None, state.tree.held_at(keys)):
        if not isinstance(held, Version) or held.inc != inc:
            return False
        if held.extra.vector or held.stamp > last_stamp:
            return False
    return True

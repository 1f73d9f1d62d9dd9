"""Overlays the log on the snapshot, for loading, checking and checkpointing."""

from __future__ import annotations

import sqlite3
from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from dataclasses import replace
from heapq import nsmallest
from itertools import islice
from typing import Final, TypeVar

from kvnode.core.effects import Loaded
from kvnode.core.history import Past

from .base import Batch, last_of_each, update
from .checkpoint import LOG_KEY, Checkpoint
from .checksums import Tally
from .segments import Segment, changed_rows, places_in
from .sqlite import put_past, put_small
from .tables import META, ROWS
from .wal_frames import REMOVED

Found = tuple[bytes, bytes | None]

_AT_LEAST: Final = 16
"""The minimum number of snapshot rows read at once."""

B = TypeVar("B")
A = TypeVar("A")


def overlaid(below: Iterable[tuple[bytes, B]], above: Iterable[tuple[bytes, A]]) -> Iterator[tuple[bytes, B | A]]:
    """Merge two sorted sequences of rows. The upper layer wins if both have a key."""
    upper = iter(above)
    over = next(upper, None)
    for row in below:
        while over is not None and over[0] < row[0]:
            yield over
            over = next(upper, None)
        if over is not None and over[0] == row[0]:
            yield over
            over = next(upper, None)
        else:
            yield row
    if over is not None:
        yield over
        yield from upper


def live_rows(stored: Iterable[tuple[bytes, bytes]], segments: Sequence[Segment]) -> Iterator[tuple[bytes, bytes]]:
    """Overlay the segments on the snapshot's rows. Raises the same errors as :meth:`Segment.content`."""
    contents = [segment.content() for segment in segments]
    for key, record in overlaid(stored, changed_rows(segments, contents)):
        if record is not None:
            yield key, record


def read_over(
    stored: Callable[[bytes, int], list[Found]], segments: Sequence[Segment], low: bytes, limit: int
) -> list[Found]:
    """Read up to `limit` rows in key order from `low`. `stored` supplies the snapshot's rows.

    A damaged record is returned as None.
    """
    changed = _first_changed(segments, low, limit)
    gone = {key for key, (_, place) in changed.items() if place == REMOVED}
    of = {segment.path: segment.records(_places(changed, segment)) for segment in segments}
    above = [(key, of[segment.path][place]) for key, (segment, place) in changed.items() if key not in gone]
    below = (row for row in _on_from(stored, low, max(limit, _AT_LEAST)) if row[0] not in gone)
    return list(islice(overlaid(below, above), limit))


def _first_changed(segments: Sequence[Segment], low: bytes, limit: int) -> dict[bytes, tuple[Segment, int]]:
    """Locate the first keys in the segments from `low` on, in ascending order.

    Returns at least `limit` rows that are set, plus the removals between them, or everything if there are fewer.
    """
    keys = set[bytes]().union(*(segment.index.keys_from(low) for segment in segments))
    count = limit
    while True:
        wanted = nsmallest(count, keys)
        found = places_in(segments, set(wanted))
        first = {key: found[key] for key in wanted}
        if len(first) == len(keys) or sum(place != REMOVED for _, place in first.values()) >= limit:
            return first
        count *= 4


def _places(changed: Mapping[bytes, tuple[Segment, int]], segment: Segment) -> list[int]:
    return [place for of, place in changed.values() if of is segment and place != REMOVED]


def _on_from(stored: Callable[[bytes, int], list[Found]], low: bytes, limit: int) -> Iterator[Found]:
    rows = stored(low, limit)
    while rows:
        yield from rows
        rows = stored(rows[-1][0] + b"\0", limit) if len(rows) == limit else []


def loaded_over(loaded: Loaded, segments: Sequence[Segment], rows: Iterable[tuple[bytes, bytes]]) -> Loaded:
    """Overlay the segments on the state loaded from the snapshot. `rows` are the merged rows."""
    known, meta, quarantine = dict(loaded.known), dict(loaded.meta), dict(loaded.quarantine)
    for segment in segments:
        update(known, segment.known)
        update(quarantine, segment.quarantine)
        meta.update(segment.meta)
    return replace(loaded, rows=rows, known=known, meta=meta, quarantine=quarantine)


def apply(
    db: sqlite3.Connection, tally: Tally, segments: Sequence[Segment], batch: Batch, mark: Checkpoint | None
) -> None:
    """Write the segments, then the batch, to the snapshot within the caller's transaction.

    Also stores the new mark; None makes the snapshot self-contained. Raises the same errors as :meth:`Segment.content`.
    """
    contents = [segment.content() for segment in segments]
    ROWS.put_all(db, tally, overlaid(changed_rows(segments, contents), sorted(batch.rows.items())))
    past: list[Past] = []
    for segment in segments:
        put_small(db, tally, segment.known, segment.meta, segment.quarantine)
        past += segment.past()
    put_small(db, tally, batch.known, batch.meta, batch.quarantine)
    put_past(db, tally, last_of_each([*past, *batch.past]))
    META.put(db, tally, LOG_KEY, None if mark is None else mark.encode())

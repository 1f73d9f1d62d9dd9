"""The two large tables of the embedded store. Their key is series and time, so a period is one range of rows."""

from __future__ import annotations

import sqlite3
from bisect import bisect_left
from collections.abc import Iterable, Iterator, Sequence
from itertools import groupby, pairwise
from typing import Any, Final, NamedTuple

from kvagents.framework.past.track import DAY, HOUR, Span, Track, between
from kvagents.series.codec import decode, encode
from kvagents.series.union import MS
from kvnode.model.kinds import weighted_mean

FULL: Final = 1_440
"""The target number of points per block. A block with less than half as many absorbs the points that follow."""
CONTEXT: Final = 8
"""The number of readings loaded before a period."""
LOOK_BACK: Final = 30
"""Maximum number of blocks searched for those readings."""
TIME_BITS: Final = 43
_TIME_MASK: Final = (1 << TIME_BITS) - 1
NEVER: Final = _TIME_MASK * MS
"""Later than any point: the year 2248."""


_SUMMARY: Final = """SELECT count(*), min(low), max(high), total(mean * covered), total(covered), total(gain),
    (SELECT last FROM hours WHERE id >= ?1 AND id < ?2 ORDER BY id DESC LIMIT 1)
    FROM hours WHERE id >= ?1 AND id < ?2"""


class _Block(NamedTuple):
    id: int
    last: int
    points: int


class Blocks:
    """Compressed points. A block spans at most a day, and blocks of one series never overlap."""

    def __init__(self, db: sqlite3.Connection) -> None:
        self._db: Final = db

    def read(self, series: int, start: int, end: int, most: int | None = None) -> Track:
        """Read the whole blocks that cover a period and the readings before it. Stops soon after `most` points."""
        tracks: list[Track] = []
        readings = 0
        earlier = "SELECT data FROM blocks WHERE id >= ? AND id < ? ORDER BY id DESC LIMIT ?"
        for (data,) in self._db.execute(earlier, (*_keys(series, 0, start), LOOK_BACK)):
            tracks.insert(0, decode(data))
            before = between(tracks[0], 0, start).values
            readings += len(before) - before.count(None)
            if readings >= CONTEXT:
                break
        later = "SELECT data FROM blocks WHERE id >= ? AND id < ? ORDER BY id"
        count = 0
        for (data,) in self._db.execute(later, _keys(series, start, end + MS)):
            tracks.append(decode(data))
            count += len(tracks[-1].times) - bisect_left(tracks[-1].times, start)
            if most is not None and count > most:
                break
        return chained(tracks)

    def backwards(self, series: int, end: int) -> Iterator[tuple[int, Any]]:
        """Yield the points before `end`, newest first. Blocks are read as they are needed."""
        query = "SELECT id, data FROM blocks WHERE id >= ? AND id < ? ORDER BY id DESC LIMIT 1"
        first, last = _keys(series, 0, end + MS)
        while row := self._db.execute(query, (first, last)).fetchone():
            last, data = row
            times, values = between(decode(data), 0, end)
            yield from zip(reversed(times), reversed(values), strict=True)

    def around(self, series: int, start: int, end: int, changes: int) -> Track:
        """Read the whole blocks that cover a period, and that many changes of the value on either side."""
        inside = "SELECT data FROM blocks WHERE id >= ? AND id < ? ORDER BY id"
        tracks = [decode(data) for (data,) in self._db.execute(inside, _keys(series, start, end + MS))]
        for first, last, order in ((0, start, "DESC"), (end + MS, NEVER, "ASC")):
            found = 0
            for (data,) in self._db.execute(f"{inside} {order} LIMIT {LOOK_BACK}", _keys(series, first, last)):
                track = decode(data)
                tracks.insert(0 if order == "DESC" else len(tracks), track)
                values = (value for value in between(track, first, last).values if value is not None)
                found += sum(1 for _ in groupby(values)) - (len(track.times) > 1)
                if found > changes:
                    break
        return chained(tracks)

    def exactly(self, series: int, start: int, end: int) -> Track:
        """Return the points of a period. Unlike :meth:`read`, it decodes no block that lies before."""
        query = "SELECT data FROM blocks WHERE id >= ? AND id < ? AND last >= ? ORDER BY id"
        rows = self._db.execute(query, (*_keys(series, start - DAY - MS, end + MS), start - MS))
        return between(chained(decode(data) for (data,) in rows), start, end)

    def replace(self, series: int, start: int, end: int, track: Track) -> None:
        """Put `track` in place of the points from `start` up to `end`."""
        query = "SELECT id, last, count FROM blocks WHERE id >= ? AND id < ? ORDER BY id"
        near = [_Block(*row) for row in self._db.execute(query, _keys(series, start - DAY - MS, end + MS))]
        earlier = [block for block in near if block.last < start - MS]
        old = near[len(earlier) :]
        if earlier and earlier[-1].points < FULL // 2:
            old.insert(0, earlier[-1])
        partly = [block.id for block in old if _time(block.id) < start or block.last >= end]
        rest = chained(
            decode(self._db.execute("SELECT data FROM blocks WHERE id = ?", (id,)).fetchone()[0]) for id in partly
        )
        self._db.executemany("DELETE FROM blocks WHERE id = ?", [(block.id,) for block in old])
        for piece in _pieces(chained([between(rest, 0, start), track, between(rest, end, NEVER)])):
            row = (_key(series, piece.times[0]), piece.times[-1], len(piece.times), encode(piece))
            self._db.execute("INSERT INTO blocks VALUES (?, ?, ?, ?)", row)

    def days(self, series: int, start: int = 0, end: int = NEVER) -> list[int]:
        """Return the start of each UTC day that has points and overlaps the period."""
        rows = self._db.execute(
            "SELECT id, last FROM blocks WHERE id >= ? AND id < ?", _keys(series, start - 2 * DAY, end + MS)
        )
        days = {time - time % DAY for id, last in rows for time in (_time(id), last)}
        return sorted(day for day in days if start - DAY < day < end)

    def last(self, series: int) -> int:
        """Return the time of the last point, or 0."""
        query = "SELECT last FROM blocks WHERE id >= ? AND id < ? ORDER BY id DESC LIMIT 1"
        return int((self._db.execute(query, _keys(series, 0, NEVER)).fetchone() or (0,))[0])

    def size(self, series: int, start: int = 0, end: int = NEVER) -> tuple[int, int]:
        """Count the points and bytes of the blocks that begin in the period."""
        query = "SELECT total(count), total(length(data)) FROM blocks WHERE id >= ? AND id < ?"
        points, size = self._db.execute(query, _keys(series, start, end)).fetchone()
        return int(points), int(size)


class Hours:
    """Statistics of the local hours that have points. A *frozen* hour has lost its points and is never recomputed."""

    def __init__(self, db: sqlite3.Connection) -> None:
        self._db: Final = db
        self.changed: Final[dict[int, tuple[int, int]]] = {}
        """For each series, the period in which rows were added or removed. The store empties it at each commit."""

    def read(self, series: int, edges: Sequence[int]) -> Iterator[Span]:
        """Yield every hour between `edges`. An hour without a row repeats the previous value."""
        # By position rather than by time: the time zone may have moved by half an hour since.
        rows = {(_time(row[0]) - edges[0]) // HOUR: row[1:] for row in self._rows(series, edges[0], edges[-1])}
        held, _ = self._before(series, edges[0])
        for at, (start, end) in enumerate(pairwise(edges)):
            if row := rows.get(at):
                yield Span(start, end, *row)
                held = row[3]
            else:
                yield Span(start, end, held, held, held, held, 0.0, 0 if held is None else HOUR)

    def one(self, series: int, start: int) -> Span:
        """Return the hour with this start."""
        return next(self.read(series, (start, start + HOUR)))

    def summaries(self, series: int, edges: Sequence[int], kind: str | None) -> Iterator[Span]:
        """Yield what joining the hours of :meth:`read` would give between `edges`, which lie on whole hours.

        SQLite adds up the rows, which is much faster and needs no memory.
        """
        held, _ = self._before(series, edges[0])
        for start, end in pairwise(edges):
            keys = _keys(series, start, end)
            count, low, high, weighted, covered, gain, last = self._db.execute(_SUMMARY, keys).fetchone()
            values = [weighted / covered] if covered else []
            weights = [covered] if covered else []
            if kind == "wind_direction" and covered:
                query = "SELECT mean, covered FROM hours WHERE id >= ? AND id < ? AND covered"
                values, weights = map(list, zip(*self._db.execute(query, keys), strict=True))
            if count < (end - start) // HOUR:
                repeated = self._repeated(series, start, end, held) if count else {held: end - start}
                repeated.pop(None, None)
                values += repeated
                weights += repeated.values()
                extremes = [*repeated, *([] if low is None else [low, high])]
                low = min(extremes, default=None)
                high = max(extremes, default=None)
            held = last if count else held
            mean = weighted_mean(kind, values, weights) if weights and low != high else high
            yield Span(start, end, low, mean, high, held, gain, int(sum(weights)))

    def _repeated(self, series: int, start: int, end: int, held: Any) -> dict[Any, int]:
        """Return the time for which each value fills hours without a row."""
        lengths: dict[Any, int] = {}
        query = "SELECT (id - ?1) / ?3, last FROM hours WHERE id >= ?1 AND id < ?2"
        rows = self._db.execute(query, (*_keys(series, start, end), HOUR // MS))
        following = 0
        for at, last in (*rows, ((end - start) // HOUR, None)):
            if at > following:
                lengths[held] = lengths.get(held, 0) + (at - following) * HOUR
            following = at + 1
            held = last
        return lengths

    def _before(self, series: int, time: int) -> tuple[float | None, bool]:
        """Return the value at the end of the last row before a time, and whether that row is frozen."""
        query = "SELECT last, frozen FROM hours WHERE id >= ? AND id < ? ORDER BY id DESC LIMIT 1"
        return self._db.execute(query, _keys(series, 0, time)).fetchone() or (None, False)

    def expired(self, series: int, edges: Sequence[int]) -> list[Span]:
        """Return the hours between `edges` that no points stand behind: frozen ones, and those that repeat them."""
        query = "SELECT (id - ?1) / ?3, frozen FROM hours WHERE id >= ?1 AND id < ?2"
        rows = dict(self._db.execute(query, (*_keys(series, edges[0], edges[-1]), HOUR // MS)))
        _, is_frozen = self._before(series, edges[0])
        if not is_frozen and not any(rows.values()):
            return []
        return [hour for at, hour in enumerate(self.read(series, edges)) if (is_frozen := rows.get(at, is_frozen))]

    def frozen(self, series: int, start: int = 0, end: int = NEVER, most: int = -1) -> list[Span]:
        """Return the frozen hours that begin in the period."""
        rows = self._rows(series, start, end, f"AND frozen ORDER BY id LIMIT {most:d}")
        return [Span(_time(id), _time(id) + HOUR, *rest) for id, *rest in rows]

    def first(self, series: int, start: int = 0) -> int | None:
        """Return the start of the first stored hour from a time on, if any."""
        rows = self._rows(series, start, NEVER, "ORDER BY id LIMIT 1")
        return _time(rows[0][0]) if rows else None

    def add(self, series: int, hours: Sequence[Span], *, frozen: bool = False, overwrite: bool = False) -> int:
        """Store hours; returns how many were written."""
        for hour in hours:
            self._note(series, hour.start, hour.end)
        verb = "REPLACE" if overwrite else "INSERT OR IGNORE"
        query = f"{verb} INTO hours VALUES (?, ?, ?, ?, ?, ?, ?, ?)"
        return self._db.executemany(query, [(_key(series, hour.start), *hour[2:], frozen) for hour in hours]).rowcount

    def remove(self, series: int, start: int, end: int, *, frozen_too: bool = False, unknown_too: bool = True) -> None:
        """Remove the hours that begin in the period. `unknown_too` includes frozen hours without data."""
        query = "DELETE FROM hours WHERE id >= ? AND id < ? AND (? OR NOT frozen OR (? AND mean IS NULL))"
        self._db.execute(query, (*_keys(series, start, end), frozen_too, unknown_too))
        self._note(series, start, end)

    def _note(self, series: int, start: int, end: int) -> None:
        first, last = self.changed.get(series, (start, end))
        self.changed[series] = min(first, start), max(last, end)

    def freeze(self, series: int, end: int) -> None:
        """Freeze the hours that begin before `end`."""
        self._db.execute("UPDATE hours SET frozen = 1 WHERE id >= ? AND id < ? AND NOT frozen", _keys(series, 0, end))

    def _rows(self, series: int, start: int, end: int, clause: str = "") -> list[Any]:
        query = "SELECT id, low, mean, high, last, gain, covered FROM hours WHERE id >= ? AND id < ? "
        return self._db.execute(query + clause, _keys(series, start, end)).fetchall()


def chained(tracks: Iterable[Track]) -> Track:
    """Concatenate consecutive tracks."""
    times: list[int] = []
    values: list[Any] = []
    for track in tracks:
        times += track.times
        values += track.values
    return Track(times, values)


def widened(track: Track, start: int, end: int, changes: int) -> Track:
    """Return the points of a period, and those on either side up to that many changes of the value."""
    times, values = track

    def reach(positions: range, default: int) -> int:
        left, last = changes, None
        for at in positions:
            if values[at] is not None and values[at] != last:
                left, last = left - 1, values[at]
                if left < 0:
                    return at
        return default

    first = reach(range(bisect_left(times, start) - 1, -1, -1), 0)
    last = reach(range(bisect_left(times, end), len(times)), len(times))
    return Track(times[first : last + 1], values[first : last + 1])


def by_day(track: Track) -> Iterator[Track]:
    """Split a track at each midnight UTC."""
    times, values = track
    at = 0
    while at < len(times):
        stop = bisect_left(times, (times[at] // DAY + 1) * DAY, at)
        yield Track(times[at:stop], values[at:stop])
        at = stop


def _pieces(track: Track) -> Iterator[Track]:
    for times, values in by_day(track):
        for start, stop in pairwise([*range(0, max(len(times) - FULL + 1, 1), FULL), len(times)]):
            yield Track(times[start:stop], values[start:stop])


def _key(series: int, time: int) -> int:
    return series << TIME_BITS | min(max(time // MS, 0), _TIME_MASK)


def _keys(series: int, start: int, end: int) -> tuple[int, int]:
    return _key(series, start), _key(series, end)


def _time(key: int) -> int:
    return (key & _TIME_MASK) * MS

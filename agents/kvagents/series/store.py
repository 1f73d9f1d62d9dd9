"""The embedded store: compressed blocks and hourly statistics in SQLite, and a log of the newest points.

A row per point would dirty a database page per sensor at each commit, which wears out SD cards. Here points are
appended to the :mod:`.log`, and every few hours move into blocks (see :mod:`.codec`). The same transaction marks the
log files as done, so a crash at any moment neither loses nor duplicates a point.

========= ==========================================================================================
series    number, path, meaning, the newest point, and the time before which points have expired
blocks    the points; see :mod:`.tables`
hours     statistics, which outlive the points
pages     energy by the quarter hour, which outlives them too; see :mod:`.metering`
journal   which days of which series changed, in order, for other instances to catch up
deletions what users deleted, so that other instances do not bring it back
========= ==========================================================================================

Gains that users have set are in a table of their own; see :mod:`.corrections`.

All methods block on the disk: call them in a worker thread, one at a time. After an error, open the store again.
"""

from __future__ import annotations

import secrets
import sqlite3
from bisect import bisect_left
from collections.abc import Iterable, Iterator, Sequence
from contextlib import contextmanager, suppress
from dataclasses import dataclass
from functools import partial
from itertools import groupby, pairwise
from operator import lt
from pathlib import Path as FilePath
from statistics import median_low
from typing import Any, Final

import msgspec
from msgspec.structs import replace

from kvagents.framework.past.gains import REACH
from kvagents.framework.past.track import (
    AMOUNT,
    DAY,
    EMPTY,
    HOUR,
    SECOND,
    Span,
    Track,
    between,
    edges_of,
    gathered,
    merged,
    number,
    summarized,
)
from kvagents.series import corrections, pages
from kvagents.series.log import Log, frame
from kvagents.series.meaning import LINES, About, converted_flows, converted_hour, converted_track
from kvagents.series.tables import NEVER, Blocks, Hours, by_day, chained, widened
from kvagents.series.union import observed
from kvnode.core.path import Path
from kvnode.data.system.database_rescue import rescue
from kvnode.data.system.open_files import OpenFiles
from kvnode.model.units import conversion

FILE: Final = "series.sqlite"
FORMAT: Final = 2
MOST_OPEN: Final = 300_000
"""The log is compressed when it has this many points, or after a day."""
ALIVE: Final = 60 * SECOND
"""The log gets a frame at least this often, so that a crash can be dated."""
SHORTEST_GAP: Final = 90 * SECOND
"""A shorter downtime, such as a restart, is not recorded as a gap."""
CONTEXT: Final = 2 * REACH + 2
"""A point decides the gains of its neighbours, and those depend on their own neighbours."""
MONTH: Final = 31 * DAY

_FORMAT_1: Final = """
CREATE TABLE IF NOT EXISTS meta (name TEXT PRIMARY KEY, value INTEGER) WITHOUT ROWID;
CREATE TABLE IF NOT EXISTS series (id INTEGER PRIMARY KEY, path TEXT UNIQUE, about TEXT, last INTEGER, value BLOB);
CREATE TABLE IF NOT EXISTS blocks (id INTEGER PRIMARY KEY, last INTEGER, count INTEGER, data BLOB);
CREATE TABLE IF NOT EXISTS hours
    (id INTEGER PRIMARY KEY, low REAL, mean REAL, high REAL, last REAL, gain REAL, covered INTEGER);
-- Format 0 has the tables above.
ALTER TABLE series ADD floor INTEGER DEFAULT 0;
ALTER TABLE hours ADD frozen INTEGER DEFAULT 0;
CREATE TABLE journal (number INTEGER PRIMARY KEY AUTOINCREMENT, day INTEGER, series INTEGER, UNIQUE (day, series));
CREATE TABLE deletions (id TEXT PRIMARY KEY, what BLOB);
"""
_UPGRADES: Final = (_FORMAT_1, pages.TABLE)
"""The statements that lead from each format to the next."""


@dataclass
class Series:
    """One path, with the time and value of the point recorded last. Points before `floor` have expired."""

    id: int
    path: Path
    about: About
    last: int = 0
    value: Any = None
    floor: int = 0

    def summarized(self, track: Track, edges: Sequence[int]) -> list[Span]:
        """Compute statistics for a track of this series."""
        about = self.about
        amounts = about.record == AMOUNT
        return summarized(track, edges, about.wraps, dict(about.sections), amounts=amounts, kind=about.kind)


class Store:
    """The store in `folder`. Times are microseconds since 1970 UTC. Raises OSError and sqlite3.Error."""

    def __init__(self, folder: FilePath, now: int, most_open: int = MOST_OPEN) -> None:
        folder.mkdir(parents=True, exist_ok=True, mode=0o700)
        (folder / FILE).touch(mode=0o600)
        self.files: Final = OpenFiles(folder)
        self._connect()
        self.series: Final[dict[Path, Series]] = {}
        self.by_id: Final[dict[int, Series]] = {}
        self._open: Final[dict[int, tuple[list[int], list[Any]]]] = {}
        """The points in the log, in order of arrival."""
        self._paged: Final[dict[int, int]] = {}
        """For each series, how many of those points the pages know about."""
        self._count, self._most_open, self._since = 0, most_open, now
        try:
            self._load()
            self._log: Final = Log(folder, self.meta("done"), self.files)
            self.written = self.meta("written")
            self._recover(now)
        except BaseException:
            self.db.close()
            raise

    def _connect(self) -> None:
        self.db = sqlite3.connect(self.files.folder / FILE, isolation_level=None, check_same_thread=False)
        self.blocks = Blocks(self.db)
        self.hourly = Hours(self.db)
        self.corrections = corrections.Corrections(self.db, self._on_correction)
        self.pages = pages.Pages(self.db)

    def _set_up(self) -> None:
        (version,) = self.db.execute("PRAGMA user_version").fetchone()
        if version > FORMAT:
            raise sqlite3.NotSupportedError(f"it has format {version}, which needs a newer kvnode")
        for pragma in (
            "auto_vacuum = INCREMENTAL",
            "journal_mode = WAL",
            "synchronous = FULL",
            "journal_size_limit = 4194304",
        ):
            self.db.execute(f"PRAGMA {pragma}")
        if version < FORMAT:
            self.db.executescript(f"BEGIN; {''.join(_UPGRADES[version:])} PRAGMA user_version = {FORMAT}; COMMIT")
        self.db.execute(corrections.TABLE)

    def _watch_database(self) -> None:
        self.files.add(FILE)
        with suppress(FileNotFoundError):  # some file systems cannot have one
            self.files.add(f"{FILE}-wal")

    def _load(self) -> None:
        self._set_up()
        self._watch_database()
        for id, path, about, last, value, floor in self.db.execute("SELECT * FROM series"):
            meaning = msgspec.json.decode(about, type=About)
            self._register(Series(id, Path.parse(path), meaning, last, msgspec.msgpack.decode(value), floor))
        if not self.meta("id"):
            with self.transaction():
                self.set_meta("id", secrets.randbits(62) + 1)
                for series in self.series.values():
                    self.touch(series, self.blocks.days(series.id))
        if not self.meta("recounted"):  # earlier versions judged a counter's drop without what follows
            with self.transaction():
                for series in self.series.values():
                    if series.about.record == "counter":
                        self._sum_up_days(series, self.blocks.days(series.id, series.floor))
                self.set_meta("recounted", 1)

    def _recover(self, now: int) -> None:
        for old in self._log.frames():
            self.written, self._since = old.written, min(self._since, old.written)
            points = zip(old.series, [time + old.written for time in old.times], old.values, strict=True)
            self._add(point for point in points if point[0] in self.by_id)
        self.stopped = self.written
        """The time at which the previous run ended; 0 for a new store."""
        if self.written and now - self.written > SHORTEST_GAP:
            known = [series for series in self.series.values() if series.value is not None]
            self.append(now, [(series.path, observed(max(self.written, series.last + 1)), None) for series in known])

    # -- writing -----------------------------------------------------------------------------------------------

    def name(self, paths: Iterable[tuple[Path, About]]) -> None:
        """Create a series for each path, or update its meaning."""
        new = []
        for path, about in paths:
            if (series := self.series.get(path)) is None:
                new.append((path, about))
            elif (about := replace(about, sections=series.about.sections)) != series.about:
                self._redefine(series, about)
        if new:
            with self.transaction():
                for id, (path, about) in enumerate(new, max(self.by_id, default=0) + 1):
                    self._register(Series(id, path, about))
                    self.save(self.series[path])

    def _redefine(self, series: Series, about: About) -> None:
        self.compress()
        old, series.about = series.about, about
        convert = conversion(old.unit, about.unit)
        since = old.sections[-1][0] if old.sections else 0
        with self.transaction():
            if convert is not None:
                hours = [converted_hour(hour, convert) for hour in self.hourly.frozen(series.id, since)]
                self.hourly.add(series.id, hours, frozen=True, overwrite=True)
                series.value = convert(series.value)
                self.pages.rework(series.id, partial(converted_flows, since=since, convert=convert))
            elif old.unit and about.unit and old.unit != about.unit and series.last:
                series.last, series.value = series.last + 1, None
                series.about = replace(about, sections=(*old.sections, (series.last, old.unit)))
                self.put(series, Track([series.last], [None]))
            if convert is not None:
                for day in self.blocks.days(series.id, since):
                    start, end = max(day, since), day + DAY
                    track = self.blocks.exactly(series.id, start, end)
                    self.blocks.replace(series.id, start, end, converted_track(track, convert))
                    self.touch(series, [start])
            if convert is not None or old.wraps != about.wraps or (old.record == AMOUNT) != (about.record == AMOUNT):
                self._sum_up_days(series, self.blocks.days(series.id, since))
            if old.record != about.record:
                self.pages.outdate(series.id, 0, NEVER)
            self.save(series)

    def append(self, now: int, points: Sequence[tuple[Path, int, Any]]) -> None:
        """Add points of named series. They survive a crash at once, and a power cut after :meth:`sync`."""
        if not points and abs(now - self.written) < ALIVE:
            return
        rows = [(self.series[path].id, time, value) for path, time, value in points if 0 < time < NEVER]
        try:
            self._log.append(frame(now, rows))
        except FileNotFoundError:  # the folder is on its way; the rescue takes the points from memory
            if not self.files.lost():
                raise
        self.written = now
        self._add(rows)
        if self._count >= self._most_open or abs(now - self._since) >= DAY:
            self.compress()

    def sync(self) -> None:
        """Flush the log to disk."""
        self._log.sync()

    def compress(self) -> None:
        """Move the points of the log into blocks, and start a new log."""
        if self._open or self._since != self.written:
            self._empty_log()

    def _empty_log(self) -> None:
        done = self._log.turn()
        with self.transaction():
            for id in self._open:
                self.put(self.by_id[id], self.logged(id))
                self.save(self.by_id[id])
            self.set_meta("done", done)
            self.set_meta("written", self.written)
        self._open.clear()
        self._paged.clear()
        self._count, self._since = 0, self.written
        self._log.drop(done)

    def rescue(self) -> None:
        """Write the whole store under its name again, and carry on there."""
        aside = rescue(self.db, self.files.folder / FILE)
        self.db.close()
        self._connect()
        self._set_up()
        self._log.supersede(aside)
        self._empty_log()
        self._watch_database()

    def close(self) -> None:
        """Close the files."""
        try:
            self._log.sync()
        finally:
            self._log.close()
            self.db.close()
            self.files.clear()

    # -- reading -----------------------------------------------------------------------------------------------

    def read(self, path: Path, start: int, end: int, most: int | None = None) -> Track:
        """Return at least the points of a period and the one before it. With `most`, later points may be missing."""
        series = self.series.get(path)
        if series is None:
            return EMPTY
        logged = between(self.logged(series.id), 0, end + 1)
        if self._is_enough(series, logged, bisect_left(logged.times, start) - CONTEXT):
            return between(logged, logged.times[bisect_left(logged.times, start) - CONTEXT], NEVER)
        stored = self.blocks.read(series.id, start, end, most)
        if not logged.times:
            return stored
        return (merged if stored.times and stored.times[-1] >= logged.times[0] else chained)([stored, logged])

    def explained(self, series: Series, start: int, end: int, changes: int = CONTEXT) -> Track:
        """Return the points of a period, and the readings on either side that decide a counter's gains in it."""
        logged = self.logged(series.id)
        track = widened(logged, start, end, changes)
        if not (track.times and self._is_enough(series, logged, bisect_left(logged.times, track.times[0]) - 1)):
            stored = self.blocks.around(series.id, start, end, changes)
            is_mixed = stored.times and track.times and stored.times[-1] >= track.times[0]
            track = (merged if is_mixed else chained)([stored, track])
        return _with_context(track, start, end) if changes == CONTEXT else widened(track, start, end, changes)

    def _is_enough(self, series: Series, logged: Track, at: int) -> bool:
        """Return True if the log has a point at this position, and the blocks have none from then on."""
        return at >= 0 and self.blocks.last(series.id) < logged.times[at]

    def logged(self, id: int) -> Track:
        """Return the points of a series that are not in a block yet."""
        track = Track(*self._open.get(id, EMPTY))
        return track if all(map(lt, track.times, track.times[1:])) else merged([track])

    def first(self, series: Series) -> int | None:
        """Return the approximate start of a series, or None if it is empty."""
        stored, (logged, _) = self.hourly.first(series.id), self._open.get(series.id, EMPTY)
        return min([*logged, *([] if stored is None else [stored])], default=None)

    def hours(self, path: Path, start: int, end: int, now: int) -> list[Span]:
        """Return statistics for the local hours that overlap the period. The current hour ends at `now`."""
        series = self.series[path]
        edges = edges_of(start, end, "hour")
        revised = self._revised(series, edges[0], edges[-1], now)
        edges[-1] = max(min(edges[-1], now), edges[-2])
        return [revised.get(hour.start, hour) for hour in self.hourly.read(series.id, edges)]

    def spans(self, path: Path, edges: Sequence[int], now: int) -> list[Span]:
        """Return statistics between `edges`. An hour belongs to the interval in which it begins."""
        series = self.series[path]
        since = max(edges[0], self.first(series) or 0)
        until = min(edges[-1], now)
        if since >= until:
            return gathered([], edges)
        first = edges_of(since, since, "hour")[0]

        def on_hour(time: int) -> int:
            return time + (first - time) % HOUR

        revised = self._revised(series, first, on_hour(until), now)
        cuts = {on_hour(edge) for edge in edges if first < edge < until} | {first, on_hour(until)}
        cuts.update(revised, (start + HOUR for start in revised))
        parts = self.hourly.summaries(series.id, sorted(cuts), series.about.kind)
        return gathered([revised.get(part.start, part) for part in parts], edges, series.about.kind)

    def _revised(self, series: Series, start: int, end: int, now: int) -> dict[int, Span]:
        """Return the hours between two whole hours that differ from their rows, through the log or a correction."""
        revised = {hour.start: hour for hour in self._hours_with_log(series, start, end, now)}
        for time, gain in self.corrections.gains(str(series.path), series.about.unit, start, end).items():
            begin = _hour_of(time, start)
            hour = revised.get(begin) or self.hourly.one(series.id, begin)
            if hour.mean is not None:  # an hour whose data was deleted stays empty
                revised[begin] = hour._replace(gain=gain)
        return revised

    def _hours_with_log(self, series: Series, start: int, end: int, now: int) -> Iterator[Span]:
        """Yield the hours since the log began, and those of the changes before, whose gains it may decide."""
        changed = self._logged_since(series, now)
        wanted = set(range(max(_hour_of(changed - 1, start), start), end, HOUR))
        if series.id in self._open:
            times, values = between(self.explained(series, changed, changed, REACH), 0, changed)
            changes = (next(group) for _, group in groupby(range(len(times)), values.__getitem__))
            wanted.update(begin for at in changes if start <= (begin := _hour_of(times[at] - 1, start)) < end)
        if not wanted:
            return
        last = max(wanted)
        edges = [*sorted(wanted | {begin + HOUR for begin in wanted - {last}}), max(min(last + HOUR, now), last)]
        frozen = {hour.start for hour in self.hourly.frozen(series.id, edges[0], edges[-1])}
        for hour in series.summarized(self.explained(series, edges[0], edges[-1]), edges):
            if hour.start in wanted and hour.end >= changed:
                yield hour
            elif hour.start in wanted and hour.start not in frozen:
                yield self.hourly.one(series.id, hour.start)._replace(gain=hour.gain)

    def _logged_since(self, series: Series, now: int) -> int:
        """Return the time of the first point in the log, or else `now`."""
        changed = min([now, *self.logged(series.id).times[:1]])
        if changed < now - 2 * DAY:  # a very late point: do not recompute everything since
            self.compress()
            return now
        return changed

    def expired_hours(self, series: Series, start: int, end: int, now: int) -> list[Span]:
        """Return the past hours that overlap a period, and whose points are gone."""
        until = min([now, *self.logged(series.id).times[:1]])
        return [hour for hour in self.hourly.expired(series.id, edges_of(start, end, "hour")) if hour.end <= until]

    def corrected_hours(self, series: Series, start: int, end: int, now: int) -> list[Span]:
        """Return the hours that overlap a period, and whose gain a user has set."""
        times = self.corrections.gains(str(series.path), series.about.unit, start - HOUR + 1, min(end, now))
        return [self.hours(series.path, time, time + 1, now)[0] for time in times]

    def outdate_by_log(self, series: Series, now: int) -> None:
        """Mark the pages as outdated as far as new points in the log bear on them."""
        times, _ = self._open.get(series.id, EMPTY)
        changed = min(times[self._paged.get(series.id, 0) :], default=None)
        if changed is None:
            return
        if changed < now - 2 * DAY:  # a very late point, as above
            self.compress()
            return
        self._paged[series.id] = len(times)
        if series.about.record == "counter":
            changed = min(changed, *self.explained(series, changed, changed, REACH).times[:1])
        self.pages.outdate(series.id, changed - 1, NEVER)

    def _on_correction(self, correction: corrections.Correction) -> None:
        if series := self.series.get(Path.parse(correction.path)):
            self.pages.outdate(series.id, correction.start, correction.start + HOUR)

    def size(self) -> int:
        """Return the number of bytes in use in the database."""
        query = "SELECT (page_count - freelist_count) * page_size FROM pragma_page_count, pragma_freelist_count, "
        return int(self.db.execute(query + "pragma_page_size").fetchone()[0])

    def meta(self, name: str) -> int:
        """Return a named number, or 0 if it was never set."""
        row = self.db.execute("SELECT value FROM meta WHERE name = ?", (name,)).fetchone()
        return row[0] if row else 0

    # -- within a transaction ----------------------------------------------------------------------------------

    @contextmanager
    def transaction(self) -> Iterator[None]:
        """Run the block in a transaction."""
        self.db.execute("BEGIN IMMEDIATE")
        with self.db:
            yield
            while self.hourly.changed:
                id, (start, end) = self.hourly.changed.popitem()
                following = self.hourly.first(id, end)  # the last value holds into that hour
                self.pages.outdate(id, start, NEVER if following is None else following + HOUR)

    def put(self, series: Series, track: Track) -> int:
        """Merge points into the blocks; returns how many of them are new."""
        added, days = 0, []
        for part in by_day(track):
            start, end = part.times[0], part.times[-1] + 1
            old = self.blocks.exactly(series.id, start, end)
            new = merged([old, part]) if old.times else part
            if new != old:
                self.blocks.replace(series.id, start, end, new)
                days.append((start, end))
            added += len(new.times) - len(old.times)
        self.touch(series, [start for start, _ in days])
        self._sum_up_periods(series, days)
        return added

    def rewrite(self, series: Series, start: int, end: int, track: Track) -> None:
        """Replace the points of a period within one UTC day, and recompute the hours that depend on them."""
        self.blocks.replace(series.id, start, end, track)
        self.touch(series, [start])
        self._sum_up(series, start, end)

    def touch(self, series: Series, times: Iterable[int]) -> None:
        """Note in the journal that the days of these times have changed. A local hour may begin the day before."""
        days = {start // DAY for time in times for start in (time, edges_of(time, time, "hour")[0])}
        rows = [(day, series.id) for day in sorted(days)]
        self.db.executemany("INSERT OR REPLACE INTO journal (day, series) VALUES (?, ?)", rows)

    def save(self, series: Series) -> None:
        """Write the row of a series."""
        about, value = msgspec.json.encode(series.about).decode(), msgspec.msgpack.encode(series.value)
        row = (series.id, str(series.path), about, series.last, value, series.floor)
        self.db.execute("INSERT OR REPLACE INTO series VALUES (?, ?, ?, ?, ?, ?)", row)

    def set_meta(self, name: str, value: int) -> None:
        """Set a named number."""
        self.db.execute("INSERT OR REPLACE INTO meta VALUES (?, ?)", (name, value))

    def _sum_up_days(self, series: Series, days: Iterable[int]) -> None:
        self._sum_up_periods(series, [(day, day + DAY) for day in days])

    def _sum_up_periods(self, series: Series, periods: Iterable[tuple[int, int]]) -> None:
        """Recompute periods in order of time, up to a month in one go."""
        months: dict[int, tuple[int, int]] = {}
        for start, end in periods:
            months[start // MONTH] = months.get(start // MONTH, (start, end))[0], end
        for start, end in months.values():
            self._sum_up(series, start, end)

    def _sum_up(self, series: Series, start: int, end: int) -> None:
        """Recompute the hours of a period, and those of the points nearby."""
        if series.about.record == LINES:
            return
        first, *_, last = edges_of(max(start - 1, 0), end, "hour")
        self.hourly.remove(series.id, first, last)
        track = self.blocks.around(series.id, first, last, CONTEXT)
        near = between(widened(track, start, end, REACH), min(series.floor, first), NEVER).times
        wanted = _hours_of(sorted({*near, *between(track, first, last + 1).times}))
        if not wanted:
            return
        edges = sorted({edge for hour in wanted for edge in hour})
        if edges[0] < first or edges[-1] > last:
            track = self.blocks.around(series.id, edges[0], edges[-1], CONTEXT)
        track = _with_context(track, edges[0], edges[-1])
        times = track.times
        for hour in series.summarized(track, edges):
            if hour[:2] in wanted:
                has_points = bisect_left(times, hour.start) < bisect_left(times, hour.end)
                self.hourly.remove(series.id, hour.start, hour.end, unknown_too=has_points)
                if hour.gain or has_points:
                    self.hourly.add(series.id, [hour])

    def _register(self, series: Series) -> None:
        self.series[series.path] = self.by_id[series.id] = series

    def _add(self, points: Iterable[tuple[int, int, Any]]) -> None:
        for id, time, value in points:
            times, values = self._open.setdefault(id, ([], []))
            times.append(time)
            values.append(value)
            self._count += 1
            series = self.by_id[id]
            series.last, series.value = time, value


def _with_context(track: Track, start: int, end: int) -> Track:
    """Cut a track to a period and the readings that explain it. It must not begin with a glitch, hence the median."""
    track = widened(track, start, end, CONTEXT)
    earlier = zip(*between(track, 0, start), strict=True)
    readings: dict[float, int] = {}
    for time, value in earlier:
        if number(value) is not None:
            readings.setdefault(value, time)
    if len(readings) < REACH:
        return track
    return between(track, readings[median_low(list(readings)[:5])], NEVER)


def _hour_of(time: int, whole_hour: int) -> int:
    """Return the start of the hour that a time is in, given the start of any other."""
    return time - (time - whole_hour) % HOUR


def _hours_of(times: Iterable[int]) -> set[tuple[int, int]]:
    """Return the start and end of the local hours that these ascending times are in, or close."""
    hours: set[tuple[int, int]] = set()
    end = 0
    for time in times:
        if time >= end:
            edges = edges_of(time - 1, time + 1, "hour")
            hours.update(pairwise(edges))
            end = edges[-1]
    return hours

"""Edits of stored data: imports, corrections, moves, deletions and expiry. These functions block."""

from __future__ import annotations

from collections.abc import Sequence
from typing import Any, Final

import msgspec
from msgspec.structs import replace

from kvagents.framework import Failed
from kvagents.framework.past.track import (
    DAY,
    EMPTY,
    HOUR,
    SECOND,
    Span,
    Track,
    between,
    edges_of,
    merged,
    number,
    with_held,
)
from kvagents.series import metering
from kvagents.series.corrections import Correction
from kvagents.series.meaning import converted_hour, converted_quarter, converted_track
from kvagents.series.store import Series, Store
from kvagents.series.tables import NEVER
from kvnode.core.path import Path
from kvnode.model.units import conversion

SAMPLES: Final = 5
"""How many points the preview of a deletion shows."""
SEAM: Final = 90 * SECOND
"""A value that is back this soon after it has moved to another path has had no gap."""


class Deletion(msgspec.Struct, frozen=True):
    """Points of a period to delete: all of them, or only those beyond a limit."""

    id: str
    path: str
    start: int
    end: int
    above: float | None = None
    below: float | None = None

    @property
    def is_total(self) -> bool:
        """True if all values in the period are deleted."""
        return self.above is None and self.below is None

    def hits(self, time: int, value: Any) -> bool:
        """Return True if this point is to be deleted."""
        if not self.start <= time < self.end or value is None:
            return False
        if self.is_total or number(value) is None:
            return self.is_total
        return (self.above is not None and value > self.above) or (self.below is not None and value < self.below)

    def hits_hour(self, hour: Span) -> bool:
        """Return True if this frozen hour is to be deleted."""
        time = min(max(hour.start, self.start), hour.end - 1)
        return self.hits(time, hour.low) or self.hits(time, hour.high)

    def applied(self, track: Track) -> Track:
        """Return the remainder of a track. A deleted period becomes a gap; a deleted spike just disappears."""
        points = list(zip(*track, strict=True))
        kept = [point for point in points if not self.hits(*point)]
        gap = [point[0] for point in points if self.is_total and self.hits(*point)][:1]
        return merged([Track([time for time, _ in kept], [value for _, value in kept]), Track(gap, [None] * len(gap))])


def unknown_hour(start: int) -> Span:
    """Return the statistics of an hour without data."""
    return Span(start, start + HOUR, low=None, mean=None, high=None, last=None, gain=0.0, covered=0)


def insert(
    store: Store,
    path: Path,
    unit: str | None,
    track: Track,
    hours: Sequence[Span] = (),
    quarters: metering.ByHour | None = None,
) -> tuple[int, int]:
    """Import points and hours into a named series; returns how many of each are new."""
    series = store.series[path]
    quarters = quarters or {}
    if (convert := conversion(unit, series.about.unit)) is not None:
        track, hours = converted_track(track, convert), [converted_hour(hour, convert) for hour in hours]
        quarters = {start: [converted_quarter(one, convert) for one in four] for start, four in quarters.items()}
    elif unit and series.about.unit not in (None, unit):
        raise Failed("bad_value", f"{path} is recorded in {series.about.unit}, and {unit} cannot be converted to that")
    store.compress()
    with store.transaction():
        new_hours = add_hours(store, series, hours, quarters)
        new_points = store.put(series, track)
        refresh(store, series)
    return new_points, new_hours


def add_hours(store: Store, series: Series, hours: Sequence[Span], quarters: metering.ByHour) -> int:
    """Add hours whose points are gone, where the series has none. Call it in a transaction."""
    new = [hour for hour in hours if hour.start in quarters and store.hourly.first(series.id, hour.start) != hour.start]
    metering.adopt(store, series, {hour.start: quarters[hour.start] for hour in new})
    added = store.hourly.add(series.id, hours, frozen=True) if hours else 0
    if added:
        store.touch(series, [hour.start for hour in hours])
    return added


def refresh(store: Store, series: Series) -> None:
    """Look up the newest point after an edit. Call it in a transaction."""
    times, values = store.blocks.read(series.id, NEVER, NEVER)
    series.last, series.value = (times[-1], values[-1]) if times else (0, None)
    store.save(series)


def deletions(store: Store) -> list[Deletion]:
    """Return all deletions that this store has applied."""
    return [msgspec.msgpack.decode(row[0], type=Deletion) for row in store.db.execute("SELECT what FROM deletions")]


def delete(store: Store, deletion: Deletion, *, dry: bool = False) -> dict[str, Any]:
    """Carry out a deletion, or only preview it; returns the numbers of points and hours, and the first points."""
    store.compress()
    series = store.series.get(Path.parse(deletion.path))
    found: dict[str, Any] = {"points": 0, "hours": 0, "samples": []}
    with store.transaction():
        if not dry:
            row = (deletion.id, msgspec.msgpack.encode(deletion))
            store.db.execute("INSERT OR IGNORE INTO deletions VALUES (?, ?)", row)
        if series is None:
            return found
        for day in store.blocks.days(series.id, deletion.start, deletion.end):
            track = store.blocks.exactly(series.id, day, day + DAY)
            hit = [list(point) for point in zip(*track, strict=True) if deletion.hits(*point)]
            found["points"] += len(hit)
            found["samples"] = (found["samples"] + hit)[:SAMPLES]
            if hit and not dry:
                store.rewrite(series, day, day + DAY, deletion.applied(track))
        hours = [unknown_hour(hour.start) for hour in store.hourly.frozen(series.id) if deletion.hits_hour(hour)]
        found["hours"] = len(hours)
        if not dry:
            store.hourly.add(series.id, hours, frozen=True, overwrite=True)
            if deletion.is_total and deletion.start <= (store.first(series) or 0):  # no gap is needed at the beginning
                store.blocks.replace(series.id, 0, deletion.end, EMPTY)
                end = NEVER if series.last < deletion.end else deletion.end - HOUR
                store.hourly.remove(series.id, 0, end, frozen_too=True)
                store.pages.drop(series.id, end)
            if deletion.is_total:
                for one in store.corrections.read(deletion.path):
                    if deletion.start <= one.start < deletion.end:
                        store.corrections.add(replace(one, gain=None, made=one.made + 1))
            refresh(store, series)
    return found


def correct(store: Store, path: Path, time: int, gain: float | None, made: int, now: int) -> dict[str, Any]:
    """Set the gain of the hour that `time` is in, or with None compute it again. Returns the change."""
    hour = store.hours(path, time, time + 1, now)[0] if path in store.series and time < now else None
    if hour is None or hour.mean is None:
        raise Failed("bad_value", f"{path} has no value in that hour; a gap is booked to the hour of the next reading")
    unit = store.series[path].about.unit
    made = max([made, *(one.made + 1 for one in store.corrections.read(str(path)))])
    store.corrections.add(Correction(str(path), hour.start, gain, unit, made))
    after = store.hours(path, time, time + 1, now)[0].gain
    return {"start": hour.start, "before": hour.gain, "gain": after, "unit": unit}


def rename(store: Store, deletion: Deletion, to: Path) -> None:
    """Merge a series into the one at `to`, then carry out its deletion. After a crash it can be repeated."""
    store.compress()
    old = store.series[Path.parse(deletion.path)]
    if to not in store.series:
        store.name([(to, old.about)])
    frozen = store.hourly.frozen(old.id)
    insert(store, to, old.about.unit, EMPTY, frozen, metering.quarters_in(store, old, frozen))
    new = store.series[to]
    end_of_old = _end_of(store, old)
    resumed = _resumed(store, new, end_of_old)
    days = store.blocks.days(old.id)
    for month in (days[at : at + 31] for at in range(0, len(days), 31)):
        start, end = month[0], month[-1] + DAY
        if resumed is not None:
            end = min(end, end_of_old)
        insert(store, to, old.about.unit, store.blocks.exactly(old.id, start, end))
    if resumed is not None:
        _join(store, new, end_of_old, resumed)
    for correction in store.corrections.read(deletion.path):
        store.corrections.add(replace(correction, path=str(to)))
    delete(store, replace(deletion, end=max(deletion.end, old.last + 1)))


def _end_of(store: Store, series: Series) -> int:
    """Return the time at which the last gap of a series began, if it has not ended. Otherwise return NEVER."""
    end = NEVER
    times, values = store.blocks.read(series.id, series.last - SEAM, NEVER)
    for time, value in zip(reversed(times), reversed(values), strict=True):
        if value is not None:
            break
        end = time
    return end


def _resumed(store: Store, series: Series, seam: int) -> int | None:
    """Return the time of the last value that a series has up to SEAM after `seam`. None if it then has none."""
    if seam == NEVER:
        return None
    points = zip(*with_held(store.blocks.read(series.id, seam, seam + SEAM), seam, seam + SEAM), strict=True)
    return max((max(time, seam) for time, value in points if value is not None), default=None)


def _join(store: Store, series: Series, start: int, end: int) -> None:
    """Remove the gaps that begin in a period."""
    with store.transaction():
        for day in store.blocks.days(series.id, start, end):
            points = zip(*store.blocks.exactly(series.id, day, day + DAY), strict=True)
            kept = {time: value for time, value in points if value is not None or not start <= time < end}
            store.rewrite(series, day, day + DAY, Track(list(kept), list(kept.values())))
        refresh(store, series)


def expire(store: Store, series: Series, before: int) -> None:
    """Drop the points of whole days before a time, except the value that still held then. Hours stay."""
    if before < DAY:
        return
    cutoff = edges_of(before - before % DAY, before, "hour")[0]
    if store.blocks.size(series.id, 0, cutoff)[0] <= 2:
        return
    metering.preserve(store, series, cutoff)
    times, values = between(store.blocks.read(series.id, cutoff, cutoff), 0, cutoff)
    last = max((at for at, value in enumerate(values) if value is not None), default=len(values) - 1)
    kept = slice(last, last + 2)  # a counter needs its reading before a gap
    with store.transaction():
        store.hourly.freeze(series.id, cutoff)
        store.blocks.replace(series.id, 0, cutoff, Track(times[kept], values[kept]))
        series.floor = max(series.floor, cutoff)
        store.save(series)


def shrink(store: Store, max_bytes: int, now: int) -> int | None:
    """Drop the oldest points, then the oldest hours, until the store fits. Return the cutoff time, if any."""
    cutoff = None
    if store.size() > max_bytes:
        for day in sorted({day for id in store.by_id for day in store.blocks.days(id) if day + DAY <= now}):
            if store.size() <= max_bytes:
                break
            cutoff = day + DAY
            for series in store.series.values():
                expire(store, series, cutoff)
    while store.size() > max_bytes:
        oldest = min((first for id in store.by_id if (first := store.hourly.first(id)) is not None), default=now)
        cutoff = cutoff or oldest
        if oldest + 8 * DAY > now:
            break
        with store.transaction():
            for id in store.by_id:
                store.hourly.remove(id, 0, oldest + 7 * DAY, frozen_too=True)
                store.pages.drop(id, oldest + 7 * DAY)
            store.db.execute("DELETE FROM journal WHERE day < ?", (oldest // DAY + 7,))
    if cutoff is not None:
        store.db.executescript("PRAGMA incremental_vacuum")
    return cutoff

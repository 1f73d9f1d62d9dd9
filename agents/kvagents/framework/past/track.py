"""The values of one path over time, aggregated by hour, day or plot column. Pure.

A track has points in order of time. A value holds until the next point; None means that it is unknown from there on.
Times are whole microseconds since 1970 UTC. The last three digits only order writes within one millisecond.

A counter that decreases was reset, replaced or misread: see :mod:`.gains`.
"""

from __future__ import annotations

from bisect import bisect_left, bisect_right
from collections.abc import Container, Iterable, Iterator, Sequence
from datetime import datetime, timedelta, tzinfo
from itertools import chain, pairwise
from operator import sub
from typing import Any, Final, Literal, NamedTuple, TypeVar

from kvagents.framework.past.gains import TrackChange, increases
from kvnode.model.kinds import weighted_mean

SECOND: Final = 1_000_000
HOUR: Final = 3_600 * SECOND
DAY: Final = 24 * HOUR
AMOUNT: Final = "amount"
"""The record type of an imported series whose values are quantities per period, such as kWh per quarter of an hour."""

T = TypeVar("T")
By = Literal["hour", "day", "week", "month", "year"]
_STRIDES: Final = {"day": timedelta(1), "week": timedelta(7), "month": timedelta(31), "year": timedelta(366)}
"""From the first day of a period to a day of the next."""
NO_NUMBERS: Final = frozenset((str, type(None)))
"""The types of values that a plot or a mean leaves out."""


class Track(NamedTuple):
    """The points of one path."""

    times: Sequence[int]
    values: Sequence[Any]


EMPTY: Final = Track((), ())


class Span(NamedTuple):
    """Statistics for an interval, such as an hour. They are None if there is no data."""

    start: int
    end: int
    low: float | None
    mean: float | None
    """The time-weighted mean."""
    high: float | None
    last: float | None
    """The value at the end of the interval, or None if unknown."""
    gain: float
    """The increase of a counter."""
    covered: int
    """The time for which the value was known."""


def micros(time: datetime) -> int:
    """Convert a time to microseconds, as tracks use."""
    return round(time.timestamp() * 1_000) * 1_000


def clipped(track: Track, start: int, end: int) -> Track:
    """Return the points in [`start`, `end`), beginning with one at `start` for the value in effect then."""
    if end <= start:
        return EMPTY
    times, values = track
    first, last = bisect_left(times, start), bisect_left(times, end)
    held = None if first == 0 else values[first - 1]
    if held is None or (first < len(times) and times[first] == start):
        return Track(times[first:last], values[first:last])
    return Track([start, *times[first:last]], [held, *values[first:last]])


def between(track: Track, start: int, end: int) -> Track:
    """The points from `start` up to, but not including, `end`."""
    first, last = bisect_left(track.times, start), bisect_left(track.times, end)
    return Track(track.times[first:last], track.values[first:last])


def with_held(track: Track, start: int, end: int) -> Track:
    """Like :func:`between`, beginning with the point that held at `start`."""
    at = bisect_right(track.times, start)
    return between(track, track.times[at - 1] if at else start, end)


def merged(tracks: Iterable[Track]) -> Track:
    """Merge tracks in time order. For equal times, the last point wins."""
    points: dict[int, Any] = {}
    for track in tracks:
        points.update(zip(*track, strict=True))
    times = sorted(points)
    return Track(times, [points[time] for time in times])


def interleaved(tracks: Iterable[Track], items: Iterable[Iterable[T]]) -> Iterator[T]:
    """Given an item for each point of each track, return all in time order. For equal times, the tracks take turns."""
    times = list(chain.from_iterable(track.times for track in tracks))
    return map(list(chain.from_iterable(items)).__getitem__, sorted(range(len(times)), key=times.__getitem__))


def number(value: Any) -> float | None:
    """Convert a value to a number for plotting and averaging; None for text."""
    return None if isinstance(value, str) else value


def summarized(
    track: Track,
    edges: Sequence[int],
    wraps: float | None = None,
    restarts: Container[int] = (),
    *,
    amounts: bool = False,
    counts: bool = True,
    kind: str | None = None,
) -> list[Span]:
    """Statistics for each interval between `edges`. Points before the first edge give the value that held there.

    A meter reading exactly on an edge closes the interval before it. Nothing is counted across a gap whose time is in
    `restarts`. With `amounts`, each value is the gain of the period that begins at its time. Unless it `counts`, all
    gains are 0.
    """
    times, values = track
    has_gaps = not NO_NUMBERS.isdisjoint(map(type, values))
    if has_gaps:
        values = list(map(number, values))
    gains: list[float] = []
    if counts:
        gains = [value or 0.0 for value in values] if amounts else _gains(times, values, wraps, restarts)
    at = bisect_right(times, edges[0])
    spans: list[Span] = []
    for start, end in pairwise(edges):
        stop, following = bisect_left(times, end, at), bisect_right(times, end, at)
        held = [values[at - 1] if at else None, *values[at:stop]]
        last, limits = held[-1], [start, *times[at:stop], end]
        lengths = list(map(sub, limits[1:], limits))
        known: list[Any] = held
        if held[0] is None or (has_gaps and None in held):
            lengths = [length for length, value in zip(lengths, held, strict=True) if value is not None]
            known = [value for value in held if value is not None]
        covered, low, high = sum(lengths), min(known, default=None), max(known, default=None)
        mean = weighted_mean(kind, known, lengths) if covered and low != high else high
        gain = sum(gains[bisect_left(times, start) : stop] if amounts else gains[at:following], 0.0)
        spans.append(Span(start, end, low, mean, high, last, gain, covered))
        at = following
    return spans


def _gains(times: Sequence[int], values: Sequence[Any], wraps: float | None, restarts: Container[int]) -> list[float]:
    """Return each reading's contribution to a counter's total."""
    sections: list[list[TrackChange]] = [[]]
    last = None
    for at, (time, value) in enumerate(zip(times, values, strict=True)):
        if value is None:
            if time in restarts:
                sections.append([])
                last = None
        elif value != last:
            sections[-1].append(TrackChange(value, time, at))
            last = value
    gains = [0.0] * len(times)
    for readings in sections:
        for at, step in increases(readings, wraps):
            gains[at] = step
    return gains


def joined(spans: Sequence[Span], start: int, end: int, kind: str | None = None) -> Span:
    """Combine spans into one, such as hours into a day."""
    known = [span for span in spans if span.mean is not None]
    if not known:
        gain = sum((span.gain for span in spans), 0.0)
        return Span(start, end, low=None, mean=None, high=None, last=None, gain=gain, covered=0)
    covered = sum(span.covered for span in known)
    means, weights = [span.mean or 0.0 for span in known], [span.covered for span in known]
    return Span(
        start,
        end,
        min(span.low for span in known if span.low is not None),
        weighted_mean(kind, means, weights) if covered else known[-1].mean,
        max(span.high for span in known if span.high is not None),
        spans[-1].last,
        sum(span.gain for span in spans),
        covered,
    )


def gathered(hours: Sequence[Span], edges: Sequence[int], kind: str | None = None) -> list[Span]:
    """Combine hourly statistics into the intervals between `edges`."""
    starts = [hour.start for hour in hours]
    found = []
    for start, end in pairwise(edges):
        group = hours[bisect_left(starts, start) : bisect_left(starts, end)]
        if len(group) == 1:
            found.append(Span(start, *group[0][1:]))
        else:
            found.append(joined(group, start, group[-1].end if group else end, kind))
    return found


def edges_of(start: int, end: int, by: By, zone: tzinfo | None = None, *, clips: bool = False) -> list[int]:
    """Return the boundaries of the local hours, days, weeks, months or years covering `start` to `end`.

    The end of the last one is included. A day has 23 or 25 hours when clocks change. With `clips`, the first and
    the last have only the hours that the period touches.
    """
    if clips:
        outer = [edges_of(time, time, "hour") for time in (start, max(end - 1, start))]
        return [outer[0][0], *edges_of(start, end, by, zone)[1:-1], outer[1][1]]
    local = datetime.fromtimestamp(start / SECOND, zone)
    begin = local.replace(minute=0, second=0, microsecond=0)
    if by == "hour":
        first = start - (local - begin) // timedelta(microseconds=1)
        hours = max(-(-(end - first) // HOUR), 1)
        return [first + number * HOUR for number in range(hours + 1)]
    begin = _first_day(begin.replace(hour=0, fold=0), by)
    edges = [micros(begin)]
    while edges[-1] < end or len(edges) < 2:
        begin = _first_day(begin + _STRIDES[by], by)  # calendar days, even across a clock change
        edges.append(micros(begin))
    return edges


def _first_day(day: datetime, by: By) -> datetime:
    if by == "day":
        return day
    if by == "week":
        return day - timedelta(days=day.weekday())
    return day.replace(day=1, month=1 if by == "year" else day.month)

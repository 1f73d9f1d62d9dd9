"""Downsamples a track for plotting without losing spikes. Pure."""

from __future__ import annotations

from bisect import bisect_right
from collections.abc import Sequence
from dataclasses import dataclass
from itertools import chain, compress, pairwise
from typing import Final

from kvagents.framework.past.track import NO_NUMBERS, SECOND, Span, Track, clipped, summarized

MOST: Final = 5_000
"""The maximum number of points in one reply."""


@dataclass(frozen=True, slots=True)
class Points:
    """The history of one path for a plot. Times are seconds since 1970 UTC.

    If there are fewer points than requested, they are the recorded ones, and `low`, `mean` and `high` are equal.
    Otherwise each summarizes the time until the next. A value holds until the next point or gap. True counts as 1,
    false as 0.
    """

    times: Sequence[float]
    low: Sequence[float]
    mean: Sequence[float]
    high: Sequence[float]
    unit: str | None = None
    gaps: Sequence[tuple[float, float]] = ()
    """The start and end of each interval without data."""
    kind: str | None = None
    """The meaning of the value, a name from :mod:`kvnode.model.kinds`."""
    record: str = "gauge"
    """``gauge``, ``counter``, or ``state`` for booleans."""


def points_of(
    track: Track,
    start: int,
    end: int,
    most: int,
    unit: str | None = None,
    kind: str | None = None,
    record: str = "gauge",
) -> Points:
    """Downsample a track between two times to at most `most` points."""
    found = clipped(track, start, end)
    types = set(map(type, found.values))
    if bool in types:
        record = "state"
    gaps = _gaps(found if types & NO_NUMBERS else Track(found.times[:1], found.values[:1]), start, end)
    if len(found.times) <= most:
        known = [
            (time / SECOND, float(value))
            for time, value in zip(*found, strict=True)
            if value is not None and not isinstance(value, str)
        ]
        times, values = [time for time, _ in known], [value for _, value in known]
        return Points(times, values, values, values, unit, gaps, kind, record)
    edges = [start + (end - start) * at // most for at in range(most + 1)]
    spans = summarized(found, edges, counts=False, kind=kind)
    if len(gaps) > most:  # too many to draw: only empty columns count
        return points_of_spans(spans, unit, kind, record)
    begins, ends = [gap[0] for gap in gaps], [round(gap[1] * SECOND) for gap in gaps]
    for at, span in enumerate(spans):  # no point may lie in a gap
        gap = bisect_right(begins, span.start / SECOND) - 1
        if gap >= 0 and span.start < ends[gap] < span.end:
            spans[at] = span._replace(start=ends[gap])
    return points_of_spans(spans, unit, kind, record, gaps=gaps)


def points_of_spans(
    spans: Sequence[Span],
    unit: str | None,
    kind: str | None,
    record: str,
    *,
    gaps: Sequence[tuple[float, float]] | None = None,
) -> Points:
    """Convert spans to points. Without `gaps`, unknown spans become the gaps."""
    known = [span for span in spans if span.mean is not None]
    if gaps is None:
        gaps = _joined_gaps([(span.start, span.end) for span in spans if span.mean is None])
    return Points(
        [span.start / SECOND for span in known],
        [span.low or 0.0 for span in known],
        [span.mean or 0.0 for span in known],
        [span.high or 0.0 for span in known],
        unit,
        gaps,
        kind,
        record,
    )


def _gaps(track: Track, start: int, end: int) -> list[tuple[float, float]]:
    times, values = track
    unknown = [] if times and times[0] == start else [(start, times[0] if times else end)]
    is_unknown = map(NO_NUMBERS.__contains__, map(type, values))
    unknown += compress(pairwise(chain(times, [end])), is_unknown)
    return _joined_gaps(unknown)


def _joined_gaps(gaps: Sequence[tuple[int, int]]) -> list[tuple[float, float]]:
    joined: list[tuple[int, int]] = []
    for start, end in gaps:
        if joined and joined[-1][1] == start:
            joined[-1] = (joined[-1][0], end)
        elif start < end:
            joined.append((start, end))
    return [(start / SECOND, end / SECOND) for start, end in joined]

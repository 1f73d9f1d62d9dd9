"""Turns timestamped samples into a forecast with equal steps. Pure; times are Unix seconds."""

from __future__ import annotations

import math
from collections.abc import Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass
from datetime import UTC, datetime, tzinfo
from itertools import pairwise, takewhile
from statistics import median_low
from typing import Any, Final, Literal, NamedTuple

from kvagents.framework import Failed, shown

Timing = Literal["start", "end", "instant"]
"""The meaning of a timestamp: the start or the end of the period that its value covers, or a point on a curve."""

MAX_SLOTS: Final = 10_000
GAP_FACTOR: Final = 1.5
"""A distance between samples that exceeds both neighbouring distances by this factor is a gap."""
MAX_BRIDGED_S: Final = 3 * 3600
"""A gap up to this long, or of a single sample, is bridged by a straight line."""
_EARLIEST_S, _LATEST_S = 1e9, 1e10


@dataclass(frozen=True, slots=True)
class Forecast:
    """``values[n]`` is the mean of the `step` seconds that begin at ``start + n * step``."""

    start: int
    step: int
    values: tuple[float, ...]

    @property
    def end(self) -> int:
        """The time at which it runs out."""
        return self.start + self.step * len(self.values)

    def at(self, time: float) -> float | None:
        """The value for this time, or None outside the forecast."""
        index = int((time - self.start) // self.step)
        return self.values[index] if 0 <= index < len(self.values) else None

    def as_value(self) -> dict[str, Any]:
        """The form that is stored in the tree."""
        return {"start": datetime.fromtimestamp(self.start, UTC), "step": self.step, "values": list(self.values)}


class _Segment(NamedTuple):
    """A straight piece of the curve."""

    start: int
    end: int
    first: float
    last: float


def parse_times(stamps: Iterable[Any], zone: tzinfo | None) -> Iterator[int]:
    """Parse ISO 8601, Unix seconds or Unix milliseconds. Raises :class:`Failed`."""
    stamps = list(stamps)
    times = list(_parse_oldest_first(stamps, zone))
    if times and times[0] > times[-1]:  # the order tells the two halves of a repeated hour apart
        return reversed(list(_parse_oldest_first(reversed(stamps), zone)))
    return iter(times)


def _parse_oldest_first(stamps: Iterable[Any], zone: tzinfo | None) -> Iterator[int]:
    seen: set[datetime] = set()
    for stamp in stamps:
        try:
            if isinstance(stamp, str) and not stamp.isdecimal():
                time = datetime.fromisoformat(stamp)
                if time.tzinfo is None:
                    if zone is None:
                        raise Failed("bad_reply", f"the time {shown(stamp)} has no UTC offset: set zone")
                    repeated = time in seen  # the hour that occurs twice when clocks go back
                    seen.add(time)
                    time = time.replace(tzinfo=zone, fold=int(repeated))
                seconds = time.timestamp()
            else:
                seconds = float(stamp) / (1000 if float(stamp) > _LATEST_S else 1)
        except (ValueError, TypeError, OverflowError):
            seconds = math.nan
        if not _EARLIEST_S <= seconds <= _LATEST_S:
            raise Failed("bad_reply", f"expected an ISO 8601 or Unix time, not {shown(stamp)}")
        yield round(seconds)


def resample(
    samples: Mapping[int, float | None], timing: Timing, now: float, step: int | None = None, fill: float | None = None
) -> Forecast:
    """Average the samples over slots of `step` seconds, by default the samples' own. Raises :class:`Failed`.

    The result starts with the current slot, or the first later one that has data, and ends at the next long gap.
    With `fill`, all gaps take that value instead.
    """
    segments = _segments(samples, timing, step)
    if fill is None:
        segments = sorted([*segments, *_bridges(segments)])
    segments = [segment for segment in segments if segment.end > now - (step or 0)]
    if not segments or segments[-1].end <= now:
        raise Failed("no_data", "the reply has no values for the present or the future")
    origin = 0 if step else segments[0].start
    step = step or (median_low if timing == "instant" else min)([s.end - s.start for s in segments])
    start = origin + int((now - origin) // step) * step
    count = math.ceil((segments[-1].end - start) / step)
    if count > MAX_SLOTS:
        raise Failed("too_large", f"the forecast would have {count} steps, the limit is {MAX_SLOTS}: increase step")
    areas, covered = [0.0] * count, [0] * count
    for begin, end, first, last in segments:
        for index in range(max((begin - start) // step, 0), math.ceil((end - start) / step)):
            left, right = max(begin, start + index * step), min(end, start + (index + 1) * step)
            middle = (left + right) / 2  # where a straight piece has its mean
            mean = first + (last - first) * (middle - begin) / (end - begin)
            areas[index] += (right - left) * mean
            covered[index] += right - left
    if fill is not None:
        return Forecast(start, step, tuple((areas[n] + fill * (step - covered[n])) / step for n in range(count)))
    skipped = next(n for n in range(count) if covered[n])
    slots = takewhile(covered.__getitem__, range(skipped, count))
    return Forecast(start + skipped * step, step, tuple(areas[n] / covered[n] for n in slots))


def _segments(samples: Mapping[int, float | None], timing: Timing, step: int | None) -> list[_Segment]:
    times = sorted(samples, reverse=timing == "end")
    if timing == "instant":
        pairs = ((a, b, samples[a], samples[b]) for a, b in pairwise(times))
        return [_Segment(a, b, first, last) for a, b, first, last in pairs if first is not None and last is not None]
    if len(times) == 1 and step is None:
        raise Failed("no_data", "the reply has a single value, whose duration is unknown: set step")
    segments = []
    for time, period in zip(times, _periods(times) or [step or 0], strict=False):
        if (value := samples[time]) is not None:
            begin = time - period if timing == "end" else time
            segments.append(_Segment(begin, begin + period, value, value))
    return sorted(segments)


def _bridges(segments: Sequence[_Segment]) -> Iterator[_Segment]:
    for before, after in pairwise(segments):
        if 0 < after.start - before.end <= max(MAX_BRIDGED_S, before.end - before.start):
            yield _Segment(before.end, after.start, before.last, after.first)


def _periods(times: Sequence[int]) -> list[int]:
    """How long each sample lasts: until the next one, unless that is across a gap."""
    distances = [abs(b - a) for a, b in pairwise(times)]
    periods = []
    for n, distance in enumerate(distances):
        usual = max(distances[max(n - 1, 0) : n] + distances[n + 1 : n + 2], default=distance)
        periods.append(usual if distance > usual * GAP_FACTOR else distance)
    return periods + periods[-1:]

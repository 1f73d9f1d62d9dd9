"""Detects growth in a series: the slope by Theil (1950) and Sen (1968), and its bound.

The slope is the median of the slopes between all pairs of points. It tolerates up to 29 % outliers, such as those
caused by garbage collection or other processes. Pure.
"""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass
from itertools import combinations
from statistics import median
from typing import Final

MAX_POINTS: Final = 300
"""Longer series are downsampled, because the number of pairs is quadratic."""
LEAST_POINTS: Final = 5
"""The minimum number of points for a verdict."""
WARM_UP: Final = 1 / 3
"""The initial fraction of a series that is ignored, while caches fill and the heap reaches its working size."""
LOW_OF: Final = 3
"""The number of adjacent latency samples combined into one; see :func:`lows`."""
HOUR_S: Final = 3600.0

Point = tuple[float, float]
"""Time in seconds, and the value then."""


@dataclass(frozen=True, slots=True)
class Bound:
    """Growth within the judged time that still counts as flat: `absolute`, or `share` of the median if that is more."""

    absolute: float
    share: float

    def allowed(self, middle: float) -> float:
        """Return the allowed growth for a series whose median is `middle`."""
        return max(self.absolute, self.share * middle)


@dataclass(frozen=True, slots=True)
class Verdict:
    """The result for one metric. `text` gives the figures in one line."""

    subject: str
    what: str
    ok: bool
    text: str


def theil_sen(points: Sequence[Point]) -> float:
    """Return the slope per second, or 0 if there are fewer than two distinct times."""
    slopes = [(v2 - v1) / (t2 - t1) for (t1, v1), (t2, v2) in combinations(points, 2) if t2 != t1]
    return median(slopes) if slopes else 0.0


def thinned(points: Sequence[Point], most: int = MAX_POINTS) -> list[Point]:
    """Downsample to at most `most` points, using the medians of adjacent ones."""
    size = -(-len(points) // most)
    groups = (points[at : at + size] for at in range(0, len(points), max(size, 1)))
    return [(median(t for t, _ in group), median(v for _, v in group)) for group in groups]


def lows(points: Sequence[Point], size: int = LOW_OF) -> list[Point]:
    """Return the minimum of each `size` adjacent points. Real growth affects all of them, outside load only some."""
    groups = (points[at : at + size] for at in range(0, len(points), size))
    return [min(group, key=lambda point: point[1]) for group in groups]


def without_warm_up(points: Sequence[Point]) -> list[Point]:
    """Return the points after the warm-up."""
    if not points:
        return []
    first, last = points[0][0], points[-1][0]
    return [point for point in points if point[0] >= first + (last - first) * WARM_UP]


def judge(subject: str, what: str, unit: str, points: Sequence[Point], bound: Bound) -> Verdict:
    """Judge whether a series is flat after its warm-up."""
    judged = thinned(without_warm_up(points))
    if len(judged) < LEAST_POINTS:
        return Verdict(subject, what, False, f"only {len(judged)} measurements: run it for longer")
    slope = theil_sen(judged)
    time_s = judged[-1][0] - judged[0][0]
    growth, middle = slope * time_s, median(value for _, value in judged)
    allowed = bound.allowed(middle)
    text = (
        f"median {middle:.4g} {unit}, {growth:+.3g} in {time_s:.0f} s (at most {allowed:+.3g}), "
        f"{slope * HOUR_S:+.3g} {unit} an hour"
    )
    return Verdict(subject, what, growth <= allowed, text)


def quantile(values: Sequence[float], part: float) -> float:
    """Return the sample nearest to the quantile `part`, or 0 if there are no samples."""
    ranked = sorted(values)
    return ranked[min(int(part * len(ranked)), len(ranked) - 1)] if ranked else 0.0

"""The limiter chain: rules narrow one interval, most important first, and the result names the rule that decided."""

from __future__ import annotations

import math
from collections.abc import Iterable
from typing import NamedTuple


def clamp(value: float, low: float, high: float) -> float:
    """The point of [low, high] nearest to `value`."""
    if value < low:
        return low
    return high if value > high else value


class Limit(NamedTuple):
    """The interval that a rule allows. With an unknown end (None or NaN), or no finite point, it allows only 0."""

    rule: str
    low: float | None = -math.inf
    high: float | None = math.inf

    def interval(self) -> tuple[float, float]:
        """The ends in effect."""
        low, high = self.low, self.high
        if low is None or high is None or not low <= high or low == math.inf or high == -math.inf:
            return 0.0, 0.0
        return low, high


class Limited(NamedTuple):
    """The setpoint, the rule that moved it away from the wish (None if none did), and the final interval."""

    value: float
    rule: str | None
    low: float
    high: float


def limit(wish: float | None, limits: Iterable[Limit]) -> Limited:
    """Clamp `wish` into the intersection of `limits`. An unknown wish is 0.

    A rule that contradicts earlier ones gets the nearest point they allow, so no rule overrides a more important one.
    """
    low, high = -math.inf, math.inf
    low_rule = high_rule = None
    for one in limits:
        start, end = one.interval()
        start, end = clamp(start, low, high), clamp(end, low, high)
        if start > low:
            low, low_rule = start, one.rule
        if end < high:
            high, high_rule = end, one.rule
    value = wish if wish is not None and math.isfinite(wish) else 0.0
    rule = None
    if value < low:
        rule = low_rule
    elif value > high:
        rule = high_rule
    return Limited(clamp(value, low, high), rule, low, high)

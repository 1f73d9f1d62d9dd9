"""The process image: all inputs of a controller, copied at one moment. Unknown is None, never 0."""

from __future__ import annotations

import math
from collections.abc import Mapping
from typing import Any, Final, NamedTuple

LARGEST: Final = 1e15
"""No sensor reads this much. The bound keeps sums and products of inputs finite."""


def finite(value: object) -> float | None:
    """The value as a float, or None for NaN, infinities, booleans, text and anything else unfit for arithmetic."""
    if isinstance(value, (int, float)) and not isinstance(value, bool) and -LARGEST < value < LARGEST:
        return float(value)
    return None


class Sample(NamedTuple):
    """One input. If it is not fresh, `fault` says what it is instead."""

    value: Any
    age_s: float = 0.0
    is_fresh: bool = True
    fault: str = ""


class Image:
    """Samples by name. A sample older than its entry in `max_age_s` is unknown."""

    def __init__(self, samples: Mapping[str, Sample], max_age_s: Mapping[str, float] | None = None) -> None:
        self._samples: Final = samples
        self._max_age_s: Final = max_age_s or {}

    def __contains__(self, name: str) -> bool:
        """True if the input exists, fresh or not."""
        return name in self._samples

    def value(self, name: str) -> Any:
        """The value, or None if it is missing or stale."""
        sample = self._samples.get(name)
        if sample is None or not sample.is_fresh or sample.age_s > self._max_age_s.get(name, math.inf):
            return None
        return sample.value

    def number(self, name: str, low: float = -math.inf, high: float = math.inf) -> float | None:
        """The value if it is a fresh number in the plausible range, else None."""
        number = finite(self.value(name))
        return number if number is not None and low <= number <= high else None

    def flag(self, name: str) -> bool | None:
        """The value if it is a fresh boolean, 0 or 1, else None."""
        value = self.value(name)
        return bool(value) if value in (0, 1) else None

    def last(self, name: str) -> Any:
        """The latest value however stale, or None if there is none."""
        sample = self._samples.get(name)
        return None if sample is None else sample.value

    def age_s(self, name: str) -> float | None:
        """The age of the value, or None if there is none."""
        sample = self._samples.get(name)
        return None if sample is None else sample.age_s

    def fault(self, name: str) -> str:
        """Why an unknown input is unknown: ``missing``, ``stale``, ``implausible``, or its quality with the reason."""
        if name not in self._samples:
            return "missing"
        if fault := self._samples[name].fault:
            return fault
        return "stale" if self.value(name) is None else "implausible"

"""Combining readings that were not taken at the same time. Pure.

The rest of the house draws what the meter shows, minus what the controlled devices draw. But a meter reports seldom and
late, so its reading may or may not include the last change of a device. Subtracting the newest values then mistakes
that change for one of the house, and the loop swings.

So the devices' draw is taken as a *span*: everything that it may have been when the meter was read. That gives a span
for the rest as well. The estimate stays where it is while it lies within that span, and otherwise moves to the nearer
end. A device's own changes never move it, and a change of the house moves it as soon as the readings prove one.
"""

from __future__ import annotations

from collections import deque
from collections.abc import Iterable
from typing import Final, NamedTuple

from kvagents.framework.control import Image, clamp

MAX_PERIOD_S: Final = 15.0
"""A device that has been silent for longer than this is taken to have nothing new to report."""
MAX_METER_PERIOD_S: Final = 60.0


class DrawSpan(NamedTuple):
    """A device's reading, and the bounds of its present draw."""

    measured: float
    low: float
    high: float

    @classmethod
    def exactly(cls, value: float) -> DrawSpan:
        """A span without uncertainty."""
        return cls(value, value, value)

    @classmethod
    def total(cls, spans: Iterable[DrawSpan]) -> DrawSpan:
        """The sum of several spans."""
        measured = low = high = 0.0
        for span in spans:
            measured, low, high = measured + span.measured, low + span.low, high + span.high
        return cls(measured, low, high)

    def times(self, factor: float) -> DrawSpan:
        """The span in another unit, or with the other sign."""
        low, high = sorted((self.low * factor, self.high * factor))
        return DrawSpan(self.measured * factor, low, high)


def reading_age_s(image: Image, key: str, most_s: float = MAX_PERIOD_S) -> float:
    """The age of a reading, as far as it makes the reading uncertain."""
    return clamp(image.age_s(key) or 0.0, 0.0, most_s)


class Commands:
    """The recent setpoints of a device that takes up to `reaction_s` to follow one."""

    def __init__(self, reaction_s: float) -> None:
        self._reaction_s: Final = reaction_s
        self._recent: Final[deque[tuple[float, float]]] = deque()

    def span(self, measured: float, age_s: float, commanded: float, now: float) -> DrawSpan:
        """Note the setpoint in force, and widen the reading by the changes that it may not show yet."""
        self._recent.append((now, commanded))
        while self._recent[0][0] < now - self._reaction_s - MAX_PERIOD_S:
            self._recent.popleft()
        unseen = [value for time, value in self._recent if time >= now - self._reaction_s - age_s]
        low = max(measured - (max(unseen) - commanded), min(commanded, measured))
        high = min(measured + (commanded - min(unseen)), max(commanded, measured))
        return DrawSpan(measured, low, high)


class Rest:
    """Estimates what a meter measures apart from some devices.

    With a `tolerance`, a reading that explains the devices' change to within that share of it counts as up to date.
    That is quicker, but suits only devices that change in steps.
    """

    def __init__(self, tolerance: float = 0.0) -> None:
        self._tolerance: Final = tolerance
        self._history: Final[deque[tuple[float, DrawSpan]]] = deque()
        self._value: float | None = None

    def update(self, reading: float, devices: DrawSpan, now: float, window_s: float) -> float:
        """Return the estimate. The meter was read at some time in the last `window_s` seconds."""
        self._history.append((now, devices))
        while self._history[0][0] < now - window_s:
            self._history.popleft()
        low = min(span.low for _, span in self._history)
        high = max(span.high for _, span in self._history)
        newest = reading - devices.measured
        if self._value is None or abs(newest - self._value) < self._tolerance * (high - low):
            self._value = newest
            self._history.clear()
            self._history.append((now, devices))
        else:
            self._value = clamp(self._value, reading - high, reading - low)
        return self._value

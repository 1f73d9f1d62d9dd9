"""Decides which values are recorded. Pure.

With a dead-band, a value is recorded when it differs from the last recorded one by more than ``delta``. The value just
before the jump is recorded too. Otherwise a plot would draw a slope from a point that may be hours old.

With an ``interval``, only the newest value in each interval is recorded, when the interval ends. Unlike debouncing,
this also records a value that never settles.
"""

from __future__ import annotations

from typing import Any, Final, NamedTuple

from kvagents.framework import is_number


class TimedValue(NamedTuple):
    """A value and its time, in microseconds."""

    time: int
    value: Any


class Sampler:
    """Samples one path. `last` is the last recorded point, if any."""

    __slots__ = ("_delta", "_due", "_heartbeat", "_interval", "_skipped", "_waiting", "last")

    def __init__(
        self, delta: float = 0.0, interval: int = 0, last: TimedValue | None = None, heartbeat: int = 0
    ) -> None:
        self._heartbeat: Final = heartbeat
        self._delta: Final = delta
        self._interval: Final = interval
        self.last = last
        self._skipped: TimedValue | None = None
        """The newest point within the dead-band."""
        self._waiting: TimedValue | None = None
        """The newest point in the current interval."""
        self._due = 0

    @property
    def due(self) -> int | None:
        """The end of the interval, if a point waits for it."""
        return None if self._waiting is None else self._due

    def take(self, point: TimedValue) -> list[TimedValue]:
        """Process a new point, and return the points to record."""
        if not self._interval:
            return self._filtered(point)
        ready = self.tick(point.time)
        if point.value is None:  # a gap does not wait
            return [*ready, *self.drain(), *self._filtered(point)]
        if self._waiting is not None and point.time < self._waiting.time:  # the clock was set back
            ready = self.drain()
        self._waiting = point
        self._due = (point.time // self._interval + 1) * self._interval
        return ready

    def tick(self, now: int) -> list[TimedValue]:
        """Return the points to record if the interval has ended."""
        return self.drain() if now >= self._due else []

    def drain(self) -> list[TimedValue]:
        """End the current interval early."""
        waiting, self._waiting = self._waiting, None
        return self._filtered(waiting) if waiting else []

    def force(self, point: TimedValue) -> list[TimedValue]:
        """Record this point now, whatever the interval and dead-band."""
        return [*self.drain(), *self._accepted(point)]

    def _filtered(self, point: TimedValue) -> list[TimedValue]:
        if point.value is None if self.last is None else self._is_near(self.last.value, point.value):
            if self.last is None or not 0 < self._heartbeat <= point.time - self.last.time:
                self._skipped = point
                return []
            self._skipped = None
        return self._accepted(point)

    def _accepted(self, point: TimedValue) -> list[TimedValue]:
        before, self._skipped, self.last = self._skipped, None, point
        return [point] if before is None or not is_number(before.value) else [before, point]

    def _is_near(self, last: Any, new: Any) -> bool:
        if is_number(last) and is_number(new):
            return bool(abs(new - last) <= self._delta)
        return type(last) is type(new) and bool(last == new)

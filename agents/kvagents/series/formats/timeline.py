"""Reads the times of consecutive rows, so that each pass of the hour that autumn repeats gets its own. Pure."""

from __future__ import annotations

from dataclasses import dataclass, field
from datetime import datetime, timedelta, tzinfo

from kvagents.series.formats import EPOCH, MICROSECOND


@dataclass(slots=True)
class Timeline:
    """The rows of one series. `zone` is that of times without one; None stands for the local zone."""

    zone: tzinfo | None = None
    is_backwards: bool = False
    """The direction of the rows. The first guess matters only if they begin in the repeated hour."""
    _previous: datetime | None = None
    _seen: set[datetime] = field(default_factory=set)
    """The times so far in the repeated hour."""
    _has_turned: bool = False

    def place(self, time: datetime) -> int:
        """Return the next row's time in microseconds since 1970. Raises ValueError and OverflowError."""
        if time.tzinfo is not None:
            return (time - EPOCH) // MICROSECOND
        early, late = (round(time.replace(tzinfo=self.zone, fold=fold).timestamp() * 1e6) for fold in (0, 1))
        previous, self._previous = self._previous, time
        if early >= late:
            self._seen.clear()
            return early
        if previous is not None and abs(time - previous) > timedelta(days=1):
            self._seen.clear()
        if not self._seen:
            self._has_turned = False
            self.is_backwards = self.is_backwards if previous is None else time < previous
        elif previous is not None and time != previous and (time < previous) != self.is_backwards:
            self._has_turned = True
        is_second_pass = self._has_turned or time in self._seen
        self._seen.add(time)
        return late if is_second_pass != self.is_backwards else early

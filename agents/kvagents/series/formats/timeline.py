"""Reads the times of consecutive rows, so that each pass of the hour that autumn repeats gets its own. Pure."""

from __future__ import annotations

from collections.abc import Callable
from dataclasses import dataclass, field
from datetime import datetime, timedelta, tzinfo

from kvagents.series.formats import EPOCH, MICROSECOND


@dataclass(slots=True)
class Timeline:
    """The rows of one series. `zone` is that of times without one; None stands for the local zone."""

    zone: tzinfo | None = None
    guess_backwards: Callable[[], bool] = lambda: False
    """Guesses the direction of the rows. It is asked only if they begin in the repeated hour."""
    _is_backwards: bool = False
    _previous: datetime | None = None
    _seen: set[datetime] = field(default_factory=set)
    """The times so far in the repeated hour."""
    _has_turned: bool = False

    def place(self, time: datetime) -> int:
        """Return the next row's time in microseconds since 1970. Raises ValueError and OverflowError."""
        if time.tzinfo is not None:
            return (time - EPOCH) // MICROSECOND
        early = round(time.replace(tzinfo=self.zone, fold=0).timestamp() * 1e6)
        late = round(time.replace(tzinfo=self.zone, fold=1).timestamp() * 1e6)
        previous, self._previous = self._previous, time
        if early >= late:
            self._seen.clear()
            return early
        if previous is not None and abs(time - previous) > timedelta(days=1):
            self._seen.clear()
        if not self._seen:
            self._has_turned = False
            self._is_backwards = self.guess_backwards() if previous is None else time < previous
        elif previous is not None and time != previous and (time < previous) != self._is_backwards:
            self._has_turned = True
        is_second_pass = self._has_turned or time in self._seen
        self._seen.add(time)
        return late if is_second_pass != self._is_backwards else early

"""The rule for times that an earlier run has stored. Pure.

Time without power counts, so a deadline is stored as a time of the wall clock. A board without a battery boots with the
time of the cut, or in 1970, and is set right a little later. That first step moves the times which this run has made,
so that its delays keep their length. It leaves the stored ones, which were right. Any later step moves all of them.

For example, a valve is to close at 12:20, and the power fails from 12:05 to 20:00. The board boots with 12:05, and
waits. When its clock is set to 20:00, the deadline stays at 12:20, so the valve closes at once.
"""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import dataclass
from datetime import UTC, datetime, timedelta
from typing import Final

from kvnode.data.clock import SET_SINCE_S, TRUST_AFTER_S

FIRST_DATE: Final = datetime.fromtimestamp(SET_SINCE_S, UTC)


@dataclass(frozen=True, slots=True)
class ClockStep:
    """A step of the wall clock by `size`, to `now`. `started` is the start of the run, if the step first sets it."""

    size: timedelta
    now: datetime
    started: datetime | None
    stored: Mapping[datetime, datetime]

    @property
    def is_first_setting(self) -> bool:
        """True if the clock was behind since the start, so that all stored deadlines must be judged again."""
        return self.started is not None

    def deadline(self, time: datetime) -> datetime:
        """Move the beginning or the end of a delay."""
        return self.stored.get(time) or time + self.size

    def past(self, time: datetime) -> datetime:
        """Move the time of something that has happened."""
        is_stored = self.started is not None and not self.started <= time <= self.now - self.size
        return time if is_stored else time + self.size


class StoredTimes:
    """The deadlines that a run has taken over, which began at `started` by its own clock."""

    def __init__(self, started: datetime) -> None:
        self._started: datetime | None = started
        self._stored: dict[datetime, datetime] = {}

    def recall(self, stored: datetime, latest: datetime | None = None) -> datetime:
        """Return the time to go by. A clock that is behind must not make a delay last beyond `latest`."""
        time = stored if latest is None else min(stored, latest)
        if self._started is not None and stored >= FIRST_DATE:
            while self._stored.setdefault(time, stored) != stored:  # each needs a time of its own, to be found again
                time -= timedelta.resolution
        return time

    def step(self, size: timedelta, now: datetime) -> ClockStep:
        """Note a step of the clock. It is the first setting if it goes forward, soon after the start or from 1970."""
        started, stored = self._started, self._stored
        self._started = None
        self._stored = {}
        if started is not None and size > timedelta():
            is_soon = now - size - started < timedelta(seconds=TRUST_AFTER_S)
            if is_soon or started < FIRST_DATE:
                return ClockStep(size, now, started, stored)
        return ClockStep(size, now, None, {})

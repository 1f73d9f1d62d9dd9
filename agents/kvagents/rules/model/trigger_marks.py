"""Remembers which times of ``at``, slots of weeks and first values a triggered rule has handled. Pure."""

from __future__ import annotations

from dataclasses import dataclass, field
from datetime import datetime, timedelta
from typing import Any, Final

from kvagents.framework.planning.moments import Moment
from kvagents.rules.model.facts import Facts
from kvagents.rules.model.state import LastTrigger, State
from kvagents.rules.model.status import MISSED, Status
from kvagents.rules.parsing.every import Every
from kvagents.rules.parsing.rule import Rule
from kvagents.rules.parsing.times import FromValue, Once
from kvnode.core.path import Path

REPEATS_AFTER: Final = timedelta(hours=2)
"""If the clock is set back by more than this, the times of ``at`` that come again are run again."""


@dataclass(slots=True)
class TriggerMarks:
    """Keeps the marks in a rule's stored state, so that each time and each slot triggers the rule once."""

    _rule: Rule
    _state: State
    _status: Status
    _times: list[tuple[str, Moment | Every | Once]] = field(default_factory=list)
    """The times of ``at``. A time that comes from a value is the present one."""
    _handled_ahead: datetime | None = None
    """The mark from before the clock went back, which counts again if the clock is stepped forward."""

    def next_time(self, now: datetime) -> datetime | None:
        """Return the next time of ``at``."""
        return min(filter(None, (moment.next(now, self._rule.place) for _, moment in self._times)), default=None)

    def due_times(self, now: datetime) -> list[tuple[datetime, str]]:
        """Return the latest time of ``at`` unless handled, once for each clause that names the time."""
        times = [(time, text) for text, moment in self._times if (time := moment.last(now, self._rule.place))]
        latest = max((time for time, _ in times), default=None)
        if latest is None or self._state.handled_until is None or latest <= self._state.handled_until:
            return []
        return [(time, text) for time, text in times if time == latest]

    def read_times(self, facts: Facts, now: datetime) -> None:
        """Work out the times of ``at``. The past of a new time was not missed, and counts as handled.

        A value that cannot be trusted still gives its last time, so an alarm rings.
        """
        state = self._state
        place = self._rule.place
        self._times = []
        for text, time in self._rule.at:
            if not isinstance(time, FromValue):
                self._times.append((text, time))
            elif (resolved := time.resolve(facts[time.path].value, place)) is not None:
                self._times.append((f"{text} ({facts[time.path].value})", resolved))
        schedule = {f"{text} {place.zone}": moment for text, moment in self._times}
        added = [moment.last(now, place) for key, moment in schedule.items() if key not in state.schedule]
        self._forget_future(now)
        state.handled_until = max(filter(None, (state.handled_until, *added)), default=None)
        state.schedule = list(schedule)

    def handle_times(self, now: datetime) -> None:
        """Count all times of ``at`` until now as handled, whether the rule has run or not."""
        if self._state.handled_until is not None:
            self._state.handled_until = now

    def on_trigger(self, path: Path, value: Any, now: datetime) -> None:
        """Remember the latest slot of a week, or the first value of any other path."""
        if path in self._rule.weeks or path not in self._state.last_triggers:
            self._state.last_triggers[path] = LastTrigger(value, now)

    def forget_slots(self) -> None:
        """Make the rule set the present values of its weeks when the rule next runs."""
        for week in self._rule.weeks:
            self._state.last_triggers.pop(week, None)

    def on_clock_step(self, now: datetime) -> None:
        """Move the mark of ``at``, so that a step of the clock neither repeats nor hides a time."""
        state = self._state
        if state.handled_until is not None and self._handled_ahead is not None and self._handled_ahead <= now:
            state.handled_until = max(state.handled_until, self._handled_ahead)
            self._handled_ahead = None
        self._forget_future(now)

    def _forget_future(self, now: datetime) -> None:
        """Disregard a mark made while the clock was ahead. A run that has just happened is not repeated."""
        state = self._state
        if state.handled_until is not None and state.handled_until > now:
            ran = [run.time for run in state.runs if now < run.time <= now + REPEATS_AFTER]
            self._handled_ahead = self._handled_ahead or state.handled_until
            state.handled_until = max(ran, default=now)
            self._status.resolve(MISSED)

"""Corrects a rule's deadlines after a restart, and after a step of the clock. Pure.

Deadlines are stored as times of day, but stand for delays. If a lamp has 2 minutes left and the clock is set back by an
hour, the deadline moves back too. A stored deadline is never further away than the length of its delay.
"""

from __future__ import annotations

from datetime import datetime, timedelta
from typing import NamedTuple

from kvagents.framework.planning.stored_times import ClockStep, StoredTimes
from kvagents.rules.engine import loop_guard
from kvagents.rules.model.running import Running
from kvagents.rules.model.state import FIELDS
from kvagents.rules.model.stored import Correction


class _Recalled(NamedTuple):
    """Takes over stored deadlines. `times`, if given, keeps the deadlines for the first setting of the clock."""

    times: StoredTimes | None
    now: datetime

    def deadline(self, time: datetime, longest_s: float) -> datetime:
        latest = self.now + timedelta(seconds=longest_s)
        return min(time, latest) if self.times is None else self.times.recall(time, latest)

    def past(self, time: datetime) -> datetime:
        return time


class _Stepped(NamedTuple):
    step: ClockStep

    def deadline(self, time: datetime, longest_s: float) -> datetime:
        return min(self.step.deadline(time), self.step.now + timedelta(seconds=longest_s))

    def past(self, time: datetime) -> datetime:
        return self.step.past(time)


def recall(running: Running, times: StoredTimes | None, now: datetime) -> None:
    """Take over the deadlines in a stored state. `times` is None for deadlines from this run."""
    _correct(running, _Recalled(times, now))


def shift(running: Running, step: ClockStep) -> None:
    """Move the rule's times by a step of the clock."""
    _correct(running, _Stepped(step))
    running.on_clock_step(step)
    loop_guard.forget_runs(running)


def _correct(running: Running, correction: Correction) -> None:
    for field in FIELDS:
        value = getattr(running.state, field.name)
        if value and field.times is not None:
            setattr(running.state, field.name, field.times(value, running.rule, correction))

"""Corrects a rule's deadlines after a restart, and after a step of the clock. Pure.

Deadlines are stored as times of day, but stand for delays. If a lamp has 2 minutes left and the clock is set back by an
hour, its deadline moves back too. A stored deadline is never further away than the delay that it came from.
"""

from __future__ import annotations

from dataclasses import replace
from datetime import datetime, timedelta

from kvagents.framework.planning.stored_times import ClockStep, StoredTimes
from kvagents.rules.engine.running import SUSPENSION, Phase, Running


def recall(running: Running, times: StoredTimes, now: datetime) -> None:
    """Take over the deadlines in a stored state."""
    state = running.state
    rule = running.rule

    def ending(due: datetime, longest_s: float) -> datetime:
        return times.recall(due, now + timedelta(seconds=longest_s))

    state.waits = state.waits and ending(state.waits, 0)
    state.lost = state.lost and ending(state.lost, 0)
    state.stopped = state.stopped and ending(state.stopped, SUSPENSION.total_seconds())
    if state.repeat is not None:
        state.repeat = replace(state.repeat, due=ending(state.repeat.due, rule.repeat_s))
    if state.progress is not None and state.progress.waits:
        state.progress = replace(state.progress, due=ending(state.progress.due, state.progress.waits[0]))
    for edge in rule.edges:
        if isinstance(mark := state.edges.get(edge.key), datetime):
            state.edges[edge.key] = ending(mark, edge.for_s)
    for path, want in state.wants.items():
        if want.postponed is not None:
            state.wants[path] = replace(want, postponed=ending(want.postponed, rule.hands_s))


def shift(running: Running, step: ClockStep) -> None:
    """Move the rule's times by a step of the clock."""
    state = running.state
    now = step.now
    running.run.step_at = running.run.step_at and step.deadline(running.run.step_at)
    state.waits = state.waits and step.deadline(state.waits)
    state.stopped = state.stopped and step.deadline(state.stopped)
    state.lost = state.lost and step.deadline(state.lost)
    running.unsure_until = running.unsure_until and running.unsure_until + step.size
    state.repeat = state.repeat and replace(state.repeat, due=step.deadline(state.repeat.due))
    state.progress = state.progress and replace(state.progress, due=step.deadline(state.progress.due))
    state.wants = {path: want.shifted(step) for path, want in state.wants.items()}
    for key, mark in state.edges.items():
        if isinstance(mark, datetime):
            state.edges[key] = step.deadline(mark)
    if step.is_first_setting and running.phase is Phase.STEADY:
        running.phase = Phase.CLOCK_SET
    running.foreign_runs.clear()
    if state.done is not None and running.done_ahead is not None and running.done_ahead <= now:
        state.done = max(state.done, running.done_ahead)
        running.done_ahead = None
    running.forget_future(now)
    running.is_dirty = True

"""Carries the age of a cause across its ``for`` or ``linger``. Pure.

The delay itself makes nothing late. But if the car came at some time during an outage, the garage must not open five
seconds after the outage either.

Closing is different. A rule that closes the garage after three minutes needs to know only that the door has been open
for so long. So if an outage has hidden the start or the end of the delay, the rule watches the whole delay again.
"""

from __future__ import annotations

from collections.abc import Container, Mapping, Sequence
from datetime import datetime, timedelta
from typing import Final

from kvagents.framework.planning.output_rules import DEFAULT_COMMAND_AGE_S
from kvagents.rules.model.current_run import UNKNOWN_AGE
from kvagents.rules.model.running import Running
from kvagents.rules.model.state import CONDITION
from kvagents.rules.parsing.rule import Step, only_closes

_ON_TIME: Final = timedelta(seconds=DEFAULT_COMMAND_AGE_S)


def must_watch(steps: Sequence[Step], delay_s: float, late_by: timedelta) -> bool:
    """Return True if steps would be too late to close a door, and a new delay can give the steps a new cause."""
    return late_by > _ON_TIME and delay_s >= DEFAULT_COMMAND_AGE_S and only_closes(steps[:1])


def begin(
    running: Running, key: str, steps: Sequence[Step], delay_s: float, *, began: datetime, age: timedelta, now: datetime
) -> datetime:
    """Return the start of the delay before `steps`. Its cause seems to date from `began`, and may have this `age`."""
    running.state.unseen_s.pop(key, None)
    if must_watch(steps, delay_s, age):
        return now
    unseen_s = round((age - (now - began)).total_seconds())
    if unseen_s > 0:
        running.state.unseen_s[key] = unseen_s
    return began


def end(running: Running, key: str, ends_at: datetime, now: datetime) -> timedelta:
    """Return at most how long ago a delay would have ended without outages."""
    unseen = timedelta(seconds=running.state.unseen_s.pop(key, 0))
    return now - ends_at + max(unseen, running.unknown_age(ends_at - unseen))


def keep_only(running: Running, keys: Container[str]) -> None:
    """Forget the ages of all delays but these, because their conditions no longer hold."""
    running.state.unseen_s = {key: seconds for key, seconds in running.state.unseen_s.items() if key in keys}


def on_edit(running: Running, edge_ends: Mapping[str, datetime], now: datetime) -> None:
    """Let ``for`` and ``linger`` keep their beginnings. A delay that the edit itself has ended moves no door."""
    rule = running.rule
    state = running.state
    ends = dict(edge_ends)
    if state.delay_began_at is not None:
        ends[CONDITION] = state.delay_began_at + timedelta(seconds=rule.linger_s if state.active else rule.for_s)
    for key, ends_at in ends.items():
        if ends_at <= now:
            state.unseen_s[key] = UNKNOWN_AGE.total_seconds()

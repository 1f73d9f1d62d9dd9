"""Carries the age of a cause across its ``for`` or ``linger``. Pure.

The delay itself makes nothing late. But if the car came at some time during an outage, the garage must not open five
seconds after it either.

Closing is different. A rule that closes the garage after three minutes needs to know only that it has been open for
that long. So if the start or the end of its delay was hidden by an outage, it watches the whole delay again.
"""

from __future__ import annotations

from collections.abc import Sequence
from datetime import datetime, timedelta
from typing import Final

from kvagents.framework.planning.output_rules import DEFAULT_COMMAND_AGE_S
from kvagents.rules.model.running import Running
from kvagents.rules.parsing.rule import Step, only_closes

_ON_TIME: Final = timedelta(seconds=DEFAULT_COMMAND_AGE_S)


def must_watch(steps: Sequence[Step], delay_s: float, late_by: timedelta) -> bool:
    """Return True if steps would be too late to close a door, and a delay of their own can give them a new cause."""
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

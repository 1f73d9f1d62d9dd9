"""Finds the value of a week that is in force. Pure."""

from __future__ import annotations

from collections.abc import Sequence
from datetime import datetime, timedelta
from typing import Any, NamedTuple

from kvagents.framework.planning.moments import Clock, Place
from kvnode.data._weeks import Slot


class InForce(NamedTuple):
    """The present value of a week, with the beginning and the end of its slot."""

    value: Any
    since: datetime
    until: datetime


def in_force(slots: Sequence[Slot], now: datetime, place: Place) -> InForce:
    """Return the slot that has begun last, which may have been on an earlier day."""
    today = place.local(now).date()
    begins = [
        (Clock(slot.time.hour * 3600 + slot.time.minute * 60).on(day, place), slot.value)
        for day in (today + timedelta(days=number) for number in range(-7, 8))
        for slot in slots
        if slot.day == day.weekday()
    ]
    # A time that the clocks skip comes an hour late. By then, a later slot may have replaced it.
    since, value = next(begin for begin in reversed(begins) if begin[0] <= now)
    return InForce(value, since, min(time for time, _ in begins if time > now))

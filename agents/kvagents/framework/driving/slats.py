"""Makes the tilt of a blind wait for its motor, because a travel would undo it. Pure."""

from __future__ import annotations

import math
from typing import Final

from kvagents.framework.driving.parts import Delivery, PartState, Phase
from kvagents.framework.planning.profiles import TILT
from kvnode.model.outcomes import ON_ITS_WAY

TILTING_S: Final = 5.0
"""A travel that begins this soon after a tilt has interrupted it."""
AFTER_TRAVEL_S: Final = 5.0
"""A tilt that waits for the motor stays valid for this long after the travel."""


def may_tilt_at(tilt: PartState) -> float:
    """Return the time from which the motor is free."""
    if any(_is_about_to_travel(other) for other in tilt.others):
        return math.inf
    return _travel_ends(tilt)


def is_interrupted(tilt: PartState, last: Delivery, now: float) -> bool:
    """Return True if a travel that begins now undoes the last tilt, as when two wishes return after a hold."""
    if tilt.traits.profile.name != TILT or now >= tilt.tried_at + TILTING_S:
        return False
    return last.target is tilt.slots.desired() and tilt.delivery in (None, last)


def postpone_tilt(part: PartState, delivery: Delivery, now: float) -> None:
    """Keep a tilt from expiring while it waits for the motor."""
    until = _travel_ends(part)
    if now < until and delivery.phase is Phase.DUE:
        delivery.extend(until + AFTER_TRAVEL_S)
        if part.result(delivery.command) is None:
            part.answer(delivery.command, ON_ITS_WAY)


def _travel_ends(tilt: PartState) -> float:
    """Return the time until which the motor is busy with a travel that we have asked for."""
    return max((other.reports.travel.until for other in tilt.others if other.reports.travel), default=-math.inf)


def _is_about_to_travel(part: PartState) -> bool:
    is_due = part.delivery is not None and not part.delivery.attempts
    return is_due and part.binding.is_running and part.traits.profile.kind in ("cover", "move")

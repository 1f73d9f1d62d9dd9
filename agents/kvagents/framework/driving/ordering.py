"""Decides when a delivery that is due may be written, and which other parts that write affects. Pure."""

from __future__ import annotations

import math
from typing import Final

from kvagents.framework.driving import power_cuts, slats
from kvagents.framework.driving.part.binding import BindingPhase
from kvagents.framework.driving.parts import Delivery, PartState
from kvagents.framework.driving.target import PROTECTIVE
from kvagents.framework.planning.profiles import STOP, TILT

BINDING_START_S: Final = 5.0
"""A write waits this long for another part of its device whose binding is starting."""


def may_write_at(part: PartState, delivery: Delivery) -> float:
    """Return the earliest time of the next attempt.

    Parts are written one at a time, the main one first. A new binding first reads and listens.
    """
    at = max(delivery.due, part.tried_at + part.traits.cooldown_s)
    name = part.traits.profile.name
    for other in part.others:
        if other.writing is not None:
            return math.inf
    if name == TILT:
        at = max(at, slats.may_tilt_at(part))
    if delivery.cause in PROTECTIVE or name == STOP:
        return at
    at = max(at, power_cuts.may_write_at(part, delivery))
    for other in part.others:
        is_untried = other.delivery is not None and not other.delivery.attempts
        if other is part.main and is_untried and other.binding.is_caught_up:
            return math.inf
        if other.binding.phase is BindingPhase.STARTING:
            at = max(at, other.binding.started_at + BINDING_START_S)
    if delivery.attempts and part.presence.reads_until < math.inf:
        return max(at, part.presence.reads_until)
    return at


def in_the_same_step(part: PartState, delivery: Delivery) -> dict[PartState, Delivery]:
    """Return the deliveries of other parts that can go out in one message with this one."""
    joining = {}
    for other in part.others:
        pending = other.delivery
        can_join = other.traits.joins and other.binding.is_caught_up
        if pending is None or pending.attempts or not can_join:
            continue
        if delivery.command is None or pending.command is None:
            continue
        if delivery.command.is_in_step_with(pending.command):
            joining[other] = pending
    return joining


def undone_by_write(part: PartState, now: float) -> list[tuple[PartState, Delivery]]:
    """Return a new delivery for each other part whose value the write that has just begun undoes."""
    if part.reports.travel is None:
        return []
    undone = []
    for other in part.others:
        last = other.applied
        if last is not None and slats.is_interrupted(other, last, now):
            undone.append((other, Delivery(last.target, last.value, last.cause, last.command, last.expires)))
    return undone

"""Holds a delivery back after a power cut or another outage, while its cause may be outdated. Pure.

For example, a rule had wished a pump on before the power failed. The wish is still in the tree at the next start, but
the tank may be full by now. So the wish waits until the rule has had time to read its sensors.
"""

from __future__ import annotations

import math
from typing import Final

from kvagents.framework.driving.parts import Delivery, PartState
from kvagents.framework.driving.target import Cause, Target
from kvnode.model.holds import LAPSE

INPUTS_S: Final = 10.0
"""After an outage, a wish or a renewal that may be outdated waits this long for its writer's inputs."""
MAX_RETURNS: Final = 3
"""A wish waits at this many returns at most, and so still reaches a device that keeps dropping out."""


def may_write_at(part: PartState, delivery: Delivery) -> float:
    """Return the time from which no outage holds a delivery back."""
    if delivery.keeps_on and part.presence.away is not None:
        return math.inf
    if part.outages.awaits_hosts and part.reports.value and predates_power_cut(part, delivery):
        return math.inf  # a device that is on may be held on
    if _may_be_taken_back(part, delivery) and part.outages.returns <= MAX_RETURNS:
        return part.outages.returned_at + INPUTS_S
    if _renews_run(part, delivery):
        return part.outages.returned_at + INPUTS_S
    return -math.inf


def keeps_on(part: PartState, target: Target) -> bool:
    """Return True for a controller's lease on a switch that is on."""
    return part.reports.value is True and _is_controllers_on(part, target)


def _renews_run(part: PartState, delivery: Delivery) -> bool:
    """Return True for a controller's repeated "on". The controller may not yet know of an appliance's power cut."""
    was_on = part.applied is not None and part.applied.value is True
    return was_on and delivery.cause is Cause.COMMAND and _is_controllers_on(part, delivery.target)


def _is_controllers_on(part: PartState, target: Target) -> bool:
    if target.cause is not Cause.COMMAND or not part.watchdog.is_leased or target.command is None:
        return False
    return part.traits.is_read and target.value is True and target.command.is_automatic


def _may_be_taken_back(part: PartState, delivery: Delivery) -> bool:
    """Return True for a wish whose rule has yet to see its sensors: a lapse, or one from before a power cut."""
    if delivery.command is None:
        return False
    return LAPSE in delivery.command.mark.after or (part.outages.was_down and predates_power_cut(part, delivery))


def predates_power_cut(part: PartState, delivery: Delivery) -> bool:
    """Return True for a wish that an earlier run has carried out, at a device that reports its state."""
    wish = part.received.wish
    if wish is None or delivery.command is not wish:
        return False
    return part.records.at_start.has_executed(wish) and part.traits.is_read

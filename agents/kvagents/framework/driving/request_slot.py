"""Fills and clears the two lowest slots of a part: its request, and its last value. Pure.

A *standing* request is a wish or a hand hold. A standing request has no age, and applies again whenever
the device has lost its value.
"""

from __future__ import annotations

import math
from typing import Any

from kvagents.framework.driving.device_state import DeviceState
from kvagents.framework.driving.parts import PartState
from kvagents.framework.driving.target import Target


def fill(device: DeviceState, part: PartState, target: Target) -> None:
    """Fill the slot for requests. A request against a safety hold waits until the hold has ended."""
    part.slots.admit(target)
    if target.is_due and part.slots.is_locked and not device.safety.agrees(part, target.value):
        target.take()
        device.safety.defer(part, target.command)


def fill_standing(device: DeviceState, part: PartState, target: Target) -> None:
    """Put a wish or a hand hold in force. The request is also due if the device was given another value last."""
    part.watchdog.on_standing_request()
    may_join_delivery = not target.is_due and not part.slots.is_locked
    if not part.traits.profile.needs_cause(target.value):
        if part.delivery is not None or part.reports.sent != target.value:
            target.make_due()
    elif may_join_delivery and part.delivery and part.delivery.value == target.value:
        part.delivery.serve(target, part.delivery.command)  # the door is on its way there
    fill(device, part, target)


def end_standing(device: DeviceState, part: PartState) -> None:
    """Leave the output unchanged, but no longer pursue the wish or hand hold."""
    if part.slots.has_standing_request:
        if part.delivery is not None and part.delivery is not part.applied and not part.slots.is_locked:
            for sibling in device.parts.values():  # it never got the value
                sibling.forget_unsent_value()
        part.slots.withdraw()
        part.watchdog.on_standing_end(renewal_deadline(device, part))
        device.sender.give_up(part)


def drop(part: PartState) -> None:
    """Clear the slot for requests, unless its value is on its way to the device."""
    request = part.slots.request
    is_being_delivered = part.delivery is not None and part.delivery.target is request
    if request is not None and not request.is_due and not is_being_delivered:
        part.slots.withdraw()


def renewal_deadline(device: DeviceState, part: PartState) -> float:
    """Return the time by which a command that is taken now must be renewed."""
    within_s = part.traits.rules.renew_within_s
    return math.inf if within_s is None else device.now + within_s


def keep_for_restore(part: PartState) -> None:
    """Let an output with ``restore`` keep the value that a hold or a wish has left."""
    slots = part.slots
    if part.traits.rules.restore and slots.request is None and slots.last_value.value is not None:
        slots.keep(slots.last_value.value)


def keep_reported_value(part: PartState) -> None:
    """Accept the value that a person or a group has given to a part. ``restore`` then brings back this value."""
    slots = part.slots
    value = part.reports.value
    slots.remember(value)
    if part.traits.resumes:
        return
    drop(part)
    if slots.request is None and value is not None:
        slots.keep(value)


def set_last_value(part: PartState, value: Any) -> None:
    """Set the value to go back to. A brightness also sets that of the lamp's switch."""
    part.slots.remember(value)
    if part.main is not None and part.traits.profile.surely_switches:
        part.main.slots.remember(part.traits.profile.power(value))


def replace_own_value(part: PartState, value: Any) -> None:
    """Let a value that came past the agent, and agrees with a safety hold, apply after the hold."""
    set_last_value(part, value)
    if not part.watchdog.is_leased:
        part.slots.keep(value)


def leave_at(part: PartState, value: Any) -> None:
    """Accept a value that no writer has asked for."""
    part.slots.remember(value)
    drop(part)

"""Does the work that is caused by time and not by an event. Pure.

A timer is a field with a monotonic time, which is infinite while the timer is off. Handle a new timer in
:func:`next_task` and list the timer in :func:`deadline`, or the driver will oversleep.
"""

from __future__ import annotations

import math

from kvagents.framework.driving import admission, fail_safe, manual, reconcile, repetition, restarts
from kvagents.framework.driving.device_state import DeviceState
from kvagents.framework.driving.part.losses import Loss
from kvagents.framework.driving.parts import Ask, PartState, Write
from kvnode.model.causes import Reason


def next_task(device: DeviceState, part: PartState) -> Write | Ask | None:
    """Do what is due, and return the next task for the part's driver, if there is one."""
    now = device.now
    presence = part.presence
    if device.manual_changes.current.hold is not None and device.manual_changes.is_count_due(now, device.wall):
        manual.count_hold(device)
        reconcile.pursue_targets(device)
    if now >= presence.reads_until:
        reconcile.end_first_reading(device, part)
    if now >= restarts.deadline(part):
        restarts.put_back(device, part)
    if now >= presence.returns_until and presence.end_return(now):
        reconcile.restore(device, was_away=True)
    if part.delivery is not None:
        device.sender.check_timers(part)
    if part.binding.disconnected_since is not None and now >= fail_safe.disconnect_deadline(part):
        if part.watchdog.command is not None and part.watchdog.command.value == part.slots.last_value.value:
            fail_safe.note_lost_command(device, part)
        fail_safe.fall_back(part, Reason.NODE_LOST)
    elif part.slots.fail_safe is not None and fail_safe.is_outage_over(device, part):
        part.slots.end_fail_safe()
        part.losses.lose_value(Loss.FAIL_SAFE)
    if now >= part.renewal_due and not device.manual_changes.is_held:
        part.watchdog.stop_timer()
        fail_safe.abandon(part)
    if now >= fail_safe.rest_deadline(part):
        fail_safe.rest(part)
    if now >= part.watchdog.guard_ends:
        admission.follow_guard(device, part, None)
    reconcile.pursue_targets(device)
    if now >= part.repeat.due:
        repetition.repeat(device, part)
    return device.sender.next(part)


def deadline(device: DeviceState, part: PartState) -> float:
    """Return when to call :func:`next_task` again if no event comes first."""
    if part.slots.fail_safe is not None and fail_safe.is_outage_over(device, part):
        return -math.inf
    return min(
        device.manual_changes.hold_due,
        part.repeat.due,
        restarts.deadline(part),
        fail_safe.rest_deadline(part),
        part.watchdog.guard_ends,
        part.presence.reads_until,
        part.presence.returns_until,
        part.renewal_due if device.manual_changes.current.hold is None else math.inf,
        math.inf if part.binding.disconnected_since is None else fail_safe.disconnect_deadline(part),
        math.inf if part.delivery is None else device.sender.deadline(part, part.delivery),
    )

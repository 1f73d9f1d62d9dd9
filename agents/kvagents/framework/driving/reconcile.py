"""Starts and ends deliveries so that each part gets its desired value. Pure.

Events send nothing themselves. An event changes a part's slots, or notes a loss if the slots are right
and the device is wrong. :func:`pursue_targets` runs after each event and draws the consequences.

For example, a rule wishes a valve open, and a leak causes a safety hold. The hold fills the safety slot and notes
a loss. The new target is due, so "closed" is delivered. When the hold ends, the wish is the target again.
The wish is not due, having been delivered before, but the loss causes another delivery.

``target`` defines the slots, and ``part.losses`` the losses. docs/internals/outputs.md has the terms.
"""

from __future__ import annotations

from kvagents.framework.driving import agreement, fail_safe, manual, power_cuts, slats, wishes, write_results
from kvagents.framework.driving.device_state import DeviceState
from kvagents.framework.driving.part.losses import Loss
from kvagents.framework.driving.parts import Delivery, PartState
from kvagents.framework.driving.target import Cause, Target
from kvagents.framework.planning.profiles import TILT
from kvnode.model.causes import Reason


def pursue_targets(device: DeviceState) -> None:
    """Start a delivery where the target has changed or is lost. End the deliveries that have no target."""
    if device.rollback is not None and device.rollback.part.delivery is not device.rollback.delivery:
        write_results.roll_back_if_failed(device, device.rollback)
    for part in device.parts.values():
        slots = part.slots
        if slots.request is None and device.manual_changes.current.hold is not None:
            manual.reinstate_hold(device, part)
        if part.watchdog.is_abandoned and slots.request is None and slots.fail_safe is None:
            fail_safe.fall_back(part, Reason.WRITER_LOST)
        target = slots.desired()
        if target is not None and target.take():
            keeps_on = power_cuts.keeps_on(part, target)
            delivery = Delivery(target, target.value, target.cause, target.command, target.expires, keeps_on=keeps_on)
            device.sender.begin(part, delivery)
        elif part.delivery is not None and part.delivery.target is not target:
            device.sender.give_up(part)
            device.sender.cancel(part)
        if slots.is_locked and slots.request is not None and slots.request.is_due:
            agreement.accept(device, part, slots.request)
        has_lost_value = part.losses.reason is not None and device.safety.ruling is None
        if has_lost_value and part.binding.is_caught_up and target is not None:
            _deliver_again(device, part, target)
        if part.delivery is not None and part.traits.profile.name == TILT:
            slats.postpone_tilt(part, part.delivery, device.now)


def _deliver_again(device: DeviceState, part: PartState, target: Target) -> None:
    """Give a part its lost value. A device that is to be off gets no value that would switch the device on."""
    loss = part.losses.take_reason()
    if part.delivery is not None or part.traits.rules.is_action:
        return
    if target.cause is Cause.FAIL_SAFE:
        part.watchdog.abandon()
        device.sender.begin(part, Delivery(target, target.value, Cause.FAIL_SAFE))
        return
    if target.value is None or part.traits.profile.needs_cause(target.value):
        return
    main = part.main
    would_switch_on = main is not None and part.contradicts(target.value, main, main.slots.own_value)
    if would_switch_on:
        return
    wish = target.command if target.cause is Cause.WISH and target.command is part.received.wish else None
    device.sender.begin(part, Delivery(target, target.value, Cause.RESTORE, wish, loss=loss))


def end_first_reading(device: DeviceState, part: PartState) -> None:
    """Stop waiting for the first reading, and start on the wishes that have waited."""
    part.presence.stop_waiting()
    wishes.judge(device)
    pursue_targets(device)


def restore(device: DeviceState, *, was_away: bool) -> bool:
    """Mark the values that the device may have lost. Return True if any value will be restored.

    A door keeps its position without power, and its relay must not pulse again.
    """
    is_restoring = False
    for part in device.parts.values():
        traits = part.traits
        slots = part.slots
        if slots.fail_safe is not None or traits.rules.is_action:
            continue
        if traits.profile.needs_cause(slots.own_value):
            continue
        if was_away and traits.is_read and part.has_delivered_step:
            continue  # its report will show whether it has lost that
        restores_command = was_away and traits.is_restored and slots.request is not None
        if device.manual_changes.is_held or slots.has_standing_request or restores_command:
            is_restoring = True
            if part.binding.is_caught_up or not traits.resumes:  # otherwise, a newer command may yet object
                part.losses.lose_value(Loss.OUTAGE)
    return is_restoring

"""Applies what people do: manual changes, hand holds and releases. ``manual_changes`` stores the result. Pure.

A person's command becomes a manual change only after going out, so that a refused command does not overrule the
rules. A hand hold is in force even if the device cannot be reached.

For example, a person holds a heater off for an hour. When the bus accepts the write, :func:`choose_by_command` records
the hold, and the thermostat's wish is overruled. After the hour, :func:`count_hold` ends the manual change, and the
thermostat's newest wish is granted.
"""

from __future__ import annotations

from datetime import datetime
from typing import Final

from kvagents.framework.driving import fail_safe, request_slot, wishes
from kvagents.framework.driving.commands import Command
from kvagents.framework.driving.device_state import DeviceState
from kvagents.framework.driving.parts import Delivery, PartState
from kvagents.framework.driving.target import Cause, Target
from kvagents.framework.driving.verdicts import DONE
from kvnode.model.holds import DEVICE, MAX_HOLD_S, SafetyHold
from kvnode.model.outcomes import Outcome, Result, unmarked

ONE_TOUCH_S: Final = 5.0
"""Changes to different parts of a device within this time come from one touch."""


def choose_by_command(device: DeviceState, part: PartState, delivery: Delivery) -> None:
    """Record a person's command as a manual change, once the command has gone out or the device has reacted."""
    command = delivery.command
    manual_changes = device.manual_changes
    if command is None or command.is_automatic or delivery.cause is not Cause.COMMAND:
        return
    is_lone_action = part.traits.rules.is_action and len(device.parts) == 1
    if is_lone_action or part.traits.turn is not None:
        return
    has_newer_wish = part.delivery is not None and part.delivery.cause is Cause.WISH
    if has_newer_wish and part.traits.profile.is_temperature and not command.mark.hold_s:
        return  # a thermostat's write takes long, and has given way to that wish
    has_same_holder = command.holder is not None and command.holder == manual_changes.current.by
    is_renewal = has_same_holder and not manual_changes.is_held
    if is_renewal:
        manual_changes.note_renewed(part.traits.src)
    else:
        hold_s = min(command.mark.hold_s, MAX_HOLD_S)
        manual_changes.make(unmarked(command.author), command.dot, part.traits.src, hold_s, device.now, device.wall)
    for other in part.others:
        request_slot.end_standing(device, other)
    wishes.judge(device)
    if command.mark.hold_s:
        _make_hold(part, delivery)


def replace_by_command(device: DeviceState, part: PartState, delivery: Delivery) -> None:
    """Note that a program's command has replaced a person's value. A brightness may also switch its lamp."""
    if device.manual_changes.current.manual_change_id is None or delivery.cause is not Cause.COMMAND:
        return
    if delivery.command is None or not delivery.command.is_automatic:
        return
    device.manual_changes.note_replaced([part.traits.src])
    main = part.main
    if main is not None and part.contradicts(delivery.value, main, main.slots.last_value.value):
        device.manual_changes.note_replaced([main.traits.src])


def choose_at_device(device: DeviceState, part: PartState) -> None:
    """Record a change at the device as a manual change. One touch counts once, even if it changes several parts."""
    manual_change = device.manual_changes.current
    is_recent = manual_change.by == DEVICE and device.now < device.operated_at + ONE_TOUCH_S
    is_same_touch = is_recent and device.operated_part is not part
    if not is_same_touch:
        device.operated_part = part
        device.operated_at = device.now
        unique = f"{device.wall} {device.now} {manual_change.manual_change_id}"
        device.manual_changes.make(DEVICE, unique, part.traits.src, 0, device.now, device.wall)
    for sibling in device.parts.values():
        request_slot.end_standing(device, sibling)
        sibling.repeat.pause()
    if not part.watchdog.is_leased:
        part.watchdog.await_rest(None)
    request_slot.keep_reported_value(part)
    wishes.judge(device)


def keep_held_value(device: DeviceState, part: PartState, hold: SafetyHold) -> None:
    """Record the value of an ending safety hold as a manual change, so that nothing older moves the device."""
    if device.manual_changes.is_held and part.slots.last_value.value == hold.value:
        return
    device.manual_changes.make(hold.holder, f"{hold.holder} {device.wall}", part.traits.src, 0, device.now, device.wall)
    for sibling in device.parts.values():
        request_slot.end_standing(device, sibling)
    request_slot.replace_own_value(part, hold.value)


def release(device: DeviceState, part: PartState, command: Command) -> None:
    """End the manual change and the hand hold at a person's request."""
    age_s = (device.wall - command.written).total_seconds()
    if age_s > part.traits.rules.command_age_s:
        part.answer(command, Result(Outcome.EXPIRED, f"a release {age_s:.0f} s old is not carried out"))
    else:
        part.answer(command, DONE)
        end_manual_change(device, command.written)


def end_manual_change(device: DeviceState, since: datetime | None) -> None:
    """Give the device back to the rules. `since` is the time of a person's last decision."""
    if device.manual_changes.is_held:
        device.on_hold_ended()
    device.manual_changes.end(since)
    for part in device.parts.values():
        if part.slots.has_standing_request:
            request_slot.end_standing(device, part)
            request_slot.keep_for_restore(part)
    wishes.judge(device)


def count_hold(device: DeviceState) -> None:
    """Update the remaining time of the hand hold, and end a hold that has run out."""
    if device.manual_changes.count_hold(device.now, device.wall):
        end_manual_change(device, device.manual_changes.current.since)
        for part in device.parts.values():
            newest = part.received.newest
            if newest is not None and newest.is_over:  # its controller has died in the meantime
                fail_safe.abandon(part)
                part.watchdog.await_rest(part.traits.rest_of(newest), device.now)


def reinstate_hold(device: DeviceState, part: PartState) -> None:
    """Put the hand hold back in its slot, as after a start or after a command that has failed."""
    value = part.slots.last_value.value
    is_commanded = any(other.delivery and other.delivery.cause is Cause.COMMAND for other in part.others)
    has_the_hold = device.manual_changes.current.via == part.traits.src
    if not has_the_hold or value is None:
        return
    if is_commanded or not part.binding.is_caught_up:
        return
    is_lost = part.reports.value is not None and not part.has(value)
    request_slot.fill_standing(
        device, part, Target(value, Cause.HAND_HOLD, is_due=is_lost and not part.traits.is_timed(value))
    )


def is_waiting_hold(device: DeviceState, part: PartState, command: Command, age_s: float) -> bool:
    """Return True for a hand hold that has waited for the agent, and is neither over nor replaced."""
    since = device.manual_changes.current.since
    is_replaced = since is not None and since > command.written
    return age_s < command.mark.hold_s and not is_replaced and part.result(command) is None


def hold_unreached(device: DeviceState, part: PartState, command: Command, hold_s: float) -> None:
    """Put a hand hold in force although its value has not gone out. A door is held at its present position."""
    for sibling in device.parts.values():
        request_slot.end_standing(device, sibling)
    hold_s = min(hold_s, MAX_HOLD_S)
    device.manual_changes.make(unmarked(command.author), command.dot, part.traits.src, hold_s, device.now, device.wall)
    part.note_executed(command)
    wishes.judge(device)
    if part.traits.is_timed(command.value):
        if part.result(command) is None:
            device.sender.expire(part, command, "it is held where it is, because it was too late to move it")
        return
    request_slot.set_last_value(part, command.value)
    if part.delivery is not None and part.delivery.command is command:
        _make_hold(part, part.delivery)
    else:
        request_slot.fill_standing(device, part, Target(command.value, Cause.HAND_HOLD, command))


def _make_hold(part: PartState, delivery: Delivery) -> None:
    """Turn the delivery of a person's command into a hand hold's. Only a door's delivery then still expires."""
    delivery.become_hand_hold(is_ageless=not part.traits.is_timed(delivery.value))
    part.slots.hold(delivery.target, is_delivering=part.delivery is not None)
    part.watchdog.stop_timer()

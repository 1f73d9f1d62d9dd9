"""Reacts to a device's reports: values, absences, and operation by a person. Pure.

The value that was expected confirms a delivery. For any other change, ``classification`` names the origin, and the
reaction depends on the origin.

For example, a rule wishes a plug on, and the plug reports "off". If the plug came online a second ago, the origin is
the return, and the wish is delivered again. If the plug has been online and quiet, the origin is a person, whose manual
change overrules the wish.
"""

from __future__ import annotations

import math
from typing import Any

from kvagents.framework.driving import (
    agreement,
    attribution,
    classification,
    group_events,
    manual,
    motors,
    other_hosts,
    reconcile,
    request_slot,
    wishes,
    write_results,
)
from kvagents.framework.driving.classification import Origin
from kvagents.framework.driving.command_errors import STOPPED
from kvagents.framework.driving.device_state import DeviceState
from kvagents.framework.driving.part.losses import Loss
from kvagents.framework.driving.part.presence import Reach
from kvagents.framework.driving.parts import Delivery, PartState, Phase
from kvagents.framework.driving.target import PROTECTIVE, Cause
from kvagents.framework.driving.verdicts import DONE, UNANSWERED, wait_s
from kvagents.framework.planning.profiles import TILT
from kvnode.model.causes import UNKNOWN
from kvnode.model.outcomes import ON_ITS_WAY, Outcome


def reported(
    device: DeviceState, part: PartState, value: Any, delta: float, *, is_cached: bool = False, delay_s: float = 0.0
) -> None:
    """Take a value that the device reports, or that a broker has cached. Changes up to `delta` are noise.

    A report that was held up for `delay_s` may be older than the last write, and then neither answers nor overrules it.
    """
    reports = part.reports
    profile = part.traits.profile
    if part.traits.rules.is_action:
        return
    if part.presence.elsewhere is not None and _was_read_elsewhere(device, part, value):
        return
    before = reports.value
    is_first = part.presence.on_report()
    is_after_write = device.now - delay_s >= reports.asked_at
    is_expected = profile.is_close(reports.expected, value)
    has_changed = reports.on_reading(value, delta, is_expected=is_expected)
    if is_after_write:
        _explain(device, part, before, is_first=is_first, is_expected=is_expected, has_changed=has_changed)
    if not is_cached:
        part.presence.end_blackout()
    for other in part.others:
        if profile.kind == "cover" and other.traits.profile.kind == "move":
            other.reports.on_position(part.has)
    if part.presence.reads_until < math.inf:
        reconcile.end_first_reading(device, part)
    if is_after_write:
        _confirm_parts(device, part)
    if device.safety.ruling is not None and (is_first or has_changed):
        device.safety.correct(part, before)


def _explain(
    device: DeviceState, part: PartState, before: Any, *, is_first: bool, is_expected: bool, has_changed: bool
) -> None:
    """Find the cause of the value that a part has just reported, and react to it."""
    for written in device.parts.values():
        is_its_effect = has_changed and (is_expected or written is not part)
        if written.writing is not None and is_its_effect:
            manual.choose_by_command(device, written, written.writing)  # a rule may react to the reading
    if is_expected:
        _take_expected(device, part, before, has_changed=has_changed)
    elif has_changed and (before is not None or part.reports.travel is not None):
        is_held = device.manual_changes.is_held
        origin = classification.classify(part, before, device.now, is_first=is_first, is_held=is_held)
        attribution.note_origin(part, origin, before, now=device.now, wall=device.wall, is_first=is_first)
        _react(device, part, origin)
    elif before is None:
        attribution.note_unexplained(part, part.reports.value, device.wall)


def _take_expected(device: DeviceState, part: PartState, before: Any, *, has_changed: bool) -> None:
    """Take the answer to a write, or a last step that is too small for a change, as a blind's from 98 to 100."""
    reports = part.reports
    profile = part.traits.profile
    is_last_step = has_changed and reports.is_adopted and profile.is_close(reports.expected, before)
    if is_last_step:
        attribution.note_last_step(part, before)
        if device.safety.ruling is None and not part.slots.has_standing_request:
            part.slots.follow(before, reports.value)
    else:
        attribution.note_expected(part, reports.value, device.now, device.wall, has_changed=has_changed)
    reports.on_arrival(device.now, profile)


def _was_read_elsewhere(device: DeviceState, part: PartState, value: Any) -> bool:
    """Handle a first reading that the record of another instance explains. Returns False for any other."""
    other = part.presence.take_elsewhere()
    if other is None or value == part.reports.value or not part.traits.profile.is_close(other.found, value):
        return False
    reported_elsewhere(device, part, value)
    attribution.merge(part, other)
    if other.safety is not None:
        other_hosts.adopt_last_value(device, part, other)
    return True


def reported_elsewhere(device: DeviceState, part: PartState, value: Any) -> None:
    """Take another instance's reading. Its record has any manual change, so the device counts as having been away."""
    if value != part.reports.value and not part.traits.rules.is_action:
        if part.presence.reach is not Reach.AWAY:
            part.presence.on_back(device.now)
        reported(device, part, value, 0.0)
        part.causes.note_change(UNKNOWN)


def _react(device: DeviceState, part: PartState, origin: Origin) -> None:
    """React to a changed value, according to the origin."""
    traits = part.traits
    reports = part.reports
    if origin is Origin.PROGRESS:
        motors.progressed(device, part)
    elif origin is Origin.REVERSAL:
        motors.turned_back(device, part)
    if origin in (Origin.ANSWER, Origin.PROGRESS, Origin.REVERSAL):
        return
    if origin is Origin.GROUP:
        reports.on_group_reading(traits.profile)
    if origin is Origin.GROUP and part.delivery is not None and part.delivery.attempts:
        return  # it is being put back, or has been given a newer value
    reports.on_foreign_change()
    is_free = device.safety.ruling is None and part.losses.reason is None
    if origin is Origin.GROUP:
        group_events.follow_group(device, part)
    elif origin is Origin.OTHER_PART:
        if is_free and not part.slots.has_standing_request:
            end = reports.part_effect.end
            part.slots.remember(end if traits.profile.is_close(end, reports.value) else reports.value)
    elif origin is Origin.LOST_HOST:
        part.slots.remember(reports.value)
        manual.end_manual_change(device, device.manual_changes.current.since)
        reconcile.restore(device, was_away=False)
    elif origin is Origin.RETURN:
        _react_to_return(device, part, is_free=is_free)
    elif is_free and (traits.rules.repeat_s is None or part.repeat.is_paused):
        _react_to_person(device, part)


def _react_to_return(device: DeviceState, part: PartState, *, is_free: bool) -> None:
    """Restore a device that has lost its value. A free device with nothing to restore keeps the new value."""
    is_after_hold = any(sibling.needs_restoring for sibling in device.parts.values())
    if not part.traits.is_set_at_start and not is_after_hold:
        _end_retries(device)
    if is_free and part.has_delivered_step:
        request_slot.drop(part)
    is_restoring = reconcile.restore(device, was_away=True) or is_after_hold
    if part.is_left_on:
        part.slots.remember(False)
        part.losses.lose_value(Loss.OUTAGE)
    elif is_free and not is_restoring and not part.traits.is_restored:
        if part.received.newest is None or part.received.newest.value == part.slots.last_value.value:
            has_lost_power = device.now < part.presence.blackout_until or part.traits.forgets
            part.losses.lose_command(part.records.current.dot or None, is_explained=has_lost_power)
        request_slot.leave_at(part, part.reports.value)


def _react_to_person(device: DeviceState, part: PartState) -> None:
    may_be_return = part.traits.rules.restore and not part.traits.tells_absence
    if not (may_be_return and reconcile.restore(device, was_away=False)):
        operated(device, part)


def _confirm_parts(device: DeviceState, part: PartState) -> None:
    """Confirm the part that has reported, and those that its report answers for."""
    for affected in device.parts.values():
        if affected is part or (part is part.main and affected.reports.on_main_reading(affected.traits.profile)):
            _confirm(device, affected)


def _confirm(device: DeviceState, part: PartState) -> None:
    """End the delivery that the device has fulfilled, however late."""
    delivery = part.writing or part.delivery
    if delivery is None:
        _confirm_late(device, part)
        return
    if _answers_overtaken_write(part, delivery):
        delivery.await_report(device.now + wait_s(part, delivery))
    delivery.note_report()
    if delivery.attempts and delivery.phase is not Phase.WRITING and part.has(delivery.value):
        write_results.take_effect(device, part, delivery)
        device.sender.finish(part, delivery, DONE)


def _answers_overtaken_write(part: PartState, delivery: Delivery) -> bool:
    """Return True if the device has only now got to the write before ours. Safety does not wait for that."""
    is_first_report = delivery.phase is Phase.AWAITED and delivery.attempts == 1 and not delivery.has_reported
    if not is_first_report or delivery.cause in PROTECTIVE or part.traits.profile.has_motor:
        return False
    return part.traits.profile.is_close(delivery.overtakes, part.reports.value)


def _confirm_late(device: DeviceState, part: PartState) -> None:
    """Correct the outcome of a command that the device has fulfilled after its delivery had ended."""
    device.errors.close(part, only="no_answer")
    command = part.received.newest
    known = part.result(command)
    is_unfulfilled = known is not None and (known.outcome is Outcome.FAILED or known in (UNANSWERED, ON_ITS_WAY))
    if not is_unfulfilled or command is None:
        return
    if part.has(command.value) and not part.is_door_sent_away_from(command.value, device.now):
        part.answer(command, DONE)
        device.errors.close(part)


def operated(device: DeviceState, part: PartState, asked: Any = None) -> None:
    """Note that a person has operated the device, with or without a change. `asked` is the value, if known."""
    part.presence.end_blackout()
    for sibling in device.parts.values():
        sibling.reports.on_operated(is_this_part=sibling is part)
    if device.safety.ruling is not None:
        if asked is not None:
            agreement.accept_wall_switch(device, part, asked)
        device.safety.correct(part, part.reports.value)
        device.safety.turn_back()
        return
    _end_retries(device)
    device.errors.close(part, only=STOPPED)
    if part.traits.turn is None and not part.watchdog.is_leased and not part.traits.rules.is_action:
        manual.choose_at_device(device, part)


def _end_retries(device: DeviceState) -> None:
    for part in device.parts.values():
        delivery = part.delivery
        if delivery is None or part.slots.has_standing_request:
            continue
        has_waited = delivery.keeps_on or part.traits.profile.name == TILT  # so it is older than this change
        if delivery.attempts or has_waited:
            device.sender.give_up(part, wishes.AT_THE_DEVICE)


def away(device: DeviceState, part: PartState, reason: str | None) -> None:
    """Note why the device is out of reach. None means that the device is within reach."""
    if reason is not None:
        part.presence.on_away(reason)
        device.errors.close(part, only="no_answer")
    elif part.presence.reach is Reach.AWAY:
        part.outages.note_return(device.now)
        part.presence.on_back(device.now)
        if (delivery := part.delivery) is not None and delivery.phase is Phase.DUE:
            must_read = delivery.cause is Cause.COMMAND and part.traits.is_read and part.presence.is_unread
            delivery.make_due(device.now + (1.0 if must_read else 0.0))  # a report may show that a person was there

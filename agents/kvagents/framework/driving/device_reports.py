"""Reacts to what a device reports: its values, its absence, and that a person has operated it. Pure.

The value that was expected confirms a delivery. For any other change, ``classification`` names the origin, and the
reaction depends on that.

For example, a rule wishes a plug on, and the plug reports "off". If it came back online a second ago, the origin is
its return, and the wish is delivered again. If it has been online and quiet, the origin is a person, whose choice
overrules the wish.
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
from kvagents.framework.driving.parts import SETTLE_S, PartState, Phase
from kvagents.framework.driving.target import Cause
from kvagents.framework.driving.verdicts import DONE, UNANSWERED
from kvagents.framework.planning.deadband import is_number
from kvagents.framework.planning.habits import TILT
from kvnode.model.causes import UNKNOWN
from kvnode.model.outcomes import ON_ITS_WAY, Outcome


def reported(device: DeviceState, part: PartState, value: Any, delta: float, *, is_cached: bool = False) -> None:
    """Take a value that the device reports, or that a broker has cached. Changes up to `delta` are noise."""
    reports = part.reports
    habits = part.traits.habits
    if part.traits.rules.is_action:
        return
    if reports.elsewhere is not None and _was_read_elsewhere(device, part, value):
        return
    before = reports.value
    is_first = reports.is_unread
    is_same = value == before
    if not is_same and is_number(value) and is_number(before):
        is_same = abs(value - before) <= delta
    is_expected = habits.is_close(reports.expected, value)
    reports.note_reading(value, is_noise=is_same and not is_expected)
    for written in device.parts.values():
        is_its_effect = not is_same and (is_expected or written is not part)
        if written.writing is not None and is_its_effect:
            manual.choose_by_command(
                device, written, written.writing
            )  # a rule that reacts to the reading has to know of it
    if is_expected:
        attribution.note_expected(part, value, device.now, device.wall, has_changed=not is_same)
        classification.note_arrival(part, device.now)
    elif not is_same and (before is not None or reports.travel is not None):
        origin = classification.classify(part, before, device.now, is_first=is_first, is_held=device.choices.is_held)
        attribution.note_origin(part, origin, before, now=device.now, wall=device.wall, is_first=is_first)
        _react(device, part, origin)
    elif before is None:
        attribution.note_unexplained(part, value, device.wall)
    if not is_cached:
        reports.end_blackout()
    if habits.kind == "cover":
        classification.note_position(part)
    if reports.reads_until < math.inf:
        reconcile.end_first_reading(device, part)
    for affected in device.parts.values():
        if affected is part or (part is part.main and affected.traits.habits.surely_switches):
            affected.reports.end_silence()
            _confirm(device, affected)
    if device.safety.ruling is not None and (is_first or not is_same):
        device.safety.correct(part, before)


def _was_read_elsewhere(device: DeviceState, part: PartState, value: Any) -> bool:
    """Handle a first reading that the record of another instance explains. Returns False for any other."""
    other = part.reports.take_elsewhere()
    if other is None or value == part.reports.value or not part.traits.habits.is_close(other.found, value):
        return False
    reported_elsewhere(device, part, value)
    attribution.merge(part, other)
    if other.safety is not None:
        other_hosts.adopt_last_value(device, part, other)
    return True


def reported_elsewhere(device: DeviceState, part: PartState, value: Any) -> None:
    """Take the reading of another instance. Its record has any choice, so the device counts as having been away."""
    if value != part.reports.value and not part.traits.rules.is_action:
        part.reports.begin_return(device.now + SETTLE_S)
        reported(device, part, value, 0.0)
        part.causes.note_change(UNKNOWN)


def _react(device: DeviceState, part: PartState, origin: Origin) -> None:
    """React to a changed value, according to where it comes from."""
    traits = part.traits
    reports = part.reports
    if origin is Origin.PROGRESS:
        classification.note_progress(part, device.now)
        motors.progressed(device, part)
    elif origin is Origin.REVERSAL:
        motors.turned_back(device, part)
    if origin in (Origin.ANSWER, Origin.PROGRESS, Origin.REVERSAL):
        return
    if origin is Origin.GROUP:
        classification.note_group_effect(part)
    if origin is Origin.GROUP and part.delivery is not None and part.delivery.attempts:
        return  # it is being put back, or has been given a newer value
    reports.accept_change()
    is_free = device.safety.ruling is None and part.losses.reason is None
    if origin is Origin.GROUP:
        group_events.follow_group(device, part)
    elif origin is Origin.OTHER_PART:
        if is_free and not part.slots.has_standing_request:
            part.slots.remember(reports.value)
    elif origin is Origin.LOST_HOST:
        part.slots.remember(reports.value)
        manual.end_choice(device, device.choices.current.since)
        reconcile.restore(device, was_away=False)
    elif origin is Origin.RETURN:
        _react_to_return(device, part, is_free=is_free)
    elif is_free and (traits.rules.repeat_s is None or part.repeat.is_paused):
        _react_to_person(device, part)


def _react_to_return(device: DeviceState, part: PartState, *, is_free: bool) -> None:
    """Restore a device that has lost its value. If it `is_free` and nothing is to be restored, accept the new one."""
    is_owed = any(sibling.is_owed_its_value for sibling in device.parts.values())
    if not part.traits.is_set_at_start and not is_owed:
        _end_retries(device)
    if is_free and part.has_delivered_step:
        request_slot.drop(part)
    is_restoring = reconcile.restore(device, was_away=True) or is_owed
    if part.is_left_on:
        part.slots.remember(False)
        part.losses.lose_value(Loss.OUTAGE)
    elif is_free and not is_restoring and not part.traits.is_restored:
        if part.received.newest is None or part.received.newest.value == part.slots.last_value.value:
            has_lost_power = device.now < part.reports.blackout_until or part.traits.forgets
            part.losses.lose_command(part.ledger.record.dot or None, is_explained=has_lost_power)
        request_slot.leave_at(part, part.reports.value)


def _react_to_person(device: DeviceState, part: PartState) -> None:
    may_be_return = part.traits.rules.restore and not part.traits.tells_absence
    if not (may_be_return and reconcile.restore(device, was_away=False)):
        operated(device, part)


def _confirm(device: DeviceState, part: PartState) -> None:
    """End the delivery that the device has fulfilled, however late."""
    delivery = part.writing or part.delivery
    if delivery is None:
        _confirm_late(device, part)
        return
    delivery.note_report()
    if delivery.attempts and delivery.phase is not Phase.WRITING and part.has(delivery.value):
        write_results.take_effect(device, part, delivery)
        device.sender.finish(part, delivery, DONE)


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
    """Note that a person has operated the device, even if it reports no change. `asked` is the value, if known."""
    reports = part.reports
    reports.accept_change()
    reports.stop_expecting()
    reports.end_blackout()
    for sibling in device.parts.values():
        sibling.reports.end_travel()
        sibling.reports.end_group_effect()
    if device.safety.ruling is not None:
        if asked is not None:
            agreement.accept_wall_switch(device, part, asked)
        device.safety.correct(part, reports.value)
        device.safety.turn_back()
        return
    _end_retries(device)
    device.errors.close(part, only=STOPPED)
    if part.traits.turn is None and not part.is_leased and not part.traits.rules.is_action:
        manual.choose_at_device(device, part)


def _end_retries(device: DeviceState) -> None:
    for part in device.parts.values():
        delivery = part.delivery
        if delivery is None or part.slots.has_standing_request:
            continue
        has_waited = delivery.keeps_on or part.traits.habits.name == TILT  # so it is older than this change
        if delivery.attempts or has_waited:
            device.sender.give_up(part, wishes.AT_THE_DEVICE)


def away(device: DeviceState, part: PartState, reason: str | None) -> None:
    """Note why the device is known to be out of reach; or, with None, that it is not."""
    reports = part.reports
    was_away = part.reports.away is not None
    reports.note_absence(reason)
    if reason is not None:
        reports.await_return()
        device.errors.close(part, only="no_answer")
    elif was_away:
        part.outages.note_return(device.now)
        reports.begin_return(device.now + SETTLE_S)
        if (delivery := part.delivery) is not None and delivery.phase is Phase.DUE:
            must_read = delivery.cause is Cause.COMMAND and part.traits.is_read and reports.is_unread
            delivery.make_due(device.now + (1.0 if must_read else 0.0))  # a report may show that a person was there

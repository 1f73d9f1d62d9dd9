"""Decides which wishes of rules are carried out. Pure.

A wish is a command without an age. A wish names the last manual change that its rule knew of, and is granted
unless there is a later manual change. An overruled wish is kept, and :func:`judge` considers the wish again whenever
the manual change or a hold changes.

For example, a rule wishes a lamp on, and a person presses the wall switch. The press is a manual change, which the
wish does not name, so the lamp stays off even if the wish arrives again. The rule's next edge makes a wish that names
the manual change. The new wish is granted, and ends it.
"""

from __future__ import annotations

import math
from datetime import timedelta
from typing import Final

from kvagents.framework.driving import request_slot
from kvagents.framework.driving.commands import Command
from kvagents.framework.driving.contest import contest
from kvagents.framework.driving.device_state import DeviceState
from kvagents.framework.driving.part.losses import Loss
from kvagents.framework.driving.parts import PartState, Phase
from kvagents.framework.driving.target import Cause, Target
from kvagents.framework.driving.verdicts import SENT
from kvnode.model.causes import Reason
from kvnode.model.holds import DEVICE, MID_RUN
from kvnode.model.outcomes import Outcome, Result

AFTER_HOLD_S: Final = 5.0
"""A wish that is granted this soon after a hold has ended gives that end as its reason."""
BRIEF_READ_S: Final = 0.5
"""After a start, an urgent wish waits this long for the device's state. Other wishes wait for ``FIRST_READING_S``."""
URGENT_FOR: Final = timedelta(seconds=10)
"""This covers a wish that was made during a takeover."""
LATE: Final = timedelta(seconds=1)
"""A wish that has taken longer to arrive has waited for a link."""
AT_THE_DEVICE: Final = "it was changed at the device"


def take(device: DeviceState, part: PartState, wish: Command) -> None:
    """Note a wish, and grant the wish unless a manual change or a hold objects."""
    if part.received.on_wish(wish):
        part.outages.on_new_wish(device.now, is_late=device.wall - wish.written > LATE)
    if part.received.outdated != wish.dot and not contest(part, wish, device.sender):
        part.received.outdate(wish)
    judge(device)


def end(device: DeviceState, part: PartState, notice: Command) -> None:
    """Stop pursuing a wish that no rule wants any more. The `notice` takes over its outcome."""
    slots = part.slots
    delivery = part.delivery
    last = part.records.current.last
    was_sent = part.reports.sent == notice.value
    part.note_executed(notice)
    if part.result(notice) is None:
        part.answer(notice, last.result if last and was_sent else Result(Outcome.EXPIRED, "its rule has ended"))
    if slots.end_wish():
        if delivery is not None and delivery.target is slots.request and delivery.phase is not Phase.DUE:
            delivery.end_with_attempt(notice, device.now)
        elif delivery is not None or slots.fail_safe is not None or part.losses.reason is not None:
            device.sender.give_up(part)
            slots.withdraw()
    if part.traits.rules.restore and not device.manual_changes.is_held:
        request_slot.keep_for_restore(part)
        if not part.binding.is_caught_up:
            part.losses.lose_value(Loss.RESTART)


def judge(device: DeviceState) -> None:
    """Give the slot to each wish that nobody has overruled."""
    is_reading = any(part.presence.reads_until < math.inf for part in device.parts.values())
    for part in device.parts.values():
        wish = part.received.valid_wish
        request = part.slots.request
        manual_change = device.manual_changes.current
        if wish is None:
            continue
        has_the_slot = request is not None and request.command is wish
        if not manual_change.admits(wish.mark.after):
            if manual_change.hold is None or manual_change.via != part.traits.src:
                request_slot.end_standing(device, part)
            why = AT_THE_DEVICE if manual_change.by == DEVICE else f"{manual_change.by or 'a person'} chose otherwise"
            part.overrule(wish, device.manual_changes.refusal or why)
        elif device.safety.ruling is not None and not has_the_slot and not device.safety.agrees(part, wish.value):
            request_slot.end_standing(device, part)
            part.overrule(wish, device.safety.ruling.refusal)
        elif is_reading:
            if _is_urgent(device, part, wish):
                for sibling in device.parts.values():
                    sibling.presence.shorten_wait(sibling.binding.started_at + BRIEF_READ_S)
        elif not has_the_slot and not _is_lost_step(part, wish):
            _grant(device, part, wish)


def _is_lost_step(part: PartState, wish: Command) -> bool:
    return wish.dot == part.losses.command and MID_RUN in wish.mark.after


def _is_urgent(device: DeviceState, part: PartState, wish: Command) -> bool:
    """Return True for a new wish to switch the device over. A person who did so unseen has wanted the same."""
    main = part.main
    if main is None or part.result(wish) is not None or device.wall - wish.written > URGENT_FOR:
        return False
    return {part.traits.profile.power(wish.value), main.traits.profile.power(main.reports.value)} == {True, False}


def _grant(device: DeviceState, part: PartState, wish: Command) -> None:
    """Put a wish in the request slot, which ends the manual change and the contradicting requests of other parts."""
    reason = Reason.HOLD_ENDED if device.now < device.freed_at + AFTER_HOLD_S else None
    is_due = not _was_delivered(part, wish)
    expires = math.inf
    if not part.traits.profile.needs_cause(wish.value):
        is_due |= part.traits.is_set_at_start and not part.binding.is_caught_up
    elif is_due:
        age_s = abs((device.wall - wish.written).total_seconds())
        expires = device.now + part.traits.rules.command_age_s - age_s
        known = part.result(wish)
        if known is not None and known.outcome is Outcome.OVERRULED:
            return
    manual_change_id = device.manual_changes.current.manual_change_id
    if manual_change_id:
        device.manual_changes.end(device.manual_changes.current.since)
    for other in part.others:
        other_wish = other.received.wish
        if manual_change_id and other_wish is not None and manual_change_id not in other_wish.mark.after:
            other.received.outdate(other_wish)  # or a wish that the person had overruled would come back
        if other.slots.request is not None and part.contradicts(wish.value, other, other.slots.request.value):
            request_slot.drop(other)
        if part.contradicts(wish.value, other, other.slots.own_value):
            other.losses.take_reason()
            if other.delivery is not None and other.delivery.cause is Cause.RESTORE:
                device.sender.give_up(other)
    request_slot.fill_standing(device, part, Target(wish.value, Cause.WISH, wish, is_due, expires, reason=reason))


def _was_delivered(part: PartState, wish: Command) -> bool:
    """Return True if a wish needs no further attempt, as when a restart finds the wish in the tree."""
    known = part.result(wish)
    profile = part.traits.profile
    is_single = profile.sends_once or profile.needs_cause(wish.value)
    was_overruled = known is not None and known.outcome is Outcome.OVERRULED
    if is_single and part.records.current.dot == wish.dot and not was_overruled:
        if known is None:
            part.answer(wish, SENT)
        return True
    if known is None:
        return False
    if known.outcome is Outcome.FAILED:
        return profile.has_motor and known.took is not None  # it was stopped on its way
    is_unconfirmed = known.outcome is Outcome.SENT and profile.timeout_s > 0
    return known.is_carried_out and not is_unconfirmed

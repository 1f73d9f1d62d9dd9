"""Names the cause of each write, and credits each change of a device to one. Pure.

Nothing here affects what is written. The result goes into the record, where ``kvnode.model.causes`` reads it.

For example, a person opens a valve, and the agent stops. The last write has the cause "fail-safe value at a stop".
It replaces the person's command as the cause once the valve shows that value, and no sooner, since a write may fail.
"""

from __future__ import annotations

from datetime import datetime, timedelta
from typing import Any, Final

from kvagents.framework.driving.classification import Origin
from kvagents.framework.driving.commands import Command
from kvagents.framework.driving.part.losses import Loss
from kvagents.framework.driving.parts import Delivery, PartState
from kvagents.framework.driving.target import Cause
from kvagents.framework.planning.deadband import is_number
from kvagents.framework.planning.profiles import STOP, TRAVEL_S
from kvnode.model.causes import OBSERVED, Attribution, Reason
from kvnode.model.holds import Decision

SEEN_WITHIN: Final = timedelta(seconds=TRAVEL_S)
"""A change that one host has seen this soon after another host's write is the effect of that write."""
BACKLOG_S: Final = 10.0
"""How long a slow device may take to work off writes that came in quick succession."""


def of_write(part: PartState, delivery: Delivery, wall: datetime) -> Attribution:
    """Return the cause of a delivery."""
    target = delivery.target
    value = delivery.value
    if delivery.cause is Cause.SAFETY:
        return Attribution(Reason.SAFETY, value, wall, "" if target.hold is None else target.hold.holder)
    if delivery.cause is Cause.FAIL_SAFE:
        return Attribution(target.reason or Reason.WRITER_LOST, value, wall)
    of_group = part.reports.group_effect.cause
    may_stand_for_group = delivery.cause is Cause.RESTORE and delivery.loss is None
    if may_stand_for_group and of_group is not None and of_group.value == value:
        return of_group
    again = Reason.HOLD_ENDED if delivery.loss is Loss.SAFETY_HOLD else Reason.RESTORE
    command = target.command
    if command is None or command.value != value:
        return Attribution(again, value, wall)
    asked = Attribution.of(command.author, command.user, value, command.written)
    if command.lease_s is not None or part.traits.turn is not None:
        return asked._replace(value=None, time=None)
    if delivery.cause is Cause.RESTORE:
        return asked._replace(reason=again, time=wall)
    if target.reason is not None:
        return asked._replace(reason=target.reason, time=wall)
    return asked


def note_accepted(part: PartState, delivery: Delivery, answer: Any, wall: datetime) -> None:
    """Credit a write that the bus has accepted, if that is all there is to know. `answer` is the read-back, or None."""
    if answer is None and (not part.traits.is_read or part.has(delivery.value)):
        _credit_write(part, delivery.value, wall)
    elif answer is not None and (answer != part.reports.value or part.has(delivery.value)):
        _credit_write(part, answer, wall)
    if part.traits.profile.name == STOP and part.main is not None:
        _note_stop(part.main, of_write(part, delivery, wall)._replace(via=part.traits.src), wall)


def _note_stop(motor: PartState, stop: Attribution, wall: datetime) -> None:
    """Credit the position of a motor on its way to the stop. It may have reported that position already."""
    sent = motor.causes.current
    position = motor.reports.value
    if sent is None or sent.time is None or not is_number(position):
        return
    if not motor.has(sent.value) and wall < sent.time + SEEN_WITHIN:
        motor.causes.note_effect(stop._replace(value=position))


def note_expected(part: PartState, value: Any, now: float, wall: datetime, *, has_changed: bool) -> None:
    """Credit the value that was last written, unless that write was refused or is long past."""
    if part.writing is not None and not has_changed:
        return  # the bus may yet refuse it
    if _is_awaited(part, now):
        _credit_write(part, value, wall)
    elif has_changed:
        note_unexplained(part, value, wall)


def note_unexplained(part: PartState, value: Any, wall: datetime) -> None:
    """Note a value that was not seen to come about. The recorded cause stands if it names this value."""
    current = part.causes.current
    if current is None or not part.traits.profile.is_close(current.value, value):
        part.causes.note_change(Attribution(Reason.UNKNOWN, value, wall))


def note_last_step(part: PartState, before: Any) -> None:
    """Let the cause of the value `before` also explain a last small step from there."""
    current = part.causes.current
    if current is not None and current.value == before:
        part.causes.note_effect(current._replace(value=part.reports.value))


def note_running_lease(part: PartState, lease: Command) -> None:
    """Credit a lease that an earlier run has carried out. The recorded cause lacks the lease's value."""
    current = part.causes.current
    if current is None:
        return
    is_recorded = current.reason is Reason.COMMAND and current.value is None
    is_read = current.reason is Reason.UNKNOWN and part.has(lease.value)
    if is_recorded or is_read:
        part.causes.note_change(Attribution.of(lease.author, lease.user, lease.value, lease.written))


def note_origin(part: PartState, origin: Origin, before: Any, now: float, wall: datetime, *, is_first: bool) -> None:
    """Credit any other change, according to its classification."""
    reports = part.reports
    value = reports.value
    is_on_its_way = origin is Origin.PERSON and _follows_a_write(part, before, now)
    if is_on_its_way or origin in (Origin.ANSWER, Origin.PROGRESS):
        _credit_write(part, value, wall)
        return
    may_be_ours = is_first or now < part.causes.overtaken_at + BACKLOG_S
    effect = {Origin.GROUP: reports.group_effect, Origin.OTHER_PART: reports.part_effect}.get(origin)
    if effect is not None and effect.cause is not None:
        is_sent_to_end = effect.end is not None and part.traits.profile.kind == "cover"
        part.causes.note_effect(effect.cause._replace(value=effect.end if is_sent_to_end else value))
    elif origin is Origin.RETURN:
        part.causes.note_change(Attribution(Reason.OUTAGE, value, wall))
    elif origin is Origin.REVERSAL or (origin is Origin.PERSON and not may_be_ours):
        part.causes.note_change(Attribution(Reason.DEVICE, value, wall))
    else:
        part.causes.note_change(Attribution(Reason.UNKNOWN, value, wall))


def note_derived(part: PartState, value: Any, now: float, wall: datetime) -> None:
    """Credit the value of a group that follows from its members."""
    current = part.causes.current
    is_on_its_way = is_number(value) or value == part.reports.expected
    if is_on_its_way and _is_awaited(part, now):
        _credit_write(part, value, wall)
    elif current is None or current.value != value:
        part.causes.note_change(Attribution(Reason.MEMBERS))


def merge(part: PartState, other: Decision) -> None:
    """Take the cause from the record of another host, if that is the better explanation of the present value."""
    theirs = Attribution.recorded_in(other)
    ours = part.causes.current
    if theirs is None or theirs.time is None or not part.has(theirs.value):
        return
    if ours is not None and ours.time is not None and ours.reason is not Reason.UNKNOWN:
        is_older = _last_seen(theirs, theirs.time) <= _last_seen(ours, ours.time)
        if is_older:
            return
    part.causes.note_change(theirs)


def _last_seen(cause: Attribution, time: datetime) -> datetime:
    return time if cause.reason in OBSERVED else time + SEEN_WITHIN


def _is_awaited(part: PartState, now: float) -> bool:
    reports = part.reports
    if part.writing is not None or (part.delivery is not None and part.delivery.attempts):
        return True
    if reports.travel is not None and now < reports.travel.until:
        return True
    return now < reports.expected_since + max(TRAVEL_S, part.traits.profile.asleep_s)


def _follows_a_write(part: PartState, before: Any, now: float) -> bool:
    """Return True if a motor goes where a recent write has sent it, although the machine no longer expects that."""
    written = part.causes.written
    if not written or not part.traits.profile.has_motor or now >= part.tried_at + TRAVEL_S:
        return False
    if any(part.has(write.value) for write in written[1:]):  # the last write may have been refused or lost
        return True
    if part.traits.profile.is_door:
        return False
    position = part.reports.value
    target = written[0].value
    return all(map(is_number, (position, before, target))) and abs(position - target) < abs(before - target)


def _credit_write(part: PartState, value: Any, wall: datetime) -> None:
    """Credit the write that has asked for a value. Any other number comes from the last one, as on a motor's way."""
    causes = part.causes
    for write in causes.written:
        if write.value is None:
            causes.note_effect(write)
            return
        if part.traits.profile.is_close(write.value, value):
            causes.note_effect(write._replace(value=value))
            return
        if is_number(value) and not part.traits.profile.has_motor:
            break
    if isinstance(value, bool | str):
        causes.note_effect(Attribution(Reason.UNKNOWN, value, wall))
    elif causes.written:
        causes.note_effect(causes.written[0])

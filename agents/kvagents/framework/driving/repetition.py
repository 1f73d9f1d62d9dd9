"""Repeats an output's value at intervals, and resumes that after a restart of its agent. Pure.

Wishes and hand holds are set again anyway. An ordinary command is carried out only once, so without this a device that
needs its value at intervals would fall back to its default.
"""

from __future__ import annotations

from kvagents.framework.driving.device_state import DeviceState
from kvagents.framework.driving.part.losses import Loss
from kvagents.framework.driving.parts import Delivery, PartState
from kvagents.framework.driving.target import PROTECTIVE, Cause, Target
from kvnode.model.holds import DEVICE
from kvnode.model.outcomes import Outcome


def repeat(device: DeviceState, part: PartState) -> None:
    """Write the last value again, for a device that needs that at intervals."""
    last = part.applied
    target = part.slots.desired()
    part.repeat.cancel()
    if last is None or target is None:
        return
    if part.repeat.is_paused and not part.slots.is_locked:
        if part.slots.has_standing_request and part.delivery is None:
            device.sender.begin(part, Delivery(target, target.value, Cause.RESTORE))
        else:
            part.repeat.restart(device.now, part.traits.rules.repeat_s)
    elif part.delivery is last:
        last.make_due(device.now)
    elif part.delivery is None and (last.cause is Cause.SAFETY) == part.slots.is_locked:
        cause = last.cause if last.cause in PROTECTIVE else Cause.RESTORE
        device.sender.resume(part, Delivery(target, last.value, cause))


def resume_repeat(device: DeviceState, part: PartState) -> None:
    """Go on with the value that the earlier run was repeating, unless something else decides the output now."""
    rules = part.traits.rules
    slots = part.slots
    if rules.repeat_s is None or rules.renew_within_s is not None or part.traits.profile.opens_a_way:
        return
    if slots.safety is not None and part.delivery is None:
        device.safety.insist(part, slots.safety)
    is_decided = slots.request is not None or slots.fail_safe is not None or device.manual_changes.is_held
    if not is_decided and (target := _earlier_target(device, part)) is not None:
        slots.admit(target)
        part.losses.lose_value(Loss.RESTART)


def _earlier_target(device: DeviceState, part: PartState) -> Target | None:
    """Return what the output had last. A command does not return after the fail-safe value, or after its lease."""
    command = part.received.newest
    decision = part.records.at_start.decision
    if command is None or command.is_over or part.records.at_start.time is None:
        return None
    manual_change = device.manual_changes.current
    if manual_change.by == DEVICE and manual_change.since is not None and manual_change.since > command.written:
        return None  # a wall switch has ended the repetition
    result = part.result(command)
    if result is not None and result.outcome is Outcome.EXPIRED:
        return None
    if command.lease_s is not None:
        return Target(command.value, Cause.COMMAND, command, is_due=False, lease_ends=device.now + command.lease_s)
    if decision is None or decision.goal is None:
        return None
    is_fail_safe = decision.sent == part.traits.rules.fail_safe
    return Target(decision.sent if is_fail_safe else decision.goal, Cause.RESTORE, is_due=False)

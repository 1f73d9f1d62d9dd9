"""Resumes the repetition of an output's value after a restart of its agent. Pure.

Wishes and hand holds are set again anyway. An ordinary command is carried out only once, so without this a device that
needs its value at intervals would fall back to its default.
"""

from __future__ import annotations

from kvagents.framework.driving.device_state import DeviceState
from kvagents.framework.driving.parts import Loss, PartState
from kvagents.framework.driving.target import Cause, Target
from kvnode.model.holds import DEVICE
from kvnode.model.outcomes import Outcome


def resume_repeat(device: DeviceState, part: PartState) -> None:
    """Go on with the value that the earlier run was repeating, unless something else decides the output now."""
    rules = part.traits.rules
    slots = part.slots
    if rules.repeat_s is None or rules.renew_within_s is not None or part.traits.habits.opens_a_way:
        return
    if slots.safety is not None and part.delivery is None:
        device.sender.correct(part, slots.safety)
    is_decided = slots.request is not None or slots.fail_safe is not None or device.choices.is_held
    if not is_decided and (target := _earlier_target(device, part)) is not None:
        slots.request = target
        part.lost_to = Loss.RESTART


def _earlier_target(device: DeviceState, part: PartState) -> Target | None:
    """Return what the output had last. A command does not return after the fail-safe value, or after its lease."""
    command = part.newest
    decision = part.earlier.decision
    if command is None or command.is_over or part.earlier.time is None:
        return None
    choice = device.choices.current
    if choice.by == DEVICE and choice.since is not None and choice.since > command.written:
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

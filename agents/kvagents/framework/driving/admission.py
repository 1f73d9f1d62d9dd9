"""Admits or refuses what arrives from the tree: commands, leases, setpoints with a turn, and safety holds. Pure.

:func:`commanded` passes wishes on to ``wishes``, and releases to ``manual``. An ordinary command gets the request slot
unless a hold objects, the command was executed before or is too old, or another part has a stronger command.

For example, a person sends "on" while the agent restarts. Five seconds later, the agent finds the command in the tree
and admits the command. After the next restart, the record names the same command as executed, so nothing is
sent. Had the first restart taken longer than ``command_age``, the outcome would have been ``expired``.
"""

from __future__ import annotations

import math
from dataclasses import replace

from kvagents.framework.driving import attribution, fail_safe, manual, request_slot, wishes
from kvagents.framework.driving.commands import Command
from kvagents.framework.driving.contest import contest
from kvagents.framework.driving.device_state import DeviceState
from kvagents.framework.driving.part.losses import Loss
from kvagents.framework.driving.parts import PartState
from kvagents.framework.driving.target import Cause, Target
from kvagents.framework.driving.verdicts import SENT
from kvagents.framework.errors import shown
from kvagents.framework.planning.profiles import STOP
from kvnode.model.fencing import DEPOSED
from kvnode.model.holds import ENDED, RENEWS, Intent, SafetyHold, is_guard
from kvnode.model.outcomes import Last, Outcome, Result
from kvnode.model.trial import HELD_BACK


def commanded(device: DeviceState, part: PartState, command: Command) -> None:
    """Take a write to the command path: a new command, a command from before the start, or the end of a lease."""
    part.received.on_write(command)
    part.binding.note_command()
    intent = command.mark.intent
    if part.traits.turn is not None:
        part.overrule(command, f"the output obeys only a controller that answers the turns at {part.traits.turn}")
        return
    if ENDED in command.mark.after:
        wishes.end(device, part, command)
        return
    is_control_loops = command.lease_s is not None and command.is_automatic
    if is_control_loops:
        follow_guard(device, part, command)
    guard = part.watchdog.guard
    if guard is not None and intent is not Intent.RELEASE and command.value != guard.value:
        part.overrule(command, f"the guard of {guard.holder} keeps it at {shown(guard.value)}")
        return
    if part.result(command) == HELD_BACK and not is_control_loops and _is_answered(part, command):
        return  # a trial has refused it. A rule wishes anew if it still has a cause
    if intent is Intent.WISH and part.traits.takes_wishes:
        wishes.take(device, part, command)
        return
    known = part.result(command) if command.lease_s is None else None
    if known is not None and (known.outcome is Outcome.OVERRULED or intent is Intent.RELEASE):
        return
    if intent is Intent.RELEASE:
        manual.release(device, part, command)
    elif why := _objection(device, part, command):
        part.overrule(None if command.is_over else command, why)
    elif command.is_over:
        end_lease(device, part, command)
    elif command != part.watchdog.command:  # a binding that restarts gets its command again
        _take_command(device, part, command)


def follow_guard(device: DeviceState, part: PartState, lease: Command | None) -> None:
    """Put a guard in force, or end it. It ends a hand hold of another value, and suspends such a safety hold."""
    guard = lease if lease is not None and not lease.is_over and is_guard(lease.author, part.traits.src) else None
    if guard is None and part.watchdog.guard is None:
        return
    part.watchdog.set_guard(guard, device.now)
    if guard is not None and device.manual_changes.is_held and part.slots.last_value.value != guard.value:
        manual.end_manual_change(device, device.manual_changes.current.since)
    device.safety.enforce()


def _is_answered(part: PartState, command: Command) -> bool:
    """Return False for a lease that only shares the outcome of an earlier one by its holder."""
    last = part.records.current.last
    return command.lease_s is None or (last is not None and last.dot == command.dot)


def fenced(_: DeviceState, part: PartState, command: Command, why: str = DEPOSED.message) -> None:
    """Refuse a command from a deposed writer. The outcome also keeps a restart from taking the command."""
    if part.traits.rules.is_action and part.result(command) is not None:
        return  # the other side has carried it out
    result = Result(Outcome.OVERRULED, why)
    part.records.note_result(Last(command.dot, result))


def turn(device: DeviceState, part: PartState, command: Command | None) -> None:
    """Take a setpoint of the writer that has the turn. None means that the turn is vacant."""
    if command is None:
        fail_safe.abandon(part)
    else:
        part.received.on_write(command)
        request_slot.fill(device, part, Target(command.value, Cause.COMMAND, command))


def impose(device: DeviceState, part: PartState, hold: SafetyHold | None) -> None:
    """Set or clear the safety hold on a part. Commands arrive only after the first such event."""
    staying = part.received.staying
    has_changed = part.received.take_hold(None if part.traits.rules.is_action else hold)
    if staying is not None and (hold is None or hold.holder != staying.holder):
        manual.keep_held_value(device, part, staying)
    if has_changed:
        if hold is None:
            device.on_hold_ended()
        device.safety.enforce()
        wishes.judge(device)


def _objection(device: DeviceState, part: PartState, command: Command) -> str | None:
    """Return the reason for refusing a command, if there is one.

    A command that agrees with a safety hold is admitted. A lease against one is not refused but noted, so that its end
    still leads to the fail-safe value.
    """
    is_known = command == part.watchdog.command or part.records.at_start.has_executed(command)
    if part.traits.rules.is_action:
        if command.mark.intent is Intent.HOLD:
            return "an action cannot be held"
        is_manual_stop = part.traits.profile.name == STOP and not command.is_automatic
        if is_known or is_manual_stop or len(device.parts) == 1:
            return None
    ruling = device.safety.ruling
    is_new_command = command.lease_s is None and not is_known
    if ruling is not None and is_new_command and not device.safety.agrees(part, command.value):
        return ruling.refusal
    if RENEWS in command.mark.after and not device.manual_changes.current.admits(command.mark.after):
        return device.manual_changes.refusal or f"{device.manual_changes.current.by or 'a person'} chose otherwise"
    return device.manual_changes.refusal if command.is_automatic else None


def _take_command(device: DeviceState, part: PartState, command: Command) -> None:
    """Put an ordinary command in the request slot, unless the command is too old or was executed before."""
    rules = part.traits.rules
    was_executed = part.records.at_start.has_executed(command)
    age_s = command.age_s(device.wall)
    limit_s = part.traits.age_limit_s(command)
    part.watchdog.on_command(command, part.renewal_due)
    if not was_executed and age_s > limit_s and manual.is_waiting_hold(device, part, command, age_s):
        manual.hold_unreached(device, part, command, command.mark.hold_s - age_s)
        return
    if not was_executed and (_is_untimely(device, part, command, age_s) or _has_expired(part, command)):
        return
    part.watchdog.on_judged(request_slot.renewal_deadline(device, part), is_admitted=True)
    lease_ends = device.now + (command.lease_s or math.inf)
    if command.lease_s is not None:
        part.watchdog.await_rest(part.traits.rest_of(command), lease_ends)
    if command.dot == part.records.at_start.dot and part.result(command) is None:
        part.answer(command, SENT)  # an earlier run did not see the answer
    if was_executed and command.lease_s is not None:
        attribution.note_running_lease(part, command)
    if was_executed and rules.restore and part.traits.is_restored:
        value = part.slots.last_value.value  # a person may have changed it since
        if value is None or command.lease_s is not None or rules.renew_within_s is not None:
            value = command.value
        part.slots.admit(Target(value, Cause.COMMAND, command, is_due=False, lease_ends=lease_ends))
        part.losses.lose_value(Loss.RESTART)
    elif was_executed and part.slots.last_value.value == rules.fail_safe:  # as a stop of the agent leaves it
        fail_safe.note_lost_command(device, part)
    elif not was_executed and contest(part, command, device.sender):
        expires = math.inf
        if not part.traits.is_ageless(command.value):
            expires = device.now + limit_s - max(age_s, 0.0)
        target = Target(command.value, Cause.COMMAND, command, expires=expires, lease_ends=lease_ends)
        request_slot.fill(device, part, target)


def _has_expired(part: PartState, command: Command) -> bool:
    """Return True if an earlier run has reported a command as expired, whatever this host's clock says."""
    last = part.records.at_start.last
    return last is not None and last.dot == command.dot and last.result.outcome is Outcome.EXPIRED


def _is_untimely(device: DeviceState, part: PartState, command: Command, age_s: float) -> bool:
    """Refuse a command that is too old, or one for an action or a door that is dated too far ahead. True if so."""
    traits = part.traits
    limit_s = traits.age_limit_s(command)
    if age_s > limit_s and not traits.is_ageless(command.value):
        why = f"a command {age_s:.0f} s old is not carried out, {limit_s:g} s is the limit"
        advice = "send it again, or check the clocks" if traits.is_timed(command.value) else "send it again"
        device.sender.expire(part, command, f"{why}: {advice}")
        part.watchdog.on_judged(request_slot.renewal_deadline(device, part), is_admitted=False)
        if not part.slots.has_standing_request:
            part.slots.withdraw()  # it may have meant to undo the command before
        return True
    if -age_s > limit_s and (traits.rules.is_action or traits.is_timed(command.value)):
        device.sender.expire(
            part, command, f"a command dated {-age_s:.0f} s ahead is not carried out: check the clocks"
        )
        return True
    return False


def end_lease(device: DeviceState, part: PartState, command: Command) -> None:
    """Drop the request of a lease that has ended, which leads to the fail-safe value."""
    if command == part.watchdog.command:
        return
    was_executed = part.records.at_start.has_executed(command)
    ends_last_command = replace(command, is_over=False, is_withdrawn=False) == part.watchdog.command
    was_taken = was_executed or command.dot == part.records.current.dot or ends_last_command
    part.watchdog.on_lease_end(command, was_executed=was_executed, has_fail_safe=part.slots.fail_safe is not None)
    part.slots.withdraw()
    if not command.is_withdrawn and ends_last_command:
        part.watchdog.await_rest(part.watchdog.rest, device.now)
    if part.slots.fail_safe is None:
        part.repeat.cancel()  # so that the device's own time-out can strike
    if not was_taken:
        device.sender.expire(part, command, "a command whose lease has ended is not carried out")
    device.sender.give_up(part)
    if (result := part.result(command)) is not None:  # it must not stand for its holder's next lease
        part.records.note_result(Last(command.dot, result))

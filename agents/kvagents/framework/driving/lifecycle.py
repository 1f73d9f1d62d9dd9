"""Starts and stops the binding of a part. Pure.

The state of a part outlives its binding, which restarts with each connection to the bus. Only its record outlives the
agent. After :func:`start`, the driver passes on the safety hold, then the command that is in the tree, and then calls
:func:`caught_up`.

For example, a controller holds a pump on with a lease, and the lease ends while the agent is stopped. At the next
start, the record names a command, but none arrives. So :func:`caught_up` gives the pump its fail-safe value.
"""

from __future__ import annotations

from dataclasses import replace

from kvagents.framework.driving import admission, fail_safe, manual, reconcile, request_slot, restarts
from kvagents.framework.driving.commands import Record
from kvagents.framework.driving.device_state import DeviceState
from kvagents.framework.driving.part.losses import Loss
from kvagents.framework.driving.parts import PartState, Traits, Write
from kvagents.framework.driving.records import recalled_part
from kvagents.framework.driving.repetition import resume_repeat
from kvagents.framework.driving.target import Cause
from kvagents.framework.planning.output_rules import NOTHING
from kvagents.framework.planning.profiles import MAIN
from kvnode.core.path import Path
from kvnode.model.causes import Reason
from kvnode.model.holds import DEVICE, Decision
from kvnode.model.outcomes import Outcome


def start(
    device: DeviceState,
    key: Path,
    traits: Traits,
    record: Record,
    *,
    was_down: bool = False,
    may_be_outdated: bool = False,
    is_clock_right: bool = True,
) -> PartState:
    """Start the binding of an output, and return the part that stands for the output in all other events.

    `was_down` means that the house may have lost its power since the record was written. `may_be_outdated`
    means that a newer record may have been lost with another host's store.
    """
    part = device.parts.get(key)
    saved = record.decision or Decision()
    is_new = part is None
    if is_new:
        device.manual_changes.recall(saved, traits.src, device.now, device.wall)
    if part is None or (part.traits.src, part.traits.rules) != (traits.src, traits.rules):
        remove(device, key)
        part = recalled_part(key, traits, record)
        device.parts[key] = part
    part.traits = traits
    if is_new:
        restarts.on_start(device, part, is_clock_right=is_clock_right)
    part.binding.start(device.now)
    part.outages.on_start(device.now, was_down=was_down)
    must_read = traits.is_read and part.reports.value is not None and not traits.is_set_at_start
    part.presence.on_start(device.now, must_read=must_read, may_be_outdated=may_be_outdated)
    if was_down:
        part.presence.on_power_cut(device.now, tells_absence=traits.tells_absence)
    _link_parts(device)
    return part


def remove(device: DeviceState, key: Path) -> None:
    """Forget an output that is no longer configured."""
    if device.parts.pop(key, None) is not None:
        _link_parts(device)


def replace_device(device: DeviceState, key: Path, traits: Traits, record: Record) -> Record:
    """Forget the former device of an output, and return the record to start with. Wishes and holds are sent anew."""
    remove(device, key)
    if device.manual_changes.current.by == DEVICE and device.manual_changes.current.via == traits.src:
        device.manual_changes.end(device.manual_changes.current.since)
    decision = record.decision
    if decision is None:
        return record
    if decision.by == DEVICE and decision.via is None:
        decision = replace(decision, manual_change_id=None, by=None, goal=None)
    is_held = decision.hold or decision.safety or decision.safety_due
    goal = decision.goal if is_held or traits.is_set_at_start else None
    lost = None if traits.has_run_out(record.time, device.wall) else record.dot or None
    decision = replace(decision, goal=goal, sent=None, found=None, lost=lost, origins=None, cause=None, rest=None)
    return replace(record, decision=decision)


def _link_parts(device: DeviceState) -> None:
    parts = device.parts.values()
    main = next((part for part in parts if part.traits.profile.name == MAIN), None)
    for part in parts:
        part.main = main
        part.others = [other for other in parts if other.traits.src != part.traits.src]
    device.safety.enforce()


def describe(_: DeviceState, part: PartState, *, opens_a_way: bool, is_opener: bool = False) -> None:
    """Note that a part has turned out to move a door or to let someone in, or not to."""
    profile = replace(part.traits.profile, opens_a_way=opens_a_way, is_opener=is_opener)
    part.traits = replace(part.traits, profile=profile)


def caught_up(device: DeviceState, part: PartState) -> None:
    """Make up for the time without a binding, now that the command that the tree had at the start has arrived."""
    traits = part.traits
    was_caught_up = part.binding.is_caught_up
    is_first_start = not part.binding.was_ever_caught_up
    part.binding.catch_up()
    if was_caught_up or traits.turn is not None:
        return
    if is_first_start and not part.watchdog.is_leased:  # its controller may be starting too
        part.watchdog.await_rest(part.watchdog.rest, device.now + traits.rules.fail_safe_after_s)
    _restore_manual_change(device, part)
    if not part.binding.has_command:
        _end_missing_lease(device, part, is_first_start=is_first_start)
    if is_first_start:
        _recall_stopped_door(device, part)
        device.safety.report_unmoved_door(part)
        resume_repeat(device, part)
        return
    may_have_lost_value = traits.resumes or (traits.is_restored and not traits.is_read)
    has_target = part.slots.fail_safe is not None or part.slots.request is not None
    if may_have_lost_value and has_target and part.delivery is None:
        part.losses.lose_value(Loss.RESTART)


def _restore_manual_change(device: DeviceState, part: PartState) -> None:
    """Give a person's value back to an output that is set at each start."""
    if part.slots.last_value.value is None or part.delivery is not None:
        return
    traits = part.traits
    manual_change = device.manual_changes.current
    is_restored = traits.rules.restore and traits.is_restored
    if device.manual_changes.is_held and manual_change.via == traits.src:
        if traits.is_set_at_start:
            part.losses.lose_value(Loss.RESTART)
    elif is_restored and part.watchdog.command is None and manual_change.since:
        request_slot.keep_for_restore(part)
        part.losses.lose_value(Loss.RESTART)


def _end_missing_lease(device: DeviceState, part: PartState, *, is_first_start: bool) -> None:
    """Treat a command that has vanished while the binding was stopped as a lease that has ended."""
    if is_first_start and part.records.at_start.time is not None:
        fail_safe.abandon(part)
    elif part.watchdog.is_leased and part.watchdog.command is not None:
        admission.end_lease(device, part, replace(part.watchdog.command, is_over=True))


def _recall_stopped_door(device: DeviceState, part: PartState) -> None:
    """Open the error of a stopped door again, unless someone has moved the door since."""
    last = part.records.current.last
    manual_change = device.manual_changes.current
    if last is None or not part.traits.profile.is_door:
        return
    is_stopped = last.result.outcome is Outcome.FAILED and last.result.took is not None
    if is_stopped and manual_change.by != DEVICE:
        device.errors.report_stopped_door(part, last.result)


def stop(device: DeviceState, part: PartState) -> None:
    """Note that the binding stops."""
    part.binding.stop()
    part.presence.stop_waiting()
    device.sender.interrupt(part)


def leave(device: DeviceState, part: PartState, reason: Reason = Reason.AGENT_STOPPED) -> Write | None:
    """Return the last write before the agent shuts down, unless a safety hold says what is safe."""
    manual.count_hold(device)
    if reason is Reason.AGENT_STOPPED:
        restarts.on_stop(part)
    fail_safe.fall_back(part, reason)
    return _last_write(device, part)


def let_go(device: DeviceState, part: PartState) -> Write | None:
    """Return the last write to a device that has been removed or disabled, or has lost its output to another."""
    manual.count_hold(device)
    value = fail_safe.parting_value(device, part)
    if value is NOTHING:
        return None
    admission.impose(device, part, None)
    fail_safe.fill(part, value, Reason.AGENT_STOPPED)
    return _last_write(device, part)


def _last_write(device: DeviceState, part: PartState) -> Write | None:
    reconcile.pursue_targets(device)
    delivery = part.delivery
    if delivery is None or delivery.cause is not Cause.FAIL_SAFE:
        return None
    return device.sender.write(part, delivery)


def await_hosts(device: DeviceState, part: PartState, awaits: bool) -> None:
    """Note whether another host has yet to return from a power cut."""
    part.outages.await_hosts(awaits, device.now)

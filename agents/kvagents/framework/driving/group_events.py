"""Handles a write to a group at the machines of its members, and the other way round. Pure.

Each has a machine of its own, and would take the other's write for a wall switch. So a write is announced first.

For example, "all off" goes to a group with a lamp that is held on. The lamp :func:`resists`, so the driver writes to
each of the other members instead. Failing that, :func:`group_writes` makes the lamp expect to go off, and
:func:`group_has_written` switches the lamp on again.
"""

from __future__ import annotations

from typing import Any

from kvagents.framework.driving import attribution, classification, groups, request_slot, wishes, write_results
from kvagents.framework.driving.device_state import DeviceState
from kvagents.framework.driving.part.losses import Loss
from kvagents.framework.driving.parts import Delivery, PartState, SharedWrite
from kvagents.framework.driving.target import Cause
from kvnode.model.causes import Attribution, Reason
from kvnode.model.outcomes import Result, unmarked


def resists(device: DeviceState, write: SharedWrite) -> bool:
    """Return True if the device is held, and a write to its group would change the device."""
    is_held = device.safety.ruling is not None or device.manual_changes.is_held
    if not is_held or groups.overrides_holds(write):
        return False
    return any(groups.is_against(write, part) for part in device.parts.values())


def sent_to_members(device: DeviceState, part: PartState, result: Result) -> None:
    """End a write to a group that has gone to some members instead. The group will not confirm the write."""
    delivery = part.writing
    write_results.accepted(device, part, None)
    if delivery is not None:
        device.sender.finish(part, delivery, result)


def sent_for_group(device: DeviceState, part: PartState, value: Any) -> None:
    """Await a member's answer to a value sent in the group's place, so that a lost message is sent again."""
    profile = part.traits.profile
    is_single = part.traits.rules.is_action or profile.sends_once or profile.needs_cause(value)
    is_busy = part.delivery is not None or part.writing is not None or part.slots.is_locked
    will_answer = profile.timeout_s > 0 and part.presence.away is None
    if is_single or is_busy or not will_answer or part.has(value):
        return
    if part.slots.request is None:
        part.slots.keep(value)
    request = part.slots.request
    if request is None or part.slots.desired() is not request or not profile.is_close(value, request.value):
        return
    expires = device.now + part.traits.rules.command_age_s
    delivery = Delivery(request, value, Cause.RESTORE, expires=expires)
    device.sender.begin(part, delivery)
    device.sender.write(part, delivery)
    write_results.accepted(device, part, None)


def group_writes(device: DeviceState, _: PartState, write: SharedWrite) -> None:
    """Expect the effects of a write to a group that this device is a member of."""
    for part in device.parts.values():
        if device.manual_changes.is_held:
            part.note_last_value()
        effect = classification.effect_of(write, classification.implied_by(write, part), device.now)
        if groups.overrides_holds(write):
            part.reports.on_part_write(effect)
        else:
            part.reports.on_group_write(effect)


def group_has_written(device: DeviceState, part: PartState, write: SharedWrite) -> None:
    """Put a held device back once a write to its group has gone out. Any other device goes along with the group."""
    is_held = device.safety.ruling is not None or device.manual_changes.is_held
    command = write.delivery.command
    is_manual_change = command is not None and not command.is_automatic
    if (
        device.safety.ruling is not None
        and command is not None
        and _accept_agreeing(device, write, is_manual_change=is_manual_change)
    ):
        is_held = False
    for sibling in device.parts.values():
        if not groups.is_against(write, sibling):
            continue
        if not is_held:
            groups.give_way(sibling, device.sender, is_manual_change=is_manual_change)
            if command is not None and command.is_automatic:
                device.manual_changes.note_replaced([sibling.traits.src])
        elif not groups.overrides_holds(write):
            groups.put_back(sibling)
    if not is_held and command is not None and is_manual_change:
        src = (part.main or part).traits.src
        device.manual_changes.make(unmarked(command.author), command.dot, src, 0, device.now, device.wall)
        wishes.judge(device)


def _accept_agreeing(device: DeviceState, write: SharedWrite, *, is_manual_change: bool) -> bool:
    """Let a group's value apply after a member's safety hold. Return False unless the value agrees with the hold."""
    if device.manual_changes.is_held or any(groups.is_against(write, part) for part in device.parts.values()):
        return False
    has_agreed = False
    for part in device.parts.values():
        value = classification.implied_by(write, part)
        if value is not None and device.safety.agrees(part, value):
            if part.received.wish is not None and not is_manual_change:
                part.received.outdate(part.received.wish)
            request_slot.replace_own_value(part, value)
            has_agreed = True
    return has_agreed


def member_writes(device: DeviceState, _: PartState, write: SharedWrite) -> None:
    """Expect a write to a member to change the state of the group, and do not undo the change."""
    power = write.traits.profile.power(write.delivery.value)
    for part in device.parts.values():
        effect = classification.effect_of(write, power if part is part.main else None, device.now)
        effect = effect._replace(cause=Attribution(Reason.MEMBERS), end=None)  # any of them may be the last
        part.reports.on_part_write(effect, stops_motor=False)
        if groups.is_against(write, part):
            groups.give_way(part, device.sender)


def derived(device: DeviceState, part: PartState, value: Any) -> None:
    """Note the value that this group shows because of its members."""
    attribution.note_derived(part, value, device.now, device.wall)


def follow_group(device: DeviceState, part: PartState) -> None:
    """Accept the value that a group has given to a member, or undo the change during a hand hold."""
    if device.manual_changes.is_held:
        if not part.has(part.slots.own_value):
            part.losses.lose_value(Loss.GROUP)
    elif device.safety.ruling is None and not part.slots.has_standing_request and not part.watchdog.is_leased:
        request_slot.keep_reported_value(part)
        part.repeat.pause()

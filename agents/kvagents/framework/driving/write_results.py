"""Updates who decides when the bus has accepted or refused a write. ``delivery`` handles the retries. Pure.

An accepted write takes effect at once, although the device may never obey. A ``Rollback`` keeps the earlier state.

For example, a rule wishes a plug on, and a person sends "off". The broker accepts the message, so the command is a
manual change, and the wish is overruled. The plug stays on, and the command fails in the end. Then the manual change
is rolled back, and the wish is in force again.
"""

from __future__ import annotations

from typing import Any

from kvagents.framework.driving import manual, request_slot, wishes
from kvagents.framework.driving.commands import Command
from kvagents.framework.driving.device_state import DeviceState
from kvagents.framework.driving.parts import Delivery, PartState, Rollback
from kvagents.framework.driving.target import Cause
from kvagents.framework.driving.verdicts import BAD_VALUES
from kvagents.framework.errors import Failed
from kvnode.model.outcomes import Outcome, Result


def accepted(device: DeviceState, part: PartState, answer: Any) -> None:
    """Note that the write has gone out. `answer` is the read-back, or None."""
    delivery = device.sender.end_write(part)
    if delivery is None:
        return
    is_first_success = part.applied is not delivery
    device.sender.note_sent(part, delivery, answer)
    if delivery is part.delivery and delivery.cause in (Cause.COMMAND, Cause.WISH) and is_first_success:
        _take_effect_provisionally(device, part, delivery)
    else:
        take_effect(device, part, delivery)
    device.sender.accepted(part, delivery, answer)


def refused(device: DeviceState, part: PartState, error: Failed, is_explained: bool) -> None:
    """Note that the write has failed. If that `is_explained`, another error names the cause already."""
    delivery = device.sender.end_write(part)
    if delivery is None:
        return
    command = delivery.command
    may_succeed_later = delivery is part.delivery and error.code not in BAD_VALUES
    is_new_command = delivery.cause is Cause.COMMAND and may_succeed_later
    if is_new_command and command is not None and _asks_for_hand_hold(command):
        part.answer(command, Result(Outcome.FAILED, error.message))
        manual.hold_unreached(device, part, command, command.mark.hold_s)
    device.sender.refused(part, delivery, error, is_explained=is_explained)


def _asks_for_hand_hold(command: Command) -> bool:
    return bool(command.mark.hold_s) and not command.is_automatic


def take_effect(device: DeviceState, part: PartState, delivery: Delivery) -> None:
    """Record a delivery as executed, its value as the last one, and a person's command as a manual change."""
    part.note_executed(delivery.command)
    was_overtaken = part.delivery is None and device.operated_at >= delivery.begun
    if delivery.cause is Cause.SAFETY or was_overtaken:
        return
    if delivery is part.delivery:
        part.watchdog.settle()
        lease = delivery.target.command
        if lease is None or lease.lease_s is None:
            part.watchdog.await_rest(None)
    manual.replace_by_command(device, part, delivery)
    is_temporary = delivery.cause is Cause.FAIL_SAFE and (device.manual_changes.is_held or part.traits.rules.restore)
    if not is_temporary:
        request_slot.set_last_value(part, delivery.value)
    manual.choose_by_command(device, part, delivery)


def _take_effect_provisionally(device: DeviceState, part: PartState, delivery: Delivery) -> None:
    last_values = {sibling: sibling.slots.last_value.value for sibling in device.parts.values()}
    decision = device.manual_changes.current
    counted_at = device.manual_changes.counted_at
    take_effect(device, part, delivery)
    current = device.manual_changes.current
    manual_change_id = "" if current is decision else current.manual_change_id
    device.rollback = Rollback(part, delivery, last_values, decision, counted_at, manual_change_id)


def roll_back_if_failed(device: DeviceState, rollback: Rollback) -> None:
    """Go back to who decided before, if a command or a wish has gone out and has not had any effect."""
    device.rollback = None
    if not rollback.has_failed:
        return
    for part, value in rollback.last_values.items():
        part.slots.remember(value)
    rollback.part.reports.on_ignored()
    if device.manual_changes.current.manual_change_id == rollback.manual_change_id:
        device.manual_changes.reinstate(rollback.decision, rollback.counted_at)
    wishes.judge(device)

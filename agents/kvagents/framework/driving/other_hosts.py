"""Merges the record of another host that has driven the same device, as during a partition. Pure.

A command that either host has executed is not repeated, and the later decision of a person counts.

For example, a person holds a lamp on through host A. Host B is cut off from A, sees the lamp come on, and records a
wall switch. When the hosts meet, B finds that A's hold explains the change, and adopts the hold although B's own
manual change is later. docs/internals/election.md has the other cases.
"""

from __future__ import annotations

from kvagents.framework.driving import attribution, request_slot, wishes
from kvagents.framework.driving.commands import Record
from kvagents.framework.driving.device_state import DeviceState
from kvagents.framework.driving.part.losses import Loss
from kvagents.framework.driving.parts import PartState
from kvagents.framework.driving.power_cuts import predates_power_cut
from kvnode.model.holds import Decision
from kvnode.model.outcomes import Outcome


def merge(device: DeviceState, part: PartState, record: Record) -> None:
    """Take the record of another instance. An executed command is not repeated, and a newer manual change counts."""
    applied = part.applied
    own_time = part.records.current.time
    has_repeated_old_wish = part.outages.was_down and applied is not None and predates_power_cut(part, applied)
    has_executed_later = own_time is not None and (record.time is None or own_time > record.time)
    is_newer = record.time is not None and record.time != own_time and not has_executed_later
    if is_newer and _may_have_been_received(part, record):
        part.records.adopt(record)
    other = record.decision
    if other is not None:
        attribution.merge(part, other)
    if other is None or (other.via is not None and other.safety is None):
        return
    is_moved_by_safety = other.safety is not None and not part.has(other.found)
    if not has_executed_later:
        part.presence.on_other_record(other, is_moved_by_safety=is_moved_by_safety)
    gives_way = device.manual_changes.gives_way(other, part, device.wall)
    if gives_way:
        _adopt_manual_change(device, part, other)
    elif other.safety is not None and not has_executed_later:
        adopt_last_value(device, part, other)
    device.manual_changes.merge_replaced(other)
    if has_repeated_old_wish and (is_newer or gives_way):
        _take_back_wish(device, part, other)


def _take_back_wish(device: DeviceState, part: PartState, other: Decision) -> None:
    """Undo a wish that was put back after a power cut, although the other host had replaced the wish."""
    if part.received.wish is None or other.goal is None:
        return
    if part.has(other.goal) or device.manual_changes.is_held:
        return
    part.received.outdate(part.received.wish)
    request_slot.end_standing(device, part)
    request_slot.leave_at(part, other.goal)
    part.losses.lose_value(Loss.OLD_WISH)


def _adopt_manual_change(device: DeviceState, part: PartState, other: Decision) -> None:
    for sibling in device.parts.values():
        request_slot.end_standing(device, sibling)
    device.manual_changes.adopt(other, part.traits.src, device.now, device.wall)
    if other.manual_change_id is not None and other.goal is not None:
        request_slot.leave_at(part, other.goal)
    wishes.judge(device)


def adopt_last_value(device: DeviceState, part: PartState, other: Decision) -> None:
    """Take the value that the device had before a safety hold which only the other side has seen begin."""
    own_since = device.manual_changes.current.since
    has_decided_later = own_since is not None and (other.since is None or own_since > other.since)
    is_unmoved = part.traits.profile.is_close(other.found, part.reports.value)
    has_own_value = has_decided_later or part.slots.has_standing_request
    if other.goal is not None and is_unmoved and not has_own_value:
        request_slot.leave_at(part, other.goal)


def _may_have_been_received(part: PartState, record: Record) -> bool:
    """Return False if the last command in another host's record has gone unanswered, and can safely be sent again.

    A broker takes a command even while the device is cut off.
    """
    profile = part.traits.profile
    decision = record.decision
    if decision is None or not profile.timeout_s:
        return True
    if profile.sends_once or profile.needs_cause(decision.sent):
        return True
    if record.last is None or record.last.dot != record.dot:
        return profile.is_close(decision.sent, decision.found)
    return record.last.result.outcome is not Outcome.SENT

"""Checks the invariants that stand beside the fields of a device's parts. Pure.

Simulators and tests call :func:`check_device` after each ``DeviceMachine.effects``; a running house does not.
"""

from __future__ import annotations

import math
from collections.abc import Iterator

from kvagents.framework.driving.device_state import DeviceState
from kvagents.framework.driving.part.presence import FirstReading, Reach
from kvagents.framework.driving.parts import PartState, Phase
from kvagents.framework.driving.target import Cause
from kvagents.framework.planning.output_rules import NOTHING
from kvagents.framework.planning.profiles import STOP
from kvnode.model.causes import Reason


def check_device(device: DeviceState) -> list[str]:
    """Return the invariants that the parts of a device have broken."""
    broken = []
    for part in device.parts.values():
        invariants = (*_of_presence(part), *_of_slots(device, part), *_of_delivery(part), *_of_timers(part))
        broken += [text for text, holds in invariants if not holds]
    return broken


def _of_presence(part: PartState) -> Iterator[tuple[str, object]]:
    presence = part.presence
    is_awaited = presence.reading is FirstReading.AWAITED
    yield "exactly a device that is away has a reason", (presence.reach is Reach.AWAY) == (presence.away is not None)
    yield "exactly a return has an end", (presence.reach is Reach.RETURNING) == (presence.returns_until < math.inf)
    yield "exactly an awaited reading has a deadline", is_awaited == (presence.reads_until < math.inf)
    yield "a reading is classified within its event", presence.reading is not FirstReading.ARRIVING
    if is_awaited:
        yield "only a running binding awaits a reading", part.binding.is_running
    if part.reports.travel is not None:
        yield "only a motor travels", part.traits.profile.has_motor or part.traits.profile.kind == "move"
        yield "one part of a device travels at a time", not any(other.reports.travel for other in part.others)


def _of_slots(device: DeviceState, part: PartState) -> Iterator[tuple[str, object]]:
    slots = part.slots
    target = slots.desired()
    must_be_locked = device.safety.ruling is not None and part.traits.profile.name != STOP
    yield "a safety hold locks all parts but stop", slots.is_locked == must_be_locked
    yield "no target is due after an event", target is None or not target.is_due
    yield "the record is saved after each event", part.records.saved == part.records.current
    if slots.safety is not None:
        yield "only a locked part has a safety target", slots.is_locked
    if slots.fail_safe is not None and slots.fail_safe.reason in (Reason.NODE_LOST, Reason.TRIAL):
        yield "only an output with fail_safe falls back without a node", part.traits.rules.fail_safe is not NOTHING
    if slots.request is not None and slots.request.cause is Cause.HAND_HOLD:
        yield "a hand hold is requested only while it lasts", device.manual_changes.is_held


def _of_delivery(part: PartState) -> Iterator[tuple[str, object]]:
    delivery = part.delivery
    if part.writing is not None:
        yield "the delivery that is being written is in the phase WRITING", part.writing.phase is Phase.WRITING
    if delivery is None:
        return
    yield "a delivery is for the part's target", delivery.target is part.slots.desired()
    if delivery.phase is Phase.WRITING:
        yield "only the delivery that is being written is in the phase WRITING", delivery is part.writing
    if part.slots.is_locked:
        yield "a locked part is sent only its safety value", delivery.cause is Cause.SAFETY


def _of_timers(part: PartState) -> Iterator[tuple[str, object]]:
    rules = part.traits.rules
    if part.repeat.due < math.inf:
        yield "only an output with repeat is repeated", rules.repeat_s
    if part.watchdog.renew_by < math.inf:
        yield "only an output with renew_within awaits a renewal", rules.renew_within_s is not None

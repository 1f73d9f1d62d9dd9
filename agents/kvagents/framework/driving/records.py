"""Turns a part's state into its record below ``@.commands``, and back. Pure."""

from __future__ import annotations

from kvagents.framework.driving.commands import Record
from kvagents.framework.driving.part.causes import Causes
from kvagents.framework.driving.part.losses import Loss, Losses
from kvagents.framework.driving.part.received import Received
from kvagents.framework.driving.part.record_versions import RecordVersions
from kvagents.framework.driving.part.reports import Reports
from kvagents.framework.driving.part.watchdog import Watchdog
from kvagents.framework.driving.parts import PartState, Phase, Traits
from kvagents.framework.driving.restarts import value_to_record
from kvagents.framework.driving.safety import value_after_hold
from kvagents.framework.planning.output_rules import DEFAULT_COMMAND_AGE_S, NOTHING
from kvnode.core.path import Path
from kvnode.model.causes import Attribution
from kvnode.model.holds import Decision, SafetyHold


def recalled_part(key: Path, traits: Traits, record: Record) -> PartState:
    """Return a part in the state that its record describes."""
    saved = record.decision or Decision()
    part = PartState(
        key=key,
        traits=traits,
        records=RecordVersions(at_start=record, current=record, saved=record),
        received=Received(outdated=saved.outdated),
        watchdog=Watchdog(may_hold_lease=record.time is not None),
        reports=Reports(value=saved.found, sent=saved.sent, expected=saved.sent),
        losses=Losses(command=saved.lost, is_unexplained=saved.unexplained),
        causes=Causes(Attribution.recorded_in(saved)),
        origins=saved.origins,
    )
    part.slots.remember(saved.goal)
    if traits.rules.fail_safe is NOTHING and saved.renew_within is None:
        part.watchdog.await_rest(saved.rest)
    if saved.stays and saved.safety is not None and saved.via is None:
        part.received.remember(SafetyHold(traits.src, saved.safety, saved.afterwards, stays=True))
    if saved.safety is not None or saved.safety_due:
        part.losses.lose_value(Loss.SAFETY_HOLD)
    return part


def note_decision(part: PartState, manual_change: Decision, ruling: SafetyHold | None) -> None:
    """Update the part of the record that says who decides."""
    traits = part.traits
    delivery = part.delivery
    if traits.rules.is_action:
        if part.records.current.decision is not None:
            part.records.note_decision(None)
        return
    safety = ruling if part.slots.safety is None else part.slots.safety.hold
    is_busy = delivery is not None and delivery.command is not None and delivery.has_missed
    is_safety_due = part.needs_restoring if safety is None else _waits_to_move_door(part)
    last_value = part.slots.last_value.value
    sent = part.reports.sent
    reported = part.reports.value
    if traits.turn is not None or (manual_change.hold is None and part.watchdog.is_leased):
        last_value = None  # a control loop must not wear out the disk
        sent = None
        reported = None
    elif delivery is not None and delivery.phase is Phase.AWAITED and part.records.saved.decision is not None:
        reported = part.records.saved.decision.found  # nor must a moving blind
    lost = part.losses.command if part.losses.command == part.records.current.dot else None
    outdated = part.received.outdated
    stays = safety is not None and safety.stays
    is_controlled = (part.watchdog.is_leased or traits.turn) and not stays
    afterwards = None if ruling is None or is_controlled else value_after_hold(part, ruling, manual_change)
    renew_within = traits.rules.renew_within_s
    rest = part.watchdog.rest if renew_within is None or traits.rules.fail_safe is NOTHING else traits.rules.fail_safe
    cause = part.causes.current
    before_stop = value_to_record(part)
    values = last_value, sent, reported, afterwards, stays, rest, before_stop
    facts = manual_change, safety, is_safety_due, is_busy, outdated, values, lost, part.origins, cause
    if facts == part.records.noted:
        return
    via = manual_change.via if safety is None else safety.src
    decision = Decision(
        manual_change.manual_change_id,
        manual_change.by,
        manual_change.since,
        manual_change.hold,
        manual_change.until,
        safety=None if safety is None else safety.holder,
        goal=last_value,
        sent=sent,
        found=reported,
        via=None if via == traits.src else via,
        outdated=outdated,
        busy=is_busy,
        fail_safe=traits.rules.fail_safe is not NOTHING and traits.takes_wishes,
        command_age=min(traits.rules.command_age_s, DEFAULT_COMMAND_AGE_S) if traits.takes_wishes else None,
        safety_due=is_safety_due,
        lost=lost,
        unexplained=lost is not None and part.losses.is_unexplained,
        origins=part.origins,
        replaced=manual_change.replaced,
        afterwards=afterwards,
        cause=None if cause is None else cause.entry(),
        stays=stays,
        rest=rest,
        renew_within=renew_within,
        before_stop=before_stop,
    )
    part.records.note_decision(decision, facts)


def _waits_to_move_door(part: PartState) -> bool:
    """A door is never retried, so its delivery is due only as long as no write can have reached the door."""
    return part.traits.profile.is_door and part.delivery is not None and part.delivery.phase is Phase.DUE

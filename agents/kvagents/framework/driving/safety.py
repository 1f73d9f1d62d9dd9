"""Fills the safety slots of a device, and undoes changes against a safety hold. Pure."""

from __future__ import annotations

import math
from typing import Any, Final

from kvagents.framework.driving.command_errors import CommandErrors
from kvagents.framework.driving.commands import Command
from kvagents.framework.driving.delivery import Sender
from kvagents.framework.driving.door_state import CLOSED, OPEN
from kvagents.framework.driving.part.losses import Loss
from kvagents.framework.driving.parts import Delivery, PartState
from kvagents.framework.driving.target import Cause, Target
from kvagents.framework.planning.deadband import is_number
from kvagents.framework.planning.profiles import STOP
from kvnode.core.path import Path
from kvnode.data.system.backoff import backoff_s
from kvnode.model.holds import Decision, SafetyHold

LONGEST_REACTION_S: Final = 30.0
"""The longest wait before a change against a safety hold is corrected, however often that has happened."""


class Safety:
    """The safety holds on the `parts` of one device."""

    def __init__(self, parts: dict[Path, PartState], sender: Sender, errors: CommandErrors) -> None:
        self._parts: Final = parts
        self._sender: Final = sender
        self._errors: Final = errors
        self.ruling: SafetyHold | None = None
        """The hold that prevails at the device."""
        self._held: dict[PartState, SafetyHold] = {}
        """The holds in force: the ruling hold, and the compatible holds at other parts."""

    def enforce(self) -> None:
        """Fill the safety slots. The hold of the highest rank rules, and contradicting holds wait."""
        ruler = _ruling_part(self._parts)
        ruling = None if ruler is None else ruler.hold
        self.ruling = ruling
        self._held = {}
        for part in self._parts.values():
            if ruler is not None and part.hold is not None and not _must_wait(part, ruler):
                self._held[part] = part.hold
        for part in self._parts.values():
            slots = part.slots
            hold = self._held.get(part)
            slots.is_locked = ruling is not None and part.traits.profile.name != STOP
            if slots.is_locked and part.delivery is not None and part.delivery.cause is not Cause.SAFETY:
                self._set_aside(part, part.delivery)
            if hold != (slots.safety and slots.safety.hold):
                self._errors.close(part, only="safety")
                self._sender.cancel(part)
                slots.safety = None
                if hold is not None:
                    _fill_safety_slot(part, hold)
            elif (target := slots.safety) is not None:
                target.hold = hold  # what follows it may have changed

    def agrees(self, part: PartState, value: Any) -> bool:
        """Return True if a value asks for what the holds demand anyway. The pulse of a gate's relay never does."""
        profile = part.traits.profile
        if profile.kind == "move" and part.main is not part and part.main in self._held:
            return isinstance(value, bool) and self._held[part.main].value == (CLOSED if value else OPEN)
        if part.traits.rules.is_action or (profile.moves_once(value) and not profile.is_door):
            return False
        if part in self._held:
            return profile.is_close(self._held[part].value, value)
        power = profile.power(value)
        is_only_power = part is part.main or (profile.surely_switches and power is False)
        if power is None or not is_only_power:
            return False
        return any(_power_of(other, hold.value) is power for other, hold in self._held.items())

    def _set_aside(self, part: PartState, delivery: Delivery) -> None:
        """End a delivery at a safety hold. A request that its writer still wants applies afterwards."""
        assert self.ruling is not None
        is_request = delivery.target is part.slots.request and delivery.cause is not Cause.RESTORE
        if is_request and self.agrees(part, delivery.value):
            self._sender.cancel(part)
            delivery.target.make_due()  # so that ``agreement`` accepts it
        elif delivery.cause is Cause.COMMAND and not part.watchdog.is_leased and part.traits.turn is None:
            part.overrule(delivery.command, self.ruling.refusal)
            self._sender.give_up(part)
        else:
            self._sender.cancel(part)
            self.defer(part, delivery.command)
            if delivery.cause is Cause.WISH and delivery is not part.applied:
                part.slots.withdraw()  # it is granted afterwards, like one that arrives during the hold

    def defer(self, part: PartState, command: Command | None) -> None:
        """Refuse a command for now. Its value applies when the hold has ended."""
        assert self.ruling is not None
        part.overrule(command, self.ruling.refusal)
        restore_after_hold(part)

    def insist(self, part: PartState, target: Target) -> None:
        """Undo a change against a safety hold, more slowly each time."""
        now = self._sender.now
        delivery = part.delivery
        if delivery is None:
            is_recent = now < part.tried_at + 2 * LONGEST_REACTION_S
            attempts = part.applied.attempts if part.applied is not None and is_recent else 0
            delivery = Delivery(target, target.value, Cause.SAFETY, due=math.inf, begun=now, attempts=attempts)
            self._sender.resume(part, delivery)
        delivery.hasten(part.tried_at + backoff_s(delivery.attempts, 0.5, LONGEST_REACTION_S))

    def turn_back(self) -> None:
        """Send a held blind its position again after a key press. A blind may not report while moving."""
        for part in self._parts.values():
            profile = part.traits.profile
            if part.slots.safety is not None and profile.kind == "cover" and not profile.opens_a_way:
                self.insist(part, part.slots.safety)

    def correct(self, moved: PartState, before: Any) -> None:
        """Undo changes against a safety hold. A door is brought back only after arriving, and a door's relay never."""
        for part in self._parts.values():
            target = part.slots.safety
            profile = part.traits.profile
            if target is None or part.reports.value is None:
                continue
            if part.has(target.value):
                if profile.opens_a_way:
                    self._errors.close(part)
            elif part.outages.awaits_hosts and profile.needs_cause(target.value):
                self._errors.report_defiance(part, target.value)  # the other host may have seen the hold end
            elif not profile.moves_once(target.value):
                self.insist(part, target)
            elif part is moved and part.delivery is None and profile.is_close(target.value, before):
                if profile.is_door:
                    target.make_due()
                else:
                    self._errors.report_defiance(part, target.value)
            else:
                self.report_unmoved_door(part)

    def report_unmoved_door(self, part: PartState) -> None:
        """Open an error for a door that defies an earlier run's hold, if this run will not move the door."""
        target = part.slots.safety
        profile = part.traits.profile
        position = part.reports.value
        if target is None or not profile.is_door or part.presence.is_unread:
            return
        is_pursued = target.is_due or part.delivery is not None or part.applied is not None
        is_near = is_number(position) and is_number(target.value) and profile.is_near(target.value, position)
        if is_near or part.has(target.value):
            self._errors.close(part, only="safety")
        elif not is_pursued and part.error is None:
            self._errors.report_defiance(part, target.value)


def _ruling_part(parts: dict[Path, PartState]) -> PartState | None:
    """Return the part whose safety hold has the highest rank. Within one rule, off wins."""
    ranks = {
        part: (-hold.rank, hold.holder, bool(part.traits.profile.power(hold.value)))
        for part in parts.values()
        if (hold := part.hold) is not None
    }
    return min(ranks, key=ranks.__getitem__, default=None)


def _must_wait(part: PartState, ruler: PartState) -> bool:
    """Return True if the safety hold of a part contradicts the ruling hold."""
    if part.hold is None or ruler.hold is None:
        return False
    return ruler.contradicts(ruler.hold.value, part, part.hold.value)


def _power_of(part: PartState, value: Any) -> bool | None:
    """Return True if a value at this part surely switches its device on, False if off, and None otherwise."""
    profile = part.traits.profile
    return profile.power(value) if part is part.main or profile.surely_switches else None


def _fill_safety_slot(part: PartState, hold: SafetyHold) -> None:
    """Put a safety hold in force."""
    part.slots.safety = Target(hold.value, Cause.SAFETY, is_due=_is_due(part, hold), hold=hold)
    switch = part.main if part.traits.profile.power(hold.value) is not None else None
    for changed in (part, switch):
        if changed is not None and changed.losses.reason is None:
            restore_after_hold(changed)


def _is_due(part: PartState, hold: SafetyHold) -> bool:
    """Return False if an earlier run has moved a door for this hold, or if its cause may be too old to move one."""
    earlier = part.records.current.decision
    profile = part.traits.profile
    if earlier is None or earlier.safety != hold.holder or part.binding.was_ever_caught_up:
        return True
    if part.outages.awaits_hosts and profile.needs_cause(hold.value):
        return False
    if profile.is_door:
        would_open_after_blackout = part.outages.was_down and hold.value != CLOSED
        return earlier.safety_due and not would_open_after_blackout
    return True


def restore_after_hold(part: PartState) -> None:
    """Give a part its own value back when the safety hold has ended."""
    part.note_last_value()
    part.losses.lose_value(Loss.SAFETY_HOLD)


def value_after_hold(part: PartState, ruling: SafetyHold, manual_change: Decision) -> Any:
    """Return the value that a part would have if the safety hold ended now, or None for an unknown value."""
    main = part.main
    if part.received.staying is not None:
        return part.received.staying.value
    then = ruling.then if manual_change.hold is None else {}
    if part.traits.src in then:
        return then[part.traits.src]
    for other in part.others:
        if part is main and (power := _power_of(other, then.get(other.traits.src))) is not None:
            return power
    value = (part.slots.fail_safe or part.slots.request or part.slots.last_value).value
    wish = part.received.valid_wish
    if wish is not None and manual_change.admits(wish.mark.after):
        value = wish.value
    if value is None or part.traits.profile.needs_cause(value):
        return None if part.slots.safety is None else part.slots.safety.value
    return value

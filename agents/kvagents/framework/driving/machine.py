"""The state machine of a device: from a command to the device, and back as an outcome. Pure.

The parts of a device, such as a lamp's switch and brightness, share the answer to who decides::

    safety hold  >  fail-safe value  >  hand hold  >  a person's choice  >  a rule's wish  >  the last value

The events in this file fill and clear each part's slots, with the help of ``choices``, ``contest``, ``safety`` and
``groups``. Three other modules do the rest:

* ``target`` computes from the slots what a part should have now;
* ``delivery`` gets that value to the device, whenever it changes or the device has lost it;
* ``classification`` tells where a report comes from.

Give the time to :meth:`DeviceMachine.tick`, call the method for an event, and carry out the
:meth:`~DeviceMachine.effects`. docs/internals/outputs.md has the reasons.
"""

from __future__ import annotations

import math
from collections.abc import Callable
from dataclasses import replace
from datetime import datetime, timedelta
from typing import Any, Final

from kvagents.framework.driving import classification, groups
from kvagents.framework.driving.choices import Choices
from kvagents.framework.driving.classification import Origin
from kvagents.framework.driving.commands import Command, Record
from kvagents.framework.driving.contest import contest
from kvagents.framework.driving.delivery import BAD_VALUES, DONE, SENT, STOPPED, Sender, predates_power_cut
from kvagents.framework.driving.parts import (
    SETTLE_S,
    Ask,
    Delivery,
    Effect,
    Part,
    Phase,
    Save,
    SharedWrite,
    Traits,
    Trial,
    Trouble,
    Write,
)
from kvagents.framework.driving.records import note_decision, recalled_part
from kvagents.framework.driving.safety import Safety, restore_after_hold
from kvagents.framework.driving.target import Cause, Target
from kvagents.framework.errors import Failed
from kvagents.framework.planning.deadband import is_number
from kvagents.framework.planning.habits import MAIN, STOP, TILT
from kvagents.framework.planning.output_rules import NOTHING
from kvagents.framework.supervision.retry import DEFAULT_POLICY, RetryPolicy
from kvnode.core.path import Path
from kvnode.data._fencing import DEPOSED
from kvnode.data.holds import DEVICE, ENDED, MAX_HOLD_S, Decision, Intent, SafetyHold
from kvnode.data.outcomes import Last, Outcome, Result, unmarked

BRIEF_READ_S: Final = 0.5
"""After a start, an urgent wish waits this long for the device's state. Other wishes wait for :data:`SETTLE_S`."""
URGENT_FOR: Final = timedelta(seconds=10)
"""This covers a wish that was made during a takeover."""
LATE: Final = timedelta(seconds=1)
"""A wish that has taken longer to arrive has waited for a link."""
BOOT_S: Final = 300.0
"""After a power cut, a device that cannot announce its return gets this long for its first report."""

AT_THE_DEVICE: Final = "it was changed at the device"


class DeviceMachine:
    """The state of one device. `random` returns numbers from 0 to 1; `policy` has the pauses after a refusal."""

    def __init__(self, random: Callable[[], float], policy: RetryPolicy = DEFAULT_POLICY) -> None:
        self.parts: Final[dict[Path, Part]] = {}
        self._sender: Final = Sender(random, policy)
        self._choices: Final = Choices()
        self._safety: Final = Safety(self.parts, self._sender)
        self._trial: Trial | None = None
        self._operated_part: Part | None = None
        self._operated_at = -math.inf

    def tick(self, now: float, wall: datetime) -> None:
        """Set the time of the next event: monotonic seconds, and the wall clock for the age of commands."""
        self._now = self._sender.now = now
        self._wall = wall

    def effects(self) -> list[Save | Trouble]:
        """Finish an event, and return what has to be recorded. The deadlines may have changed."""
        self._pursue_targets()
        effects: list[Save | Trouble] = [*self._sender.troubles]
        self._sender.troubles = []
        for part in self.parts.values():
            if part.knows_holds:  # until then, the record must go on naming the hold that was in force
                note_decision(part, self._choices.current, self._safety.ruling)
            if part.record is not part.saved and part.record != part.saved:
                part.saved = part.record
                effects.append(Save(part.traits.src, part.record))
        return effects

    # -- from the target to a delivery -----------------------------------------------------------------------------

    def _pursue_targets(self) -> None:
        """Start a delivery where the target has changed or the device has lost it. End those without a target."""
        if self._trial is not None and self._trial.part.delivery is not self._trial.delivery:
            self._end_trial(self._trial)
        for part in self.parts.values():
            slots = part.slots
            if slots.request is None and self._choices.is_held:
                self._uphold(part)
            if part.is_abandoned and slots.request is None and slots.fail_safe is None:
                self._fall_back(part)
            target = slots.desired()
            if target is not None and target.is_due:
                target.is_due = False
                self._sender.begin(part, Delivery(target, target.value, target.cause, target.command, target.expires))
            elif part.delivery is not None and part.delivery.target is not target:
                self._sender.give_up(part)
                part.delivery = None
            if part.needs_restoring and part.is_caught_up and self._safety.ruling is None and target is not None:
                self._deliver_again(part, target)
            if part.delivery is not None and part.traits.habits.name == TILT:
                self._sender.postpone_tilt(part, part.delivery)

    def _uphold(self, part: Part) -> None:
        """Put the hand hold back in its slot, as after a start or after a command that has failed."""
        value, habits = part.slots.last_value.value, part.traits.habits
        is_commanded = any(other.delivery and other.delivery.cause is Cause.COMMAND for other in part.others)
        if self._choices.current.via != part.traits.src or value is None or not part.is_caught_up or is_commanded:
            return
        is_lost = part.reports.value is not None and not part.has(value)
        self._stand(part, Target(value, Cause.HAND_HOLD, is_due=is_lost and not habits.needs_cause(value)))

    def _end_trial(self, trial: Trial) -> None:
        """Go back to who decided before, if a command or a wish has gone out and has not had any effect."""
        self._trial = None
        if not trial.has_failed:
            return
        for part, value in trial.last_values.items():
            part.slots.last_value.value = value
        trial.part.reports.sent = trial.part.reports.value
        if self._choices.current.choice == trial.choice:
            self._choices.reinstate(trial.decision, trial.counted_at)
        self._judge_wishes()

    def _deliver_again(self, part: Part, target: Target) -> None:
        """Give a part the value that it has lost. A device that is to be off gets nothing that switches it on."""
        part.needs_restoring = False
        if part.delivery is not None or part.traits.rules.is_action:
            return
        if target.cause is Cause.FAIL_SAFE:
            part.is_abandoned = True
            self._sender.begin(part, Delivery(target, target.value, Cause.FAIL_SAFE))
            return
        if target.value is None or part.traits.habits.needs_cause(target.value):
            return
        main = part.main
        would_switch_on = main is not None and part.contradicts(target.value, main, main.slots.own_value)
        if would_switch_on:
            return
        wish = target.command if target.cause is Cause.WISH and target.command is part.wish else None
        self._sender.begin(part, Delivery(target, target.value, Cause.RESTORE, wish))

    def next(self, part: Part) -> Write | Ask | None:
        """Do what is due, and return the next task of a free binding."""
        now, reports = self._now, part.reports
        if self._choices.current.hold is not None and self._choices.is_count_due(now, self._wall):
            self._count_hold()
            self._pursue_targets()
        if now >= reports.reads_until:
            self._end_reading(part)
        if now >= reports.returns_until:
            reports.returns_until = math.inf
            if reports.is_unread or now < reports.blackout_until:
                self._restore(was_away=True)
            reports.blackout_until = -math.inf
        if part.delivery is not None:
            self._sender.mind_timers(part)
        if part.alone_since is not None and now >= self._alone_until(part):
            self._fall_back(part)
        elif part.slots.fail_safe is not None and self._is_outage_over(part):
            part.slots.fail_safe = None
            part.needs_restoring = True
        if now >= part.renew_by and not self._choices.is_held:
            part.renew_by = math.inf
            self._make_safe(part)
        self._pursue_targets()
        if now >= part.repeat_at:
            self._sender.repeat(part)
        return self._sender.next(part)

    def deadline(self, part: Part) -> float:
        """Return when to call :meth:`next` again if no event comes first."""
        if part.slots.fail_safe is not None and self._is_outage_over(part):
            return -math.inf
        return min(
            self._choices.hold_due,
            part.repeat_at,
            part.reports.reads_until,
            part.reports.returns_until,
            part.renew_by if self._choices.current.hold is None else math.inf,
            math.inf if part.alone_since is None else self._alone_until(part),
            math.inf if part.delivery is None else self._sender.deadline(part, part.delivery),
        )

    # -- start and stop --------------------------------------------------------------------------------------------

    def start(
        self, key: Path, traits: Traits, record: Record, *, was_down: bool = False, may_be_outdated: bool = False
    ) -> Part:
        """Start the binding of an output, and return the part that stands for it in all other events.

        `was_down` means that the house may have lost its power since the record was written. `may_be_outdated`
        means that a newer record may have been lost with another host's store.
        """
        part, saved = self.parts.get(key), record.decision or Decision()
        if part is None:
            self._choices.recall(saved, traits.src, self._now, self._wall)
        if part is None or (part.traits.src, part.traits.rules) != (traits.src, traits.rules):
            self.remove(key)
            part = self.parts[key] = recalled_part(key, traits, record)
        part.traits = traits
        part.started_at = self._now
        part.note_return(self._now)
        part.has_command = part.is_caught_up = False
        reports = part.reports
        reports.is_unread = True
        if was_down:
            part.was_down = True
            reports.blackout_until = math.inf if traits.tells_absence else self._now + BOOT_S
        reports.may_be_outdated = may_be_outdated
        must_read = traits.is_read and reports.value is not None and not traits.is_set_at_start
        reports.reads_until = self._now + SETTLE_S if must_read else math.inf
        self._link_parts()
        return part

    def remove(self, key: Path) -> None:
        """Forget an output that is no longer configured."""
        if self.parts.pop(key, None) is not None:
            self._link_parts()

    def _link_parts(self) -> None:
        parts = self.parts.values()
        main = next((part for part in parts if part.traits.habits.name == MAIN), None)
        for part in parts:
            part.main = main
            part.others = [other for other in parts if other.traits.src != part.traits.src]
        self._safety.enforce()

    def describe(self, part: Part, *, opens_a_way: bool) -> None:
        """Note that a part has turned out to move a door, or not to."""
        part.traits = replace(part.traits, habits=replace(part.traits.habits, opens_a_way=opens_a_way))

    def caught_up(self, part: Part) -> None:
        """Make up for the time without a binding, now that the command that the tree had at the start has arrived."""
        traits, slots = part.traits, part.slots
        was_caught_up, is_restarted = part.is_caught_up, part.is_restarted
        part.is_caught_up = part.is_restarted = True
        if was_caught_up or traits.turn is not None:
            return
        choice = self._choices.current
        if slots.last_value.value is not None and part.delivery is None:
            if self._choices.is_held and choice.via == traits.src:
                part.needs_restoring |= traits.is_set_at_start
            elif traits.rules.restore and traits.is_restored and part.taken is None and choice.since:
                _keep_for_restore(part)
                part.needs_restoring = True
        if not part.has_command and not is_restarted and part.earlier.time is not None:  # a lease that is gone
            self._make_safe(part)
        elif not part.has_command and part.is_leased and part.taken is not None:
            self._end_lease(part, replace(part.taken, is_over=True))
        may_have_lost = traits.resumes or (traits.is_restored and not traits.is_read)
        if may_have_lost and is_restarted and part.delivery is None and (slots.fail_safe or slots.request):
            part.needs_restoring = True
        if not is_restarted:
            self._recall_stopped_door(part)

    def _recall_stopped_door(self, part: Part) -> None:
        """Open the error of a door again, unless someone has moved it since it failed."""
        last, choice = part.record.last, self._choices.current
        is_stopped = last is not None and last.result.outcome is Outcome.FAILED and last.result.took is not None
        if last is not None and is_stopped and part.traits.habits.is_door and choice.by != DEVICE:
            self._sender.report_stopped_door(part, last.result)

    def stop(self, part: Part) -> None:
        """Note that the binding stops."""
        part.started_at = None
        part.is_caught_up = False
        part.reports.reads_until = math.inf
        self._sender.interrupt(part)

    def leave(self, part: Part) -> Write | None:
        """Return the last write before the agent shuts down, unless a safety hold says what is safe."""
        self._count_hold()
        self._fall_back(part)
        self._pursue_targets()
        delivery = part.delivery
        if delivery is None or delivery.cause is not Cause.FAIL_SAFE:
            return None
        return self._sender.write(part, delivery)

    def await_hosts(self, part: Part, awaits: bool) -> None:
        """Note that another host has yet to return from a power cut, or that it has."""
        if part.awaits_hosts and not awaits:
            part.note_return(self._now)
        part.awaits_hosts = awaits

    def merge(self, part: Part, record: Record) -> None:
        """Take the record of another instance. What it has executed is not repeated, and a newer choice counts."""
        has_repeated_old_wish = part.was_down and part.applied is not None and predates_power_cut(part, part.applied)
        has_executed_later = part.record.time is not None and (record.time is None or part.record.time > record.time)
        is_newer = record.time is not None and record.time != part.record.time and not has_executed_later
        if is_newer and _may_have_been_heard(part, record):
            part.earlier = part.record = replace(record, decision=part.record.decision)
        other = record.decision
        if other is None or (other.via is not None and other.safety is None):
            return
        is_moved_by_safety = other.safety is not None and not part.has(other.found)
        if (part.reports.is_unread or is_moved_by_safety) and not has_executed_later:
            part.reports.elsewhere = other
        gives_way = self._choices.gives_way(other, part, self._wall)
        if gives_way:
            self._adopt_choice(part, other)
        elif other.safety is not None and not has_executed_later:
            self._adopt_last_value(part, other)
        if has_repeated_old_wish and (is_newer or gives_way):
            self._take_back_wish(part, other)

    def _take_back_wish(self, part: Part, other: Decision) -> None:
        """Undo a wish that was put back after a power cut, although the other host had replaced it."""
        if part.wish is None or other.goal is None or part.has(other.goal) or self._choices.is_held:
            return
        part.outdated = part.wish.dot
        self._end_standing(part)
        _leave_at(part, other.goal)
        part.needs_restoring = True

    def _adopt_choice(self, part: Part, other: Decision) -> None:
        for sibling in self.parts.values():
            self._end_standing(sibling)
        self._choices.adopt(other, part.traits.src, self._now, self._wall)
        if other.choice is not None and other.goal is not None:
            _leave_at(part, other.goal)
        self._judge_wishes()

    def _adopt_last_value(self, part: Part, other: Decision) -> None:
        """Take the value that the device had before a safety hold which only the other side has seen begin."""
        own_since = self._choices.current.since
        has_decided_later = own_since is not None and (other.since is None or own_since > other.since)
        is_unmoved = part.traits.habits.is_close(other.found, part.reports.value)
        if other.goal is not None and is_unmoved and not has_decided_later and not part.slots.stands:
            _leave_at(part, other.goal)

    # -- commands --------------------------------------------------------------------------------------------------

    def commanded(self, part: Part, command: Command) -> None:
        """Take a write to the command path: a new one, one that was there at the start, or a lease that has ended."""
        part.newest = command
        part.has_command = True
        intent = command.mark.intent
        if part.traits.turn is not None:
            part.overrule(command, f"the output obeys only a controller that answers the turns at {part.traits.turn}")
            return
        if ENDED in command.mark.after:
            self._end_wish(part, command)
            return
        if intent is Intent.WISH and part.traits.takes_wishes:
            self._take_wish(part, command)
            return
        known = part.result(command) if command.lease_s is None else None
        if known is not None and (known.outcome is Outcome.OVERRULED or intent is Intent.RELEASE):
            return
        if intent is Intent.RELEASE:
            self._release(part, command)
        elif why := self._objection(part, command):
            part.overrule(None if command.is_over else command, why)
        elif command.is_over:
            self._end_lease(part, command)
        elif command != part.taken:  # a binding that restarts gets its command again
            self._take_command(part, command)

    def fenced(self, part: Part, command: Command, why: str = DEPOSED.message) -> None:
        """Refuse a command that does not count. Its outcome also keeps a restart from taking it."""
        if part.traits.rules.is_action and part.result(command) is not None:
            return  # the other side has carried it out
        result = Result(Outcome.OVERRULED, why)
        part.record = replace(part.record, last=Last(command.dot, result))

    def turn(self, part: Part, command: Command | None) -> None:
        """Take a setpoint of the writer that has the turn. None means that no writer has it any more."""
        if command is None:
            self._make_safe(part)
        else:
            part.newest = command
            self._request(part, Target(command.value, Cause.COMMAND, command))

    def _objection(self, part: Part, command: Command) -> str | None:
        """Return the reason for refusing a command, if there is one.

        A lease under a safety hold is not refused but noted, so that its end still leads to the fail-safe value.
        """
        is_known = command == part.taken or part.earlier.has_executed(command)
        if part.traits.rules.is_action:
            if command.mark.intent is Intent.HOLD:
                return "an action cannot be held"
            if is_known or len(self.parts) == 1 or (part.traits.habits.name == STOP and not command.is_automatic):
                return None
        if self._safety.ruling is not None and command.lease_s is None and not is_known:
            return self._safety.ruling.refusal
        return self._choices.refusal if command.is_automatic else None

    def _take_command(self, part: Part, command: Command) -> None:
        rules, was_executed = part.traits.rules, part.earlier.has_executed(command)
        age_s = (self._wall - command.written).total_seconds()
        if part.is_leased and command.lease_s is None:
            part.is_abandoned = True
        part.taken = command
        if not was_executed and age_s > rules.command_age_s and self._is_waiting_hold(part, command, age_s):
            self._hold_unreached(part, command, command.mark.hold_s - age_s)
            return
        if not was_executed and self._is_untimely(part, command, age_s):
            return
        part.may_hold_lease = command.lease_s is not None
        part.renew_by = self._renewal(part)
        target = Target(command.value, Cause.COMMAND, command, lease_ends=self._now + (command.lease_s or math.inf))
        if command.dot == part.earlier.dot and part.result(command) is None:  # an earlier run did not see the answer
            part.answer(command, SENT)
        if was_executed and rules.restore and part.traits.is_restored:
            last_value = part.slots.last_value.value
            if last_value is not None and command.lease_s is None and rules.renew_within_s is None:
                target.value = last_value  # a person may have changed it since
            target.is_due = False
            part.slots.request = target
            part.needs_restoring = True
        elif not was_executed and contest(part, command, self._sender):
            if not part.traits.is_ageless(command.value):
                target.expires = self._now + rules.command_age_s - max(age_s, 0.0)
            self._request(part, target)

    def _is_waiting_hold(self, part: Part, command: Command, age_s: float) -> bool:
        """Return True for a hand hold that has waited for the agent, and that is neither over nor replaced."""
        since = self._choices.current.since
        is_replaced = since is not None and since > command.written
        return age_s < command.mark.hold_s and not is_replaced and part.result(command) is None

    def _hold_unreached(self, part: Part, command: Command, hold_s: float) -> None:
        """Put a hand hold in force although its value has not gone out. A door is held where it is."""
        for sibling in self.parts.values():
            self._end_standing(sibling)
        hold_s = min(hold_s, MAX_HOLD_S)
        self._choices.make(unmarked(command.author), command.dot, part.traits.src, hold_s, self._now, self._wall)
        part.note_executed(command)
        self._judge_wishes()
        if part.traits.habits.needs_cause(command.value):
            if part.result(command) is None:
                self._sender.expire(part, command, "it is held where it is, because it was too late to move it")
            return
        _set_last_value(part, command.value)
        if part.delivery is not None and part.delivery.command is command:
            _make_hold(part, part.delivery)
        else:
            self._stand(part, Target(command.value, Cause.HAND_HOLD, command))

    def _is_untimely(self, part: Part, command: Command, age_s: float) -> bool:
        """Refuse a command that is too old, or an action that is dated too far ahead. Returns True if so."""
        rules = part.traits.rules
        if age_s > rules.command_age_s and not part.traits.is_ageless(command.value):
            why = f"a command {age_s:.0f} s old is not carried out, {rules.command_age_s:g} s is the limit"
            self._sender.expire(part, command, f"{why}: send it again")
            part.renew_by = min(part.renew_by, self._renewal(part))
            if not part.slots.stands:
                part.slots.request = None  # it may have meant to undo the command before
            return True
        if rules.is_action and -age_s > rules.command_age_s:
            self._sender.expire(
                part, command, f"an action dated {-age_s:.0f} s ahead is not carried out: check the clocks"
            )
            return True
        return False

    def _request(self, part: Part, target: Target) -> None:
        """Fill the slot for requests. One that is due ends the fail-safe value, but waits for a safety hold."""
        part.slots.request = target
        if not target.is_due:
            return
        part.slots.fail_safe = None
        if part.slots.is_locked:
            target.is_due = False
            self._safety.defer(part, target.command)

    def _renewal(self, part: Part) -> float:
        within_s = part.traits.rules.renew_within_s
        return math.inf if within_s is None else self._now + within_s

    def _end_lease(self, part: Part, command: Command) -> None:
        if command == part.taken:
            return
        was_executed = part.earlier.has_executed(command)
        was_taken = was_executed or command.dot == part.record.dot or replace(command, is_over=False) == part.taken
        part.taken = command
        part.slots.request = None
        part.renew_by = math.inf
        if part.slots.fail_safe is None:
            part.is_abandoned |= part.may_hold_lease or was_executed
            part.repeat_at = math.inf  # so that the device's own time-out can strike
        if not was_taken:
            self._sender.expire(part, command, "a command whose lease has ended is not carried out")
        self._sender.give_up(part)
        if (result := part.result(command)) is not None:  # it must not stand for its holder's next lease
            part.record = replace(part.record, last=Last(command.dot, result))

    # -- wishes, choices and hand holds ----------------------------------------------------------------------------

    def _take_wish(self, part: Part, wish: Command) -> None:
        if part.wish is None or part.wish.dot != wish.dot:
            part.returns = 0
            if self._wall - wish.written > LATE:
                part.note_return(self._now)
        part.wish = wish
        if part.outdated != wish.dot:
            part.outdated = None if contest(part, wish, self._sender) else wish.dot
        self._judge_wishes()

    def _end_wish(self, part: Part, notice: Command) -> None:
        """Stop pursuing a wish that no rule backs any more. The `notice` takes over its outcome."""
        slots, delivery, last = part.slots, part.delivery, part.record.last
        was_sent = part.reports.sent == notice.value
        part.wish = None
        part.note_executed(notice)
        if part.result(notice) is None:
            part.answer(notice, last.result if last and was_sent else Result(Outcome.EXPIRED, "its rule has ended"))
        if slots.request is not None and slots.request.cause is Cause.WISH:
            slots.request.cause = Cause.RESTORE
            if delivery is not None and delivery.target is slots.request and delivery.phase is not Phase.DUE:
                delivery.cause = Cause.COMMAND
                delivery.command = notice
                delivery.expires = self._now
            elif delivery is not None or slots.fail_safe is not None or part.needs_restoring:
                self._sender.give_up(part)
                slots.request = None
        if part.traits.rules.restore and not self._choices.is_held:
            _keep_for_restore(part)
            part.needs_restoring |= not part.is_caught_up

    def _judge_wishes(self) -> None:
        """Give the slot to each wish that nobody has overruled."""
        is_reading = any(part.reports.reads_until < math.inf for part in self.parts.values())
        for part in self.parts.values():
            wish, request, choice = part.wish, part.slots.request, self._choices.current
            if wish is None or wish is not part.newest or wish.dot == part.outdated:
                continue
            if not choice.admits(wish.mark.after):
                if choice.hold is None or choice.via != part.traits.src:
                    self._end_standing(part)
                why = AT_THE_DEVICE if choice.by == DEVICE else f"{choice.by or 'a person'} chose otherwise"
                part.overrule(wish, self._choices.refusal or why)
            elif self._safety.ruling is not None and (request is None or request.command is not wish):
                self._end_standing(part)
                part.overrule(wish, self._safety.ruling.refusal)
            elif is_reading:
                if self._is_urgent(part, wish):
                    self._shorten_reading()
            elif request is None or request.command is not wish:
                self._grant(part, wish)

    def _is_urgent(self, part: Part, wish: Command) -> bool:
        """Return True for a new wish to switch the device over. A person who did so unseen has wanted the same."""
        main = part.main
        if main is None or part.result(wish) is not None or self._wall - wish.written > URGENT_FOR:
            return False
        return {part.traits.habits.power(wish.value), main.traits.habits.power(main.reports.value)} == {True, False}

    def _end_reading(self, part: Part) -> None:
        """Stop waiting for the first reading, and start on the wishes that have waited."""
        part.reports.reads_until = math.inf
        self._judge_wishes()
        self._pursue_targets()

    def _shorten_reading(self) -> None:
        for part in self.parts.values():
            if part.reports.reads_until < math.inf and part.started_at is not None:
                part.reports.reads_until = part.started_at + BRIEF_READ_S

    def _grant(self, part: Part, wish: Command) -> None:
        target = Target(wish.value, Cause.WISH, wish, is_due=not _was_delivered(part, wish))
        if not part.traits.habits.needs_cause(wish.value):
            target.is_due |= part.traits.is_set_at_start and not part.is_caught_up
        elif target.is_due:
            age_s = abs((self._wall - wish.written).total_seconds())
            target.expires = self._now + part.traits.rules.command_age_s - age_s
            known = part.result(wish)
            if known is not None and known.outcome is Outcome.OVERRULED:
                return
        choice = self._choices.current.choice
        if choice:
            self._choices.end(self._choices.current.since)
        for other in part.others:
            if choice and other.wish is not None and choice not in other.wish.mark.after:
                other.outdated = other.wish.dot  # or a wish that the person had overruled would come back
            if other.slots.request is not None and part.contradicts(wish.value, other, other.slots.request.value):
                _drop_request(other)
            if part.contradicts(wish.value, other, other.slots.own_value):
                other.needs_restoring = False
        self._stand(part, target)

    def _stand(self, part: Part, target: Target) -> None:
        """Put a wish or a hand hold in force. It is also due if the device was given another value last."""
        if part.is_leased:
            part.is_abandoned = True
            part.taken = None
        part.may_hold_lease = False
        part.renew_by = math.inf
        if not part.traits.habits.needs_cause(target.value):
            target.is_due |= part.delivery is not None or part.reports.sent != target.value
        elif not target.is_due and part.delivery is not None and part.delivery.value == target.value:
            part.delivery.target = target  # the door is on its way there
        self._request(part, target)

    def _end_standing(self, part: Part) -> None:
        """Leave the output as it is, but no longer pursue the wish or hand hold."""
        if part.slots.stands:
            if part.delivery is not None and part.delivery is not part.applied and not part.slots.is_locked:
                for sibling in self.parts.values():  # it never got the value
                    sibling.forget_unsent_value()
            part.slots.request = None
            part.renew_by = self._renewal(part)
            self._sender.give_up(part)

    def _choose_by_command(self, part: Part, delivery: Delivery) -> None:
        """Record a person's command as a choice, once it has gone out or the device has reacted to it."""
        command, choices = delivery.command, self._choices
        if command is None or command.is_automatic or delivery.cause is not Cause.COMMAND:
            return
        if part.traits.turn is not None or (part.traits.rules.is_action and len(self.parts) == 1):
            return
        is_renewal = command.holder is not None and command.holder == choices.current.by and not choices.is_held
        if not is_renewal:
            hold_s = min(command.mark.hold_s, MAX_HOLD_S)
            choices.make(unmarked(command.author), command.dot, part.traits.src, hold_s, self._now, self._wall)
        for other in part.others:
            self._end_standing(other)
        self._judge_wishes()
        if command.mark.hold_s:
            _make_hold(part, delivery)

    def _choose_at_device(self, part: Part) -> None:
        """Record a change at the device as a choice. One touch may change several parts, and is still one choice."""
        choice = self._choices.current
        if self._operated_part is part or self._now >= self._operated_at + SETTLE_S or choice.by != DEVICE:
            self._operated_part = part
            self._operated_at = self._now
            unique = f"{self._wall} {self._now} {choice.choice}"
            self._choices.make(DEVICE, unique, part.traits.src, 0, self._now, self._wall)
        for sibling in self.parts.values():
            self._end_standing(sibling)
        _keep_reported_value(part)
        self._judge_wishes()

    def _release(self, part: Part, command: Command) -> None:
        age_s = (self._wall - command.written).total_seconds()
        if age_s > part.traits.rules.command_age_s:
            part.answer(command, Result(Outcome.EXPIRED, f"a release {age_s:.0f} s old is not carried out"))
        else:
            part.answer(command, DONE)
            self._end_choice(command.written)

    def _count_hold(self) -> None:
        if self._choices.count_hold(self._now, self._wall):
            self._end_choice(self._choices.current.since)
            for part in self.parts.values():
                if part.newest is not None and part.newest.is_over:  # its controller has died in the meantime
                    self._make_safe(part)

    def _end_choice(self, since: datetime | None) -> None:
        self._choices.end(since)
        for part in self.parts.values():
            if part.slots.stands:
                self._end_standing(part)
                _keep_for_restore(part)
        self._judge_wishes()

    # -- safety holds and the fail-safe value ----------------------------------------------------------------------

    def impose(self, part: Part, hold: SafetyHold | None) -> None:
        """Set the safety hold on a part, or clear it. Commands arrive only after the first such event."""
        part.knows_holds = True
        if not part.traits.rules.is_action and hold != part.hold:
            part.hold = hold
            self._safety.enforce()
            self._judge_wishes()

    def connect(self, part: Part, is_up: bool) -> None:
        """Note that a node is reachable, or that none is."""
        if is_up or part.alone_since is None:
            part.alone_since = None if is_up else self._now

    def lag(self, part: Part, lags: bool) -> None:
        """Note that commands which were missed during an outage may still arrive, or that all have."""
        part.lags = lags

    def _alone_until(self, part: Part) -> float:
        if part.alone_since is None or part.slots.fail_safe is not None or part.traits.rules.fail_safe is NOTHING:
            return math.inf
        return part.alone_since + part.traits.rules.fail_safe_after_s

    def _is_outage_over(self, part: Part) -> bool:
        """Return True if a request may replace the fail-safe value. A node reports the end of a lease with a lag."""
        request = part.slots.request
        is_backed = request is not None and self._now < request.lease_ends
        return is_backed and part.is_caught_up and part.alone_since is None and not part.lags

    def _make_safe(self, part: Part) -> None:
        """Drop the request, because its writer is gone."""
        part.slots.request = None
        self._fall_back(part)

    def _fall_back(self, part: Part) -> None:
        """Fill the fail-safe slot. A wish, a hand hold or a value to restore applies again afterwards."""
        rules, slots = part.traits.rules, part.slots
        if rules.fail_safe is NOTHING:
            return
        if not (slots.stands or rules.restore):
            slots.request = None
        slots.fail_safe = Target(rules.fail_safe, Cause.FAIL_SAFE)
        part.is_abandoned = True
        if slots.is_locked:
            restore_after_hold(part)

    # -- answers to writes -----------------------------------------------------------------------------------------

    def accepted(self, part: Part, answer: Any) -> None:
        """Note that the write has gone out. `answer` is the read-back, or None."""
        delivery, part.writing = part.writing, None
        if delivery is None:
            return
        is_first_success = part.applied is not delivery
        part.applied = delivery
        part.tried_at = self._now
        part.reports.sent = delivery.value
        if answer is not None or not part.traits.is_read:
            part.reports.value = answer
        if delivery is part.delivery and delivery.cause in (Cause.COMMAND, Cause.WISH) and is_first_success:
            self._begin_trial(part, delivery)
        else:
            self._take_effect(part, delivery)
        self._sender.accepted(part, delivery, answer)

    def _begin_trial(self, part: Part, delivery: Delivery) -> None:
        last_values = {sibling: sibling.slots.last_value.value for sibling in self.parts.values()}
        decision, counted_at = self._choices.current, self._choices.counted_at
        self._take_effect(part, delivery)
        choice = "" if self._choices.current is decision else self._choices.current.choice
        self._trial = Trial(part, delivery, last_values, decision, counted_at, choice)

    def refused(self, part: Part, error: Failed, is_explained: bool) -> None:
        """Note that the write has failed. If that `is_explained`, another error names the cause already."""
        delivery, part.writing = part.writing, None
        if delivery is None:
            return
        command = delivery.command
        is_new_hold = delivery is part.delivery and delivery.cause is Cause.COMMAND and error.code not in BAD_VALUES
        if is_new_hold and command is not None and command.mark.hold_s and not command.is_automatic:
            part.answer(command, Result(Outcome.FAILED, error.message))
            self._hold_unreached(part, command, command.mark.hold_s)
        self._sender.refused(part, delivery, error, is_explained=is_explained)

    def _take_effect(self, part: Part, delivery: Delivery) -> None:
        part.note_executed(delivery.command)
        was_overtaken = part.delivery is None and self._operated_at >= delivery.begun
        if delivery.cause is Cause.SAFETY or was_overtaken:
            return
        if delivery is part.delivery:
            part.is_abandoned = False
        if delivery.cause is not Cause.FAIL_SAFE or not (self._choices.is_held or part.traits.rules.restore):
            _set_last_value(part, delivery.value)
        self._choose_by_command(part, delivery)

    # -- reports ---------------------------------------------------------------------------------------------------

    def reported(self, part: Part, value: Any, delta: float, *, is_cached: bool = False) -> None:
        """Take a value that the device reports, or that a broker has cached. Changes up to `delta` are noise."""
        reports, habits = part.reports, part.traits.habits
        if part.traits.rules.is_action or (reports.elsewhere is not None and self._was_read_elsewhere(part, value)):
            return
        before, is_first = reports.value, reports.is_unread
        reports.is_unread = False
        is_same = value == before or (is_number(value) and is_number(before) and abs(value - before) <= delta)
        is_expected = habits.is_close(reports.expected, value)
        if is_expected or not is_same:
            reports.value = value
        for written in self.parts.values():
            if written.writing is not None and not is_same and (is_expected or written is not part):
                self._choose_by_command(written, written.writing)  # a rule that reacts to the reading has to know of it
        if is_expected:
            classification.note_arrival(part, self._now)
        elif not is_same and (before is not None or reports.travel is not None):
            origin = classification.classify(part, before, self._now, is_first=is_first, is_held=self._choices.is_held)
            self._react(part, origin)
        if not is_cached:
            reports.blackout_until = -math.inf
        if habits.kind == "cover":
            classification.note_position(part)
        if reports.reads_until < math.inf:
            self._end_reading(part)
        for affected in self.parts.values():
            if affected is part or (part is part.main and affected.traits.habits.surely_switches):
                self._confirm(affected)
        if self._safety.ruling is not None and (is_first or not is_same):
            self._safety.correct(part, before)

    def _was_read_elsewhere(self, part: Part, value: Any) -> bool:
        """Handle a first reading that the record of another instance explains. Returns False for any other."""
        other, part.reports.elsewhere = part.reports.elsewhere, None
        if other is None or value == part.reports.value or not part.traits.habits.is_close(other.found, value):
            return False
        self.reported_elsewhere(part, value)
        if other.safety is not None:
            self._adopt_last_value(part, other)
        return True

    def reported_elsewhere(self, part: Part, value: Any) -> None:
        """Take the reading of another instance. Its record has any choice, so the device counts as having been away."""
        if value != part.reports.value and not part.traits.rules.is_action:
            part.reports.returns_until = self._now + SETTLE_S
            self.reported(part, value, 0.0)

    def _react(self, part: Part, origin: Origin) -> None:
        """React to a changed value, according to where it comes from."""
        traits, reports = part.traits, part.reports
        if origin is Origin.PROGRESS:
            classification.note_progress(part, self._now)
            self._sender.progressed(part)
        elif origin is Origin.REVERSAL:
            self._sender.reversed(part)
        if origin in (Origin.ANSWER, Origin.PROGRESS, Origin.REVERSAL):
            return
        if origin is Origin.GROUP:
            classification.note_group_effect(part)
        if origin is Origin.GROUP and part.delivery is not None and part.delivery.attempts:
            return  # it is being put back, or has been given a newer value
        reports.sent = reports.expected = reports.value
        reports.travel = None
        is_free = self._safety.ruling is None and not part.needs_restoring
        if origin is Origin.GROUP:
            self._follow_group(part)
        elif origin is Origin.OTHER_PART:
            if is_free and not part.slots.stands:
                part.slots.last_value.value = reports.value
        elif origin is Origin.LOST_HOST:
            part.slots.last_value.value = reports.value
            self._end_choice(self._choices.current.since)
            self._restore(was_away=False)
        elif origin is Origin.RETURN:
            if not traits.is_set_at_start:
                self._end_retries()
            is_restoring = self._restore(was_away=True)
            if part.is_left_on:
                part.slots.last_value.value = False
                part.needs_restoring = True
            elif not is_restoring and is_free and not traits.is_restored:
                _leave_at(part, reports.value)
        elif is_free and traits.rules.repeat_s is None:
            self._take_for_a_person(part)

    def _take_for_a_person(self, part: Part) -> None:
        may_be_return = part.traits.rules.restore and not part.traits.tells_absence
        if not (may_be_return and self._restore(was_away=False)):
            self.operated(part)

    def _confirm(self, part: Part) -> None:
        """End the delivery that the device has fulfilled, however late."""
        delivery = part.writing or part.delivery
        if delivery is None:
            self._sender.confirm_late(part)
            return
        delivery.has_reported = True
        if delivery.attempts and delivery.phase is not Phase.WRITING and part.has(delivery.value):
            self._take_effect(part, delivery)
            self._sender.finish(part, delivery, DONE)

    def operated(self, part: Part) -> None:
        """Note that a person has operated the device, whether or not it reports a change."""
        reports = part.reports
        reports.sent = reports.expected = reports.value
        reports.expected_since = reports.blackout_until = -math.inf
        for sibling in self.parts.values():
            sibling.reports.travel = None
            sibling.reports.group_effect = Effect()
        if self._safety.ruling is not None:
            self._safety.correct(part, reports.value)
            return
        self._end_retries()
        self._sender.close_error(part, only=STOPPED)
        if part.traits.turn is None and not part.is_leased and not part.traits.rules.is_action:
            self._choose_at_device(part)

    def _end_retries(self) -> None:
        for part in self.parts.values():
            delivery = part.delivery
            if delivery is None or part.slots.stands:
                continue
            if delivery.attempts or part.traits.habits.name == TILT:  # a tilt that waits is older than this change
                self._sender.give_up(part, AT_THE_DEVICE)

    def away(self, part: Part, reason: str | None) -> None:
        """Note why the device is known to be out of reach; or, with None, that it is not."""
        reports, was_away = part.reports, part.reports.away is not None
        reports.away = reason
        if reason is not None:
            reports.returns_until = math.inf
            reports.is_unread = True
            self._sender.close_error(part, only="no_answer")
        elif was_away:
            part.note_return(self._now)
            reports.returns_until = self._now + SETTLE_S
            if (delivery := part.delivery) is not None and delivery.phase is Phase.DUE:
                must_read = delivery.cause is Cause.COMMAND and part.traits.is_read and reports.is_unread
                delivery.due = self._now + (1.0 if must_read else 0.0)  # a report may show that a person was there

    def _restore(self, *, was_away: bool) -> bool:
        """Mark the values that the device may have lost. Returns True if it gets any back.

        A door keeps its position without power, and its relay must not pulse again.
        """
        is_restoring = False
        for part in self.parts.values():
            traits, slots = part.traits, part.slots
            if slots.fail_safe is not None or traits.rules.is_action:
                continue
            if traits.habits.needs_cause(slots.own_value):
                continue
            if self._choices.is_held or slots.stands or (was_away and traits.is_restored and slots.request is not None):
                is_restoring = True
                part.needs_restoring |= part.is_caught_up or not traits.resumes  # or a newer command may yet object
        return is_restoring

    # -- groups ----------------------------------------------------------------------------------------------------

    def group_writes(self, _: Part, write: SharedWrite) -> None:
        """Expect the effects of a write to a group that this device is a member of."""
        for part in self.parts.values():
            if self._choices.is_held:
                part.note_last_value()
            effect = classification.effect_of(write, classification.implied_by(write, part), self._now)
            if groups.overrides_holds(write):
                part.reports.part_effect = effect
            else:
                part.reports.group_effect = effect
            part.reports.travel = None

    def group_has_written(self, part: Part, write: SharedWrite) -> None:
        """Put a held device back once a write to its group has gone out. Any other device goes along with the group."""
        is_held = self._safety.ruling is not None or self._choices.is_held
        command = write.delivery.command
        is_choice = command is not None and not command.is_automatic
        for sibling in self.parts.values():
            if not groups.is_against(write, sibling):
                continue
            if not is_held:
                groups.give_way(sibling, self._sender, is_choice=is_choice)
            elif not groups.overrides_holds(write):
                groups.put_back(sibling)
        if not is_held and command is not None and is_choice:
            src = (part.main or part).traits.src
            self._choices.make(unmarked(command.author), command.dot, src, 0, self._now, self._wall)
            self._judge_wishes()

    def member_writes(self, _: Part, write: SharedWrite) -> None:
        """Expect a write to a member to change the state of this group, and do not try to undo that."""
        power = write.traits.habits.power(write.delivery.value)
        for part in self.parts.values():
            part.reports.part_effect = classification.effect_of(write, power if part is part.main else None, self._now)
            if groups.is_against(write, part):
                groups.give_way(part, self._sender)

    def _follow_group(self, part: Part) -> None:
        if self._choices.is_held:
            if not part.has(part.slots.own_value):
                part.needs_restoring = True
        elif self._safety.ruling is None and not part.slots.stands and not part.is_leased:
            _keep_reported_value(part)


def _may_have_been_heard(part: Part, record: Record) -> bool:
    """Return False if the last command in another host's record has gone unanswered, and can safely be sent again.

    A broker takes a command even if it is cut off from the device.
    """
    habits, decision = part.traits.habits, record.decision
    if decision is None or not habits.patience_s or habits.sends_once or habits.needs_cause(decision.sent):
        return True
    if record.last is None or record.last.dot != record.dot:
        return habits.is_close(decision.sent, decision.found)
    return record.last.result.outcome is not Outcome.SENT


def _was_delivered(part: Part, wish: Command) -> bool:
    """Return True if a wish needs no further attempt, as when a restart finds it in the tree."""
    known, habits = part.result(wish), part.traits.habits
    is_single = habits.sends_once or habits.needs_cause(wish.value)
    if is_single and part.record.dot == wish.dot and (known is None or known.outcome is not Outcome.OVERRULED):
        if known is None:
            part.answer(wish, SENT)
        return True
    if known is None:
        return False
    if known.outcome is Outcome.FAILED:
        return habits.has_motor and known.took is not None  # it was stopped on its way
    is_unconfirmed = known.outcome is Outcome.SENT and habits.patience_s > 0
    return known.is_carried_out and not is_unconfirmed


def _keep_for_restore(part: Part) -> None:
    """Let an output with ``restore`` keep the value that a hold or a wish has left."""
    slots = part.slots
    if part.traits.rules.restore and slots.request is None and slots.last_value.value is not None:
        slots.request = Target(slots.last_value.value, Cause.RESTORE, is_due=False)


def _make_hold(part: Part, delivery: Delivery) -> None:
    """Turn the delivery of a person's command into that of a hand hold, which has no age unless it moves a door."""
    delivery.cause = delivery.target.cause = Cause.HAND_HOLD
    part.renew_by = math.inf
    if not part.traits.habits.needs_cause(delivery.value):
        delivery.expires = math.inf
    if part.delivery is None:
        part.slots.request = delivery.target


def _set_last_value(part: Part, value: Any) -> None:
    part.slots.last_value.value = value
    if part.main is not None and part.traits.habits.surely_switches:
        part.main.slots.last_value.value = part.traits.habits.power(value)


def _drop_request(part: Part) -> None:
    """Clear the slot for requests, unless its value is on its way to the device."""
    request = part.slots.request
    if request is not None and not request.is_due and (part.delivery is None or part.delivery.target is not request):
        part.slots.request = None


def _leave_at(part: Part, value: Any) -> None:
    """Accept a value that no writer backs."""
    part.slots.last_value.value = value
    _drop_request(part)


def _keep_reported_value(part: Part) -> None:
    """Accept the value that a person or a group has given to a part, as one that ``restore`` brings back."""
    slots, value = part.slots, part.reports.value
    slots.last_value.value = value
    if part.traits.resumes:
        return
    _drop_request(part)
    if slots.request is None and value is not None:
        slots.request = Target(value, Cause.RESTORE, is_due=False)

r"""Gets a value to a device: attempts, pauses, outcomes and errors. Pure.

Each part has at most one delivery::

            write              accepted             the device reports the value
    --> DUE --------> WRITING ----------> AWAITED --------------------------------> done
         ^    refused    |   \               |
         +---------------'    '--------------|--- a read-back, or none to expect --> done
         '---- no answer: ask, and pause ----'

A delivery also ends when the target changes, when a person operates the device, and when its command is too old.

For example, "on" is published to a plug, and the radio loses it. The delivery is AWAITED until the plug's patience is
up. The outcome is then ``sent``, the plug is asked for its state, and the delivery is DUE again in about 4 s. The plug
confirms the second attempt, and the outcome becomes ``done``. A second miss would have opened ``no_answer``.
"""

from __future__ import annotations

import math
from collections.abc import Callable
from dataclasses import replace
from typing import Any, Final

from kvagents.framework.driving.classification import expect
from kvagents.framework.driving.commands import Command
from kvagents.framework.driving.parts import SETTLE_S, Ask, Delivery, ErrorUpdate, PartState, Phase, Write
from kvagents.framework.driving.target import PROTECTIVE, Cause, Target
from kvagents.framework.errors import Failed, shown
from kvagents.framework.planning.deadband import is_number
from kvagents.framework.planning.habits import STOP, TILT, TRAVEL_S, difference, is_rounded_or_limited
from kvagents.framework.planning.output_rules import NOTHING
from kvagents.framework.supervision.retry import OUT_OF_REACH, RetryPolicy
from kvnode.data.errors import Severity
from kvnode.data.system.backoff import backoff_s
from kvnode.model.holds import LAPSE
from kvnode.model.outcomes import ON_ITS_WAY, Outcome, Result

INPUTS_S: Final = 10.0
"""After an outage, a wish that may be outdated waits this long for its rule's inputs, which may replace it."""
MAX_RETURNS: Final = 3
"""It waits at this many returns at most, so that it still reaches a device that keeps dropping out."""
LONGEST_REACTION_S: Final = 30.0
"""The longest wait before a change against a safety hold is corrected, however often that has happened."""
RESEND: Final = RetryPolicy(first_s=4.0)
INSIST: Final = RetryPolicy(first_s=SETTLE_S, factor=2.0, longest_s=3600.0)
"""The pauses after a write that has not had its effect, and the same for a device that defies a safety hold."""

DONE: Final = Result(Outcome.DONE)
SENT: Final = Result(Outcome.SENT)
UNANSWERED: Final = Result(Outcome.SENT, "the device has not reported its new state")
STOPPED: Final = "stopped"
"""The code of the error for a door or a blind that has not arrived."""
BAD_VALUES: Final = frozenset({"bad_value", "conversion", "out_of_range", "value"})
"""Errors for which the command is to blame, so that another attempt would fail in the same way."""
NOT_SENT: Final = frozenset({"offline", "no_node", "unavailable"})
"""Errors after which a write has certainly had no effect."""
_UNREACHED: Final = NOT_SENT | OUT_OF_REACH | {"not_found"}
"""Errors of a device that has not refused the write, and may take it when it returns."""


class Sender:
    """Runs the deliveries of one device. `policy` has the pauses after a refusal, which `random` varies."""

    def __init__(self, random: Callable[[], float], policy: RetryPolicy) -> None:
        self._random: Final = random
        self._policy: Final = policy
        self.now = 0.0
        self.error_updates: list[ErrorUpdate] = []

    # -- beginning and ending --------------------------------------------------------------------------------------

    def begin(self, part: PartState, delivery: Delivery) -> None:
        """Start a delivery in place of the present one."""
        old = part.delivery
        if old is not None and delivery.cause is Cause.FAIL_SAFE and part.result(old.command) is None:
            part.overrule(old.command, "the output has taken its fail-safe value")
        if old is not None and old.attempts and old.value != delivery.value:
            delivery.overtakes = old.value
        if delivery.cause is Cause.COMMAND and part.is_leased and delivery.command is not None:
            is_on = part.traits.is_read and part.reports.value is True
            delivery.keeps_on = is_on and delivery.value is True and delivery.command.is_automatic
        part.delivery = delivery
        part.repeat_at = math.inf
        part.is_repeat_paused = False

    def give_up(self, part: PartState, why: str | None = None) -> None:
        """End the delivery, unless it protects the device. `why` is the outcome of a command without a final one."""
        delivery = part.delivery
        if delivery is None or delivery.cause in PROTECTIVE:
            return
        part.delivery = None
        known = part.result(delivery.command)
        is_open = known is None or (known is ON_ITS_WAY and not delivery.attempts)
        is_unconfirmed = known is not None and known.outcome is Outcome.SENT
        if is_open or (is_unconfirmed and why is not None):
            part.overrule(delivery.command, why or "it was withdrawn before the device had answered")
        if delivery.cause is Cause.COMMAND or part.traits.habits.needs_cause(delivery.value):
            part.note_executed(delivery.command)  # or a restart would try it again
            if part.slots.request is delivery.target:
                part.slots.request = None

    def finish(self, part: PartState, delivery: Delivery, result: Result) -> None:
        """End a delivery with its final outcome."""
        if delivery is part.delivery:
            part.delivery = None
        part.answer(delivery.command, result)
        if result.outcome is Outcome.FAILED:
            self._report_failure(part, delivery, result)
        elif delivery.cause is not Cause.FAIL_SAFE or delivery.has_missed:
            self.close_error(part)

    def expire(self, part: PartState, command: Command | None, why: str) -> None:
        """Report a command as too old. One that has failed keeps that outcome, which says more."""
        known = part.result(command)
        if known is None or known.outcome is not Outcome.FAILED:
            part.answer(command, Result(Outcome.EXPIRED, why))
        self.open_error(part, "stale_command", why, Severity.WARNING)

    def interrupt(self, part: PartState) -> None:
        """Handle the end of a binding during a write. A level is written again later, unless it moves a door."""
        delivery = part.writing
        if delivery is None:
            return
        if part.traits.rules.is_action or part.traits.habits.moves_once(delivery.value):
            part.answer(delivery.command, Result(Outcome.SENT, "the connection ended while it was being sent"))
            self._never_again(part, delivery)
        for joined in (part, *part.others):
            if joined.writing is not None:
                joined.writing.phase = Phase.DUE
                joined.writing = None

    def correct(self, part: PartState, target: Target) -> None:
        """Undo a change against a safety hold, more slowly if it keeps coming."""
        delivery = part.delivery
        if delivery is None:
            delivery = Delivery(target, target.value, Cause.SAFETY, due=math.inf, begun=self.now)
            part.delivery = delivery
            if part.applied is not None and self.now < part.tried_at + 2 * LONGEST_REACTION_S:
                delivery.attempts = part.applied.attempts
        delivery.due = min(delivery.due, part.tried_at + backoff_s(delivery.attempts, 0.5, LONGEST_REACTION_S))

    def repeat(self, part: PartState) -> None:
        """Write the last value again, for a device that needs that at intervals."""
        last = part.applied
        target = part.slots.desired()
        part.repeat_at = math.inf
        if last is None or target is None:
            return
        if part.is_repeat_paused and not part.slots.is_locked:
            if part.slots.has_standing_request and part.delivery is None:
                self.begin(part, Delivery(target, target.value, Cause.RESTORE))
            else:
                part.repeat_at = self.now + (part.traits.rules.repeat_s or math.inf)
        elif part.delivery is last:
            last.phase = Phase.DUE
            last.due = self.now
        elif part.delivery is None and (last.cause is Cause.SAFETY) == part.slots.is_locked:
            part.delivery = Delivery(target, last.value, last.cause if last.cause in PROTECTIVE else Cause.RESTORE)

    # -- writing ---------------------------------------------------------------------------------------------------

    def deadline(self, part: PartState, delivery: Delivery) -> float:
        """Return when a delivery needs attention next."""
        if delivery.phase is Phase.DUE:
            return -math.inf if delivery.must_ask else min(delivery.expires, self._may_write_at(part, delivery))
        if delivery.phase is Phase.WRITING:
            return math.inf
        if delivery.command is not None and delivery.command is part.newest and part.result(delivery.command) is None:
            return min(delivery.due, part.tried_at + part.traits.habits.answer_s)
        return delivery.due

    def check_timers(self, part: PartState) -> None:
        """Judge a write whose answer is overdue, and end a command that has become too old."""
        if part.delivery is not None and part.delivery.phase is Phase.AWAITED:
            self._wait_for_answer(part, part.delivery)
        if part.delivery is not None and part.delivery.phase is Phase.DUE and self.now >= part.delivery.expires:
            self._time_out(part, part.delivery)

    def next(self, part: PartState) -> Write | Ask | None:
        """Return the task that is due."""
        delivery = part.delivery
        if delivery is None or delivery.phase is not Phase.DUE:
            return None
        if delivery.must_ask:
            delivery.must_ask = False
            return Ask()
        if part.traits.rules.is_action and (away := _reason_for_absence(part)) is not None:
            part.answer(delivery.command, Result(Outcome.FAILED, away))
            part.note_executed(delivery.command)
            part.delivery = None
            return None
        return self.write(part, delivery) if self.now >= self._may_write_at(part, delivery) else None

    def postpone_tilt(self, part: PartState, delivery: Delivery) -> None:
        """Keep a tilt from expiring while it waits for the motor."""
        until = _travel_ends(part)
        if self.now < until and delivery.phase is Phase.DUE:
            delivery.expires = max(delivery.expires, until + SETTLE_S)
            if part.result(delivery.command) is None:
                part.answer(delivery.command, ON_ITS_WAY)

    def _may_write_at(self, part: PartState, delivery: Delivery) -> float:
        """Parts are written one at a time, the main one first. A new binding first reads and listens."""
        at = max(delivery.due, part.tried_at + part.traits.cooldown_s)
        name = part.traits.habits.name
        for other in part.others:
            if other.writing is not None:
                return math.inf
        if name == TILT:
            at = max(at, _travel_ends(part))
            if any(_is_about_to_travel(other) for other in part.others):
                return math.inf
        if delivery.cause in PROTECTIVE or name == STOP:
            return at
        if delivery.keeps_on and part.reports.away is not None:
            return math.inf
        if part.awaits_hosts and part.reports.value and predates_power_cut(part, delivery):
            return math.inf  # a device that is on may be held on
        if _may_be_taken_back(part, delivery) and part.returns <= MAX_RETURNS:
            at = max(at, part.returned_at + INPUTS_S)
        for other in part.others:
            is_about_to_write = other.is_caught_up and other.delivery is not None and not other.delivery.attempts
            if other is part.main and is_about_to_write:
                return math.inf
            if other.started_at is not None and not other.is_caught_up:
                at = max(at, other.started_at + SETTLE_S)
        if delivery.attempts and part.reports.reads_until < math.inf:
            return max(at, part.reports.reads_until)
        return at

    def write(self, part: PartState, delivery: Delivery) -> Write:
        """Begin an attempt. Parts that were set in the same step join it, if the device takes them in one message."""
        deliveries = {part: delivery}
        if part.traits.joins and not delivery.attempts:
            deliveries |= _in_the_same_step(part, delivery)
        values = {}
        for written, pending in deliveries.items():
            if pending.begun == math.inf:
                pending.begun = self.now
                pending.before = written.reports.value
            pending.phase = Phase.WRITING
            pending.attempts += 1
            pending.has_reported = False
            written.writing = pending
            written.awaits_hosts = False
            expect(written, pending.value, self.now)
            values[written] = pending.value
        if part.reports.travel is not None:
            self._redo_interrupted_tilt(part)
        moves_door = delivery.command is not None and part.traits.habits.moves_once(delivery.value)
        is_recorded_first = part.traits.rules.is_action or moves_door
        if is_recorded_first:
            part.note_executed(delivery.command)
        if part.traits.rules.is_action:
            part.delivery = None
        return Write(values, delivery.cause is Cause.FAIL_SAFE, is_recorded_first)

    def _redo_interrupted_tilt(self, motor: PartState) -> None:
        """Deliver a tilt again if a travel begins right after it, as when two wishes return after a hold."""
        for tilt in motor.others:
            last = tilt.applied
            if tilt.traits.habits.name != TILT or last is None or self.now >= tilt.tried_at + SETTLE_S:
                continue
            if last.target is tilt.slots.desired() and tilt.delivery in (None, last):
                tilt.delivery = Delivery(last.target, last.value, last.cause, last.command, last.expires)

    # -- answers ---------------------------------------------------------------------------------------------------

    def accepted(self, part: PartState, delivery: Delivery, answer: Any) -> None:
        """Judge a write that has gone out. `answer` is the read-back, or None."""
        traits = part.traits
        habits = part.traits.habits
        is_reached = part.has(delivery.value) if answer is None else habits.is_close(delivery.value, answer)
        may_yet_move = answer is None and habits.is_temperature and not delivery.has_reported
        if is_reached and not may_yet_move:
            part.reports.expected_since = -math.inf
        if traits.rules.repeat_s is not None and delivery is part.delivery:
            part.repeat_at = self.now + traits.rules.repeat_s
        is_urgent = delivery.cause is Cause.SAFETY and part.reports.value is not None and not habits.is_door
        wait_s = SETTLE_S if is_urgent else habits.patience_s
        if answer is not None and not is_reached and _was_overruled(part, delivery):
            return  # the read-back is a person's doing
        if traits.rules.is_action or (answer is None and not wait_s):
            self.finish(part, delivery, SENT)
        elif is_reached and (answer is not None or delivery.has_reported):
            self.finish(part, delivery, DONE)
        elif answer is not None and not habits.is_door:
            result = difference(delivery.value, answer)
            is_final = result.outcome is Outcome.ADJUSTED or delivery.cause is Cause.COMMAND
            self._miss(part, delivery, result, is_final=is_final)
        else:
            delivery.phase = Phase.AWAITED
            delivery.due = self.now + (wait_s or TRAVEL_S)
            delivery.has_reported |= answer is not None

    def refused(self, part: PartState, delivery: Delivery, error: Failed, *, is_explained: bool) -> None:
        """Handle a write that has failed. If that `is_explained`, another error names the cause already."""
        part.reports.expected_since = -math.inf
        part.reports.travel = None
        is_unsent = part.traits.habits.is_door and error.code in NOT_SENT
        is_by_person = delivery.command is not None and not delivery.command.is_automatic
        is_too_early = is_unsent and is_by_person and part.is_door_sent_away_from(delivery.value, self.now)
        part.tried_at = self.now
        part.answer(delivery.command, Result(Outcome.FAILED, error.message, is_unsent=is_unsent))
        is_reported_by_rule = is_unsent and delivery.command is not None and delivery.command.is_by_rule
        has_other_error = is_explained or is_reported_by_rule or part.reports.away is not None
        if not has_other_error and not is_too_early:
            self._open(part, ErrorUpdate(part.key, error.code, error.message, error.severity))
        if part.traits.habits.moves_once(delivery.value) and error.code not in NOT_SENT:
            self._never_again(part, delivery)
            return
        delivery.must_ask = error.code == "no_answer"
        self._pause(delivery, self._policy)
        if delivery is not part.delivery:
            return
        is_overtaken = delivery.cause is Cause.COMMAND and delivery.before not in (None, part.reports.value)
        if is_overtaken or error.code in BAD_VALUES or _fails_for_good(part, delivery):
            self.give_up(part)
        elif is_explained or error.code in _UNREACHED:
            part.answer(delivery.command, Result(Outcome.FAILED, error.message, is_retried=True, is_unsent=is_unsent))

    def progressed(self, part: PartState) -> None:
        """Give more time to a value that comes closer. A motor whose arrival was announced early is awaited again."""
        travel = part.reports.travel
        last = part.applied
        is_unfinished = travel is not None and travel.is_announced and part.delivery is None
        if is_unfinished and last is not None and last.target is part.slots.desired():
            part.delivery = last
            last.phase = Phase.AWAITED
        if part.delivery is not None and part.delivery.phase is Phase.AWAITED:
            part.delivery.due = max(part.delivery.due, self.now + part.traits.habits.patience_s)

    def reversed(self, part: PartState) -> None:
        """Fail the delivery of a door that has turned back. Its way back is not a person's doing."""
        reports = part.reports
        travel = part.reports.travel
        last = part.writing or part.applied
        assert travel is not None
        if last is not None:
            message = f"was set to {shown(last.value)} but turned back at {shown(travel.nearest)}"
            self._stop(part, last, Result(Outcome.FAILED, message, reports.value))
        reports.travel = None
        reports.expected = 100 if reports.value > travel.end else 0
        reports.expected_since = self.now

    def overdue(self, part: PartState) -> None:
        """Fail the command of a door that an earlier run has started, and that has not arrived."""
        command = part.newest
        if command is None or part.delivery is not None or part.has(command.value):
            return
        known = part.result(command)
        if known is not None and known.outcome is Outcome.SENT:
            result = replace(difference(command.value, part.reports.value), outcome=Outcome.FAILED)
            part.answer(command, result)
            self.report_stopped_door(part, result)

    def confirm_late(self, part: PartState) -> None:
        """Correct the outcome of a command that the device has fulfilled after its delivery had ended."""
        self.close_error(part, only="no_answer")
        known = part.result(part.newest)
        is_unfulfilled = known is not None and (known.outcome is Outcome.FAILED or known in (UNANSWERED, ON_ITS_WAY))
        if not is_unfulfilled or part.newest is None:
            return
        if part.has(part.newest.value) and not part.is_door_sent_away_from(part.newest.value, self.now):
            part.answer(part.newest, DONE)
            self.close_error(part)

    def _wait_for_answer(self, part: PartState, delivery: Delivery) -> None:
        """Judge a write by the reports since. Many devices report only changes, and some report at any time."""
        habits = part.traits.habits
        reported = part.reports.value
        if self.now < delivery.due:
            if part.result(delivery.command) is None and self.now >= part.tried_at + habits.answer_s:
                part.answer(delivery.command, ON_ITS_WAY if habits.answer_s else SENT)
        elif part.has(delivery.value) and (delivery.overtakes is NOTHING or delivery.attempts > 1):
            self.finish(part, delivery, UNANSWERED if part.reports.is_silent else DONE)
        elif not delivery.has_reported or habits.is_close(delivery.value, reported):
            part.reports.is_silent |= not delivery.has_reported and not part.has(delivery.value)
            self._miss(part, delivery, UNANSWERED, is_final=False)
        else:
            result = difference(delivery.value, reported)
            has_moved = reported not in (delivery.before, delivery.overtakes) and delivery.before != delivery.value
            if result.outcome is Outcome.ADJUSTED:  # the old number may be a limit, or the write was lost
                is_awake = self.now >= delivery.begun + habits.asleep_s
                has_left_value = delivery.before == delivery.value and reported != delivery.overtakes
                is_at_limit = delivery.attempts > 2 and (is_awake or has_left_value)
                self._miss(part, delivery, result, is_final=has_moved or is_at_limit)
            else:
                self._miss(part, delivery, result, is_final=has_moved and delivery.before is not None)

    def _miss(self, part: PartState, delivery: Delivery, result: Result, *, is_final: bool) -> None:
        """Handle a device that does not have the value: accept that, or ask for the value and send it again."""
        habits = part.traits.habits
        if habits.moves_once(delivery.value):
            self._stop(part, delivery, _as_final(part, delivery, result))
        elif (is_final or habits.sends_once) and delivery.cause not in PROTECTIVE:
            self.finish(part, delivery, _as_final(part, delivery, result))
        else:
            self._retry(part, delivery, result)

    def _retry(self, part: PartState, delivery: Delivery, result: Result) -> None:
        is_safety = delivery.cause is Cause.SAFETY
        grace_s = TRAVEL_S if is_safety and is_number(delivery.value) else part.traits.habits.asleep_s
        if self.now >= delivery.begun + grace_s:
            part.answer(delivery.command, result)
            is_serious = delivery.attempts > 1 if result is UNANSWERED else delivery.cause in PROTECTIVE
            if result.outcome is Outcome.FAILED or is_serious:
                self._report_failure(part, delivery, result)
        elif part.result(delivery.command) is None:
            part.answer(delivery.command, SENT)
        if delivery is part.delivery and delivery.cause is Cause.FAIL_SAFE:
            part.is_abandoned = True
        delivery.must_ask = True
        self._pause(delivery, INSIST if is_safety and result != UNANSWERED else RESEND)
        if result.outcome is Outcome.FAILED and delivery is part.delivery and _fails_for_good(part, delivery):
            self.give_up(part)

    def _pause(self, delivery: Delivery, policy: RetryPolicy) -> None:
        delivery.phase = Phase.DUE
        delivery.due = self.now + policy.delay_s(delivery.attempts, self._random)
        delivery.has_missed = True

    def _time_out(self, part: PartState, delivery: Delivery) -> None:
        known = part.result(delivery.command)
        is_untried = known is None or (known is ON_ITS_WAY and not delivery.attempts)
        if is_untried or _would_vanish(part, delivery, known):
            age_s = part.traits.rules.command_age_s
            self.expire(
                part, delivery.command, f"the command could not be carried out within {age_s:g} s: send it again"
            )
        elif known == UNANSWERED:
            part.answer(delivery.command, replace(known, outcome=Outcome.FAILED))
            self._report_failure(part, delivery, known)
        self.give_up(part)

    def _stop(self, part: PartState, delivery: Delivery, result: Result) -> None:
        """End the delivery to a door or its relay. Silence is a failure, unless the output is known to be silent."""
        if result is UNANSWERED and not part.traits.habits.sends_once:
            result = replace(result, outcome=Outcome.FAILED)
        self.finish(part, delivery, result)
        if result.outcome is Outcome.FAILED:
            self._never_again(part, delivery)

    def _never_again(self, part: PartState, delivery: Delivery) -> None:
        """Make sure that only a new command, or a new edge of a rule, leads to another attempt."""
        part.note_executed(delivery.command)
        if delivery is part.delivery:
            part.delivery = None
        if part.traits.rules.is_action:
            return
        part.repeat_at = math.inf
        if delivery.target.cause is Cause.WISH and delivery.target.command is part.wish and part.wish is not None:
            part.outdated = part.wish.dot
        if part.slots.request is delivery.target:
            part.slots.request = None
            part.is_abandoned = False

    # -- errors ----------------------------------------------------------------------------------------------------

    def _report_failure(self, part: PartState, delivery: Delivery, result: Result) -> None:
        habits = part.traits.habits
        if part.reports.away is not None:
            return
        if habits.is_door:
            self.report_stopped_door(part, result)
        elif delivery.cause is Cause.SAFETY and part.hold is not None:
            self.report_defiance(part, delivery.value)
        elif result.message == UNANSWERED.message:
            self.open_error(part, "no_answer", f"the device does not confirm {shown(delivery.value)}")
        elif habits.has_motor and delivery.cause not in PROTECTIVE:  # a person may have stopped it
            self.open_error(part, STOPPED, result.message, Severity.WARNING)
        else:
            self.open_error(part, "read_back", result.message)

    def report_defiance(self, part: PartState, value: Any) -> None:
        """Open the error for a device that does not have the value of its safety hold."""
        assert part.hold is not None
        self.open_error(part, "safety", f"the device does not take {shown(value)}, as {part.hold.holder} demands")

    def report_stopped_door(self, part: PartState, result: Result) -> None:
        """Open the error for a door that has not arrived."""
        doubt = "it has power and a connection" if result.message == UNANSWERED.message else "nothing is in its way"
        self.open_error(part, STOPPED, f"{result.message}: check that {doubt}, and send the command again")

    def open_error(self, part: PartState, code: str, message: str, severity: Severity = Severity.ERROR) -> None:
        """Open the error for the commands of a part."""
        self._open(part, ErrorUpdate(part.key, code, f"{part.traits.src}: {message}", severity))

    def _open(self, part: PartState, update: ErrorUpdate) -> None:
        part.error = update.code
        self.error_updates.append(update)

    def close_error(self, part: PartState, only: str | None = None) -> None:
        """Close the error for the commands of a part: whichever is open, or `only` one with this code."""
        if only is None or part.error == only:
            part.error = None
            self.error_updates.append(ErrorUpdate(part.key))


def _was_overruled(part: PartState, delivery: Delivery) -> bool:
    known = part.result(delivery.command)
    return part.delivery is None and known is not None and known.outcome is Outcome.OVERRULED


def _may_be_taken_back(part: PartState, delivery: Delivery) -> bool:
    """Return True for a wish whose rule has yet to see its sensors: a lapse, or one from before a power cut."""
    if delivery.command is None:
        return False
    return LAPSE in delivery.command.mark.after or (part.was_down and predates_power_cut(part, delivery))


def predates_power_cut(part: PartState, delivery: Delivery) -> bool:
    """Return True for a wish that an earlier run has carried out, at a device that reports its state."""
    wish = part.wish
    if wish is None or delivery.command is not wish:
        return False
    return part.earlier.has_executed(wish) and part.traits.is_read


def _as_final(part: PartState, delivery: Delivery, result: Result) -> Result:
    """Turn ``adjusted`` into ``failed`` unless the number is near the one that was asked for, or may be a limit."""
    wanted = delivery.value
    reported = result.took
    before = delivery.before
    if result.outcome is not Outcome.ADJUSTED or not (is_number(wanted) and is_number(reported)):
        return result
    if part.traits.habits.has_motor:
        is_adjusted = part.traits.habits.is_near(wanted, reported)
    elif part.traits.habits.is_temperature and is_number(before):
        is_stuck = reported == before and part.error == "read_back"  # so this is not a limit
        start = wanted if is_stuck else before
        is_adjusted = is_rounded_or_limited(before=start, wanted=wanted, reported=reported)
    elif part.is_leased or part.traits.turn is not None or not is_number(before):
        is_adjusted = True  # the limits of a charger or an inverter change all the time
    else:
        has_gone_the_wrong_way = (wanted - before) * (reported - before) < 0
        is_adjusted = not has_gone_the_wrong_way
    return result if is_adjusted else replace(result, outcome=Outcome.FAILED)


def _would_vanish(part: PartState, delivery: Delivery, known: Result | None) -> bool:
    """Return True for a rule's command to an absent device, of which no error would be left at its return.

    A person has seen the outcome, and the rules report a door themselves.
    """
    is_by_rule = delivery.command is not None and delivery.command.is_by_rule
    is_unsent = known is not None and known.is_retried and part.error is None
    return is_by_rule and is_unsent and not part.traits.habits.is_door


def _fails_for_good(part: PartState, delivery: Delivery) -> bool:
    """Return True if a failure is final. A lock or a door must not open later, after the person has left."""
    habits = part.traits.habits
    return delivery.cause is Cause.COMMAND and (habits.kind == "lock" or habits.moves_once(delivery.value))


def _travel_ends(tilt: PartState) -> float:
    """Return the time until which the motor is busy with a travel that we have asked for."""
    return max((other.reports.travel.until for other in tilt.others if other.reports.travel), default=-math.inf)


def _is_about_to_travel(part: PartState) -> bool:
    is_due = part.delivery is not None and not part.delivery.attempts
    return is_due and part.started_at is not None and part.traits.habits.kind in ("cover", "move")


def _reason_for_absence(part: PartState) -> str | None:
    return next((sibling.reports.away for sibling in (part, *part.others) if sibling.reports.away), None)


def _in_the_same_step(part: PartState, delivery: Delivery) -> dict[PartState, Delivery]:
    """Return the deliveries of other parts that can go out in one message with this one."""
    joining = {}
    for other in part.others:
        pending = other.delivery
        can_join = other.traits.joins and other.is_caught_up
        if pending is None or pending.attempts or not can_join:
            continue
        if delivery.command is None or pending.command is None:
            continue
        if delivery.command.is_in_step_with(pending.command):
            joining[other] = pending
    return joining

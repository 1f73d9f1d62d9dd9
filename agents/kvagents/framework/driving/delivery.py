r"""Gets a value to a device: attempts, pauses and outcomes. Pure.

Each part has at most one delivery::

            write              accepted             the device reports the value
    --> DUE --------> WRITING ----------> AWAITED --------------------------------> done
         ^    refused    |   \               |
         +---------------'    '--------------|--- a read-back, or none to expect --> done
         '---- no answer: ask, and pause ----'

A delivery also ends when the target changes, when a person operates the device, and when its command is too old.

For example, "on" is published to a plug, and the radio loses the message. The delivery is AWAITED until the time is
up. The outcome is then ``sent``, the plug is asked for its state, and the delivery is DUE again in about 4 s. The plug
confirms the second attempt, and the outcome becomes ``done``. A second miss would have opened ``no_answer``.

The steps are the same for every device. ``ordering`` says when an attempt may begin, and ``verdicts`` judges attempts.
Those two modules and ``motors`` have the special cases: doors, slats, thermostats, and the caution after a power cut.
"""

from __future__ import annotations

import math
from collections.abc import Callable
from dataclasses import replace
from datetime import datetime
from typing import Any, Final

from kvagents.framework.driving import attribution, ordering, verdicts
from kvagents.framework.driving.classification import expect
from kvagents.framework.driving.command_errors import CommandErrors
from kvagents.framework.driving.commands import Command
from kvagents.framework.driving.parts import Ask, Delivery, PartState, Phase, Write
from kvagents.framework.driving.target import PROTECTIVE, Cause
from kvagents.framework.driving.verdicts import SENT, UNANSWERED, Step, Verdict
from kvagents.framework.errors import Failed
from kvagents.framework.supervision.retry import RetryPolicy
from kvnode.data.errors import Severity
from kvnode.model.outcomes import ON_ITS_WAY, Outcome, Result

FIRST_INSIST_S: Final = 5.0
"""The first pause before a held value is written again to a device that defies it."""
RESEND: Final = RetryPolicy(first_s=4.0)
INSIST: Final = RetryPolicy(first_s=FIRST_INSIST_S, factor=2.0, longest_s=3600.0)
"""The pauses after a write that has not had its effect, and the same for a device that defies a safety hold."""


class Sender:
    """Runs the deliveries of one device. `policy` has the pauses after a refusal, which `random` varies."""

    def __init__(self, random: Callable[[], float], policy: RetryPolicy, errors: CommandErrors) -> None:
        self._errors: Final = errors
        self._random: Final = random
        self._policy: Final = policy
        self.now = 0.0
        self.wall: datetime

    # -- beginning and ending --------------------------------------------------------------------------------------

    def begin(self, part: PartState, delivery: Delivery) -> None:
        """Start a delivery in place of the present one."""
        old = part.delivery
        if old is not None and delivery.cause is Cause.FAIL_SAFE and part.result(old.command) is None:
            part.overrule(old.command, "the output has taken its fail-safe value")
        delivery.overtake(old)
        part.delivery = delivery
        part.repeat.reset()

    def resume(self, part: PartState, delivery: Delivery) -> None:
        """Pursue a value again that has gone out before. Outcomes and the repeat timer do not change."""
        part.delivery = delivery

    def cancel(self, part: PartState) -> None:
        """End any delivery without an outcome, even a protective delivery."""
        part.delivery = None

    def give_up(self, part: PartState, why: str | None = None) -> None:
        """End a delivery that is not protective. `why` is the outcome for a command without a final outcome."""
        delivery = part.delivery
        if delivery is None or delivery.cause in PROTECTIVE:
            return
        part.delivery = None
        known = part.result(delivery.command)
        is_open = known is None or (known is ON_ITS_WAY and not delivery.attempts)
        is_unconfirmed = known is not None and known.outcome is Outcome.SENT
        if is_open or (is_unconfirmed and why is not None):
            part.overrule(delivery.command, why or "it was withdrawn before the device had answered")
        if delivery.cause is Cause.COMMAND or part.traits.profile.needs_cause(delivery.value):
            part.note_executed(delivery.command)  # or a restart would try it again
            if part.slots.request is delivery.target:
                part.slots.withdraw()

    def finish(self, part: PartState, delivery: Delivery, result: Result) -> None:
        """End a delivery with its final outcome."""
        if delivery is part.delivery:
            part.delivery = None
        part.answer(delivery.command, result)
        if result.outcome is Outcome.FAILED:
            self._errors.report_failure(part, delivery, result)
        elif delivery.cause is not Cause.FAIL_SAFE or delivery.has_missed:
            self._errors.close(part)

    def expire(self, part: PartState, command: Command | None, why: str) -> None:
        """Report a command as too old. A failed command keeps its outcome, which says more."""
        known = part.result(command)
        if known is None or known.outcome is not Outcome.FAILED:
            part.answer(command, Result(Outcome.EXPIRED, why))
        self._errors.open(part, "stale_command", why, Severity.WARNING)

    def interrupt(self, part: PartState) -> None:
        """Handle the end of a binding during a write. The value is written again later, if a second write is safe."""
        delivery = part.writing
        if delivery is None:
            return
        if part.traits.must_not_repeat(delivery.value):
            part.answer(delivery.command, Result(Outcome.SENT, "the connection ended while it was being sent"))
            self._never_again(part, delivery)
        for joined in (part, *part.others):
            if joined.writing is not None:
                joined.writing.make_due(joined.writing.due)
                joined.writing = None

    # -- writing ---------------------------------------------------------------------------------------------------

    def deadline(self, part: PartState, delivery: Delivery) -> float:
        """Return when a delivery needs attention next."""
        if delivery.phase is Phase.DUE:
            return -math.inf if delivery.must_ask else min(delivery.expires, ordering.may_write_at(part, delivery))
        if delivery.phase is Phase.WRITING:
            return math.inf
        command = delivery.command
        if command is not None and command is part.received.newest and part.result(command) is None:
            return min(delivery.due, part.tried_at + part.traits.profile.answer_s)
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
        if delivery.take_question():
            return Ask()
        if part.traits.rules.is_action and (away := _reason_for_absence(part)) is not None:
            part.answer(delivery.command, Result(Outcome.FAILED, away))
            part.note_executed(delivery.command)
            part.delivery = None
            return None
        return self.write(part, delivery) if self.now >= ordering.may_write_at(part, delivery) else None

    def write(self, part: PartState, delivery: Delivery) -> Write:
        """Begin an attempt. Parts that were set in the same step join in, if the device takes several values."""
        deliveries = {part: delivery}
        if part.traits.joins and not delivery.attempts:
            deliveries |= ordering.in_the_same_step(part, delivery)
        values = {}
        for written, pending in deliveries.items():
            pending.begin_attempt(self.now, written.reports.value)
            written.writing = pending
            written.outages.note_write()
            cause = attribution.of_write(written, pending, self.wall)
            written.causes.note_write(cause, self.now)
            expect(written, pending.value, cause, self.now)
            values[written] = pending.value
        for other, again in ordering.undone_by_write(part, self.now):
            self.resume(other, again)
        is_single_command = delivery.command is not None and part.traits.must_not_repeat(delivery.value)
        is_recorded_first = part.traits.rules.is_action or is_single_command
        if is_recorded_first:
            part.note_executed(delivery.command)
        if part.traits.rules.is_action:
            part.delivery = None
        send_by = delivery.expires if part.traits.is_timed(delivery.value) else math.inf
        return Write(values, delivery.cause is Cause.FAIL_SAFE, is_recorded_first, send_by)

    # -- answers ---------------------------------------------------------------------------------------------------

    def end_write(self, part: PartState) -> Delivery | None:
        """Return the delivery whose write the bus has answered, or None after an interruption."""
        delivery = part.writing
        part.writing = None
        return delivery

    def note_sent(self, part: PartState, delivery: Delivery, answer: Any) -> None:
        """Note that a write has gone out. `answer` is the read-back, or None."""
        part.applied = delivery
        part.tried_at = self.now
        attribution.note_accepted(part, delivery, answer, self.wall)
        part.reports.on_accepted(delivery.value, answer, is_read=part.traits.is_read)

    def accepted(self, part: PartState, delivery: Delivery, answer: Any) -> None:
        """Go on after :meth:`note_sent`, once the write has had its effect on who decides."""
        traits = part.traits
        is_reached = part.has(delivery.value) if answer is None else traits.profile.is_close(delivery.value, answer)
        if is_reached and not verdicts.may_yet_change(part, delivery, answer):
            part.reports.on_confirmed()
        if delivery is part.delivery:
            part.repeat.restart(self.now, traits.rules.repeat_s)
        verdict = verdicts.of_write(part, delivery, answer, is_reached=is_reached)
        if verdict.step is Step.AWAIT and answer is not None:
            delivery.note_report()
        self.go_on(part, delivery, verdict)

    def refused(self, part: PartState, delivery: Delivery, error: Failed, *, is_explained: bool) -> None:
        """Handle a write that has failed. If that `is_explained`, another error names the cause already."""
        refusal = verdicts.of_refusal(part, delivery, error, self.now)
        part.reports.on_refused()
        part.tried_at = self.now
        part.answer(delivery.command, refusal.result)
        if refusal.needs_error and not is_explained:
            self._errors.report_refusal(part, error)
        if refusal.may_have_acted:
            self._never_again(part, delivery)
            return
        self._pause(delivery, self._policy, must_ask=error.code == "no_answer")
        if delivery is not part.delivery:
            return
        if refusal.is_final:
            self.give_up(part)
        elif is_explained or refusal.is_unreached:
            part.answer(delivery.command, replace(refusal.result, is_retried=True))

    def _wait_for_answer(self, part: PartState, delivery: Delivery) -> None:
        """Judge a write when its time is up. Until then, give its command an interim outcome."""
        answer_s = part.traits.profile.answer_s
        if self.now >= delivery.due:
            if not delivery.has_reported and not part.has(delivery.value):
                part.reports.on_timeout()
            self.go_on(part, delivery, verdicts.of_wait(part, delivery, self.now))
        elif part.result(delivery.command) is None and self.now >= part.tried_at + answer_s:
            part.answer(delivery.command, ON_ITS_WAY if answer_s else SENT)

    def go_on(self, part: PartState, delivery: Delivery, verdict: Verdict) -> None:
        """Take the step that a verdict names."""
        match verdict.step:
            case Step.AWAIT:
                delivery.await_report(self.now + verdicts.wait_s(part, delivery))
            case Step.RETRY:
                self._retry(part, delivery, verdict.result)
            case Step.FINISH:
                self.finish(part, delivery, verdict.result)
            case Step.ABORT:
                self.finish(part, delivery, verdict.result)
                self._never_again(part, delivery)

    def _retry(self, part: PartState, delivery: Delivery, result: Result) -> None:
        """Ask the device for its value, and send ours again after a pause."""
        if self.now >= delivery.begun + verdicts.grace_s(part, delivery):
            part.answer(delivery.command, result)
            is_serious = delivery.attempts > 1 if result is UNANSWERED else delivery.cause in PROTECTIVE
            if result.outcome is Outcome.FAILED or is_serious:
                self._errors.report_failure(part, delivery, result)
        elif part.result(delivery.command) is None:
            part.answer(delivery.command, SENT)
        if delivery is part.delivery and delivery.cause is Cause.FAIL_SAFE:
            part.watchdog.abandon()
        is_defied = delivery.cause is Cause.SAFETY and result != UNANSWERED
        self._pause(delivery, INSIST if is_defied else RESEND, must_ask=True)
        if result.outcome is Outcome.FAILED and delivery is part.delivery and verdicts.fails_for_good(part, delivery):
            self.give_up(part)

    def _pause(self, delivery: Delivery, policy: RetryPolicy, *, must_ask: bool) -> None:
        delivery.miss(self.now + policy.delay_s(delivery.attempts, self._random), must_ask=must_ask)

    def _time_out(self, part: PartState, delivery: Delivery) -> None:
        known = part.result(delivery.command)
        is_untried = known is None or (known is ON_ITS_WAY and not delivery.attempts)
        if is_untried or verdicts.would_vanish(part, delivery, known):
            command = delivery.command
            age_s = part.traits.rules.command_age_s if command is None else part.traits.age_limit_s(command)
            self.expire(part, command, f"the command could not be carried out within {age_s:g} s: send it again")
        elif known == UNANSWERED:
            part.answer(delivery.command, replace(known, outcome=Outcome.FAILED))
            self._errors.report_failure(part, delivery, known)
        self.give_up(part)

    def _never_again(self, part: PartState, delivery: Delivery) -> None:
        """Make sure that only a new command, or a new edge of a rule, leads to another attempt."""
        part.note_executed(delivery.command)
        if delivery is part.delivery:
            part.delivery = None
        if part.traits.rules.is_action:
            return
        part.repeat.cancel()
        wish = part.received.wish
        if delivery.target.cause is Cause.WISH and delivery.target.command is wish and wish is not None:
            part.received.outdate(wish)
        if part.slots.request is delivery.target:
            part.slots.withdraw()
            part.watchdog.settle()


def _reason_for_absence(part: PartState) -> str | None:
    return next((sibling.presence.away for sibling in (part, *part.others) if sibling.presence.away), None)

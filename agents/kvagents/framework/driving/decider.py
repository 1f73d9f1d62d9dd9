"""Decides which of the writes to a command path reach an output's :class:`~.output_control.Control`. Pure.

In the order of their rank: a safety hold, a hand hold, a person's choice, and a rule's wish. No clocks are compared: a
wish stands until a person makes a choice that it does not name. docs/explanation/who-decides.md has the reasons.
`now` is a monotonic clock in seconds.
"""

from __future__ import annotations

import math
from collections.abc import Callable
from dataclasses import dataclass, replace
from datetime import datetime
from typing import Any, Final

from kvagents.framework.driving.arbiter import Arbiter
from kvagents.framework.driving.insisting import Insisting
from kvagents.framework.driving.output_control import Control
from kvagents.framework.driving.output_policy import NOTHING, Apply, Command, OutputRules
from kvagents.framework.driving.trail import SETTLE_S, Trail
from kvnode.data.holds import DEVICE, MAX_HOLD_S, Decision, Intent, Mark, SafetyHold, is_automatic
from kvnode.data.outcomes import Last, Outcome, Result, unmarked


@dataclass(frozen=True, slots=True)
class Order:
    """A write to the command path. `lease_s` is the length of its lease, if it is one."""

    command: Command
    author: str
    lease_s: float | None = None


@dataclass(frozen=True, slots=True)
class Traits:
    """An output's traits. One that `forgets` loses its value with its agent; one that `is_read` has readings."""

    rules: OutputRules
    has_turns: bool = False
    forgets: bool = False
    is_read: bool = False

    @property
    def takes_wishes(self) -> bool:
        """False if a wish counts as an ordinary command, because commands must not outlast their writer."""
        return not (self.rules.is_action or self.has_turns or self.rules.renew_within_s is not None)

    @property
    def is_set_at_start(self) -> bool:
        """True if the value found at the start says nothing about what people want."""
        return self.forgets or self.rules.restore or self.rules.repeat_s is not None


class Decider:
    """Decides for one output while its binding runs. `answer` records an outcome, and `last` returns the last one.

    `guard` takes the author of an action, and returns the reason why a hold on another output overrules it.
    """

    def __init__(
        self,
        traits: Traits,
        parts: tuple[Control, Arbiter, Trail],
        *,
        answer: Callable[[Command, Result], None],
        last: Callable[[], Last | None],
        guard: Callable[[str], str | None],
        wall: Callable[[], datetime],
        now: float,
    ) -> None:
        self._traits: Final = traits
        self._control, self._arbiter, self._trail = parts
        self._answer: Final = answer
        self._last: Final = last
        self._guard: Final = guard
        self._wall: Final = wall
        self.insisting: Insisting | None = None
        self._order: Order | None = None
        """The newest write."""
        self._carried: Order | None = None
        """The last ordinary command that was passed on."""
        self._before: tuple[Decision, float] | None = None
        """The arbiter's state before the choice that is being written."""
        self._is_starting = self._must_set = True
        self._is_first_reading = True
        self._was_held = self._arbiter.is_held
        self._returns = self._arbiter.decision.safety is not None
        """True if the device has the value of a safety hold, and goes back to the goal after it."""
        must_read = traits.is_read and self._trail.found is not None and not traits.is_set_at_start
        self._reads_until = now + SETTLE_S if must_read else math.inf
        """Wishes wait for the first reading until then, because it may reveal a choice."""

    # -- the tree ----------------------------------------------------------------------------------------------

    def hear(self, order: Order, now: float) -> None:
        """Handle a write that is new, was found at the start, or whose lease has ended."""
        self._order, command, mark = order, order.command, self._mark(order)
        last = self._last()
        is_answered = last is not None and last.dot == command.dot and order.lease_s is None
        if mark.intent is Intent.WISH:
            self._wish(order, mark, now)
        elif is_answered and last is not None and last.result.outcome is Outcome.OVERRULED:
            self._control.pass_over()
        elif mark.intent is Intent.RELEASE:
            self._control.pass_over()
            if not is_answered:
                self._release(command, now)
        elif why := self._objection(order, mark):
            self._control.pass_over()
            if not command.over:
                self._overrule(command, why)
        else:
            self._carried = order
            lease_s = math.inf if order.lease_s is None else order.lease_s
            self._control.hear(command, now, self._wall(), leased=order.lease_s is not None, ttl_s=lease_s)
            self.defer()

    def _mark(self, order: Order) -> Mark:
        mark = Mark.of(order.author)
        is_plain = order.lease_s is not None or (mark.intent is Intent.WISH and not self._traits.takes_wishes)
        return Mark() if is_plain else mark

    def _objection(self, order: Order, mark: Mark) -> str | None:
        """A lease under a safety hold meets none: it waits, so that its end still leads to the fail-safe value."""
        if self._traits.rules.is_action:
            if mark.intent is Intent.HOLD:
                return "an action cannot be held"
            return None if self._control.has_taken(order.command) else self._guard(order.author)
        if self.insisting is not None and order.lease_s is None and not self._control.has_taken(order.command):
            return self.insisting.hold.refusal
        return self._arbiter.objection(order.author, mark)

    def _wish(self, order: Order, mark: Mark, now: float) -> None:
        command, last = order.command, self._last()
        if why := self._arbiter.objection(order.author, mark):
            self._control.pass_over()
            if not self._arbiter.is_held:
                self._control.end_standing(now)
            self._overrule(command, why)
            return
        if self._reads_until < math.inf:
            self._control.pass_over()
            return
        self._arbiter.release()
        self._arbiter.aim(command.value)
        is_done = last is not None and last.dot == command.dot and last.result.outcome is not Outcome.OVERRULED
        self._stand(command, now, is_new=not is_done)
        self.defer()

    def _stand(self, command: Command, now: float, *, is_new: bool = False) -> None:
        is_forgotten = self._must_set and self._traits.is_set_at_start
        self._must_set = False
        self._control.stand(command, now, is_needed=is_new or is_forgotten or self._trail.sent != command.value)

    def _release(self, command: Command, now: float) -> None:
        age_s = (self._wall() - command.written).total_seconds()
        if age_s > self._traits.rules.command_age_s:
            self._answer(command, Result(Outcome.EXPIRED, f"a release {age_s:.0f} s old is not carried out"))
            return
        self._arbiter.release()
        self._was_held = False
        self._control.end_standing(now)
        self._answer(command, Result(Outcome.DONE))

    def _overrule(self, command: Command, why: str) -> None:
        self._answer(command, Result(Outcome.OVERRULED, why))

    def defer(self) -> None:
        """Answer the pending command if it has to wait for the end of a safety hold."""
        if self.insisting is not None and (command := self._control.command) is not None:
            self._overrule(command, self.insisting.hold.refusal)

    def found_all(self, now: float) -> None:
        """Mark the end of the first snapshot, and take up the hand hold of an earlier run."""
        goal = self._arbiter.decision.goal
        if self._is_starting and goal is not None and self._control.command is None:
            if self._arbiter.is_held:
                self._stand(Command(goal, self._wall()), now)
            elif self._traits.rules.restore and self._carried is None and self._arbiter.decision.choice:
                self._control.obey(goal, now)
        self._control.found_all(now)
        self.started(now)

    def started(self, now: float) -> None:
        """Note that all commands are known. A safety hold may have ended while the binding was down."""
        self._is_starting = False
        self._go_back(now)

    def impose(self, hold: SafetyHold | None, now: float) -> None:
        """Take the safety hold that is in force, or None."""
        if self._traits.rules.is_action or hold == (self.insisting and self.insisting.hold):
            return
        self.insisting = None if hold is None else Insisting(hold, now, self._traits.rules.repeat_s)
        if hold is None:
            self._reconsider(now)
            self._go_back(now)
            return
        if self._arbiter.decision.goal is None and not self._returns:
            self._arbiter.aim(self._trail.found)
        self._returns = True
        self.defer()
        is_command = self._carried is not None and self._carried.lease_s is None
        if is_command and self._carried is not None and self._control.command is self._carried.command:
            self._control.give_up(now)

    def _go_back(self, now: float) -> None:
        if self._returns and self.insisting is None and not self._is_starting:
            self._returns, goal = False, self._arbiter.decision.goal
            if goal is not None and self._control.is_idle:
                self._control.obey(goal, now)

    def _reconsider(self, now: float) -> None:
        """Judge a wish again. Other commands keep the outcome that they have."""
        if self._order is not None and (mark := self._mark(self._order)).intent is Intent.WISH:
            self._wish(self._order, mark, now)

    # -- the device --------------------------------------------------------------------------------------------

    def writing(self, what: Apply, command: Command | None, now: float) -> None:
        """Note a write that begins. A choice counts from here, so that it is recorded before the reading."""
        self._trail.writing(what.value, now)
        order, self._before = self._carried, None
        if order is None or command is not order.command or is_automatic(order.author):
            return
        if self._control.has_executed(command):  # it is only being restored
            return
        self._before, by = self._arbiter.saved(), unmarked(order.author)
        is_renewal = order.lease_s is not None and self._arbiter.decision.by == by and not self._arbiter.is_held
        if not is_renewal:
            hold_s = min(self._mark(order).hold_s, MAX_HOLD_S)
            self._arbiter.choose(what.value, by, command.dot, now, self._wall(), hold_s)

    def wrote(self, what: Apply, answer: Any) -> None:
        """Note that the write has succeeded. `answer` is the read-back, or None."""
        self._trail.wrote(what.value, answer)
        if answer is None and not self._traits.is_read:
            self._trail.found = None
        if self.insisting is not None:
            return
        if not (what.is_fail_safe and (self._arbiter.is_held or self._traits.rules.restore)):
            self._arbiter.aim(what.value)
        if self._before is not None and self._arbiter.is_held:
            self._was_held = True
            self._control.keep_standing()

    def failed(self, now: float) -> None:
        """Note that the write has failed, so it does not count as a choice."""
        self._trail.failed()
        if self._before is not None:
            self._arbiter.restore(self._before)
            self._before = None
            self._reconsider(now)

    def reported(self, value: Any, delta: float, now: float) -> bool:
        """Note a reading. Return True if the record must be written before it."""
        if self._traits.rules.is_action:
            return False
        is_first, self._is_first_reading, found = self._is_first_reading, False, self._trail.found
        is_moved = self._trail.is_moved(value, delta, now)
        reverts = self._traits.is_set_at_start if is_first else self._traits.rules.repeat_s is not None
        if self.insisting is not None and value == self.insisting.hold.value:
            self.insisting.arrived()
        elif is_moved and (self.insisting is not None or not (reverts or self._returns)):
            self._choose_at_device(now)
        if self._reads_until < math.inf:
            self._reads_until = math.inf
            self._reconsider(now)
        return found != self._trail.found and (is_moved or is_first or value == self._trail.sent)

    def operated(self, now: float) -> None:
        """Note that someone has operated the device, whether or not it reports a change."""
        if not self._traits.rules.is_action:
            self._trail.operated()
            self._choose_at_device(now)

    def _choose_at_device(self, now: float) -> None:
        if self.insisting is not None:
            self.insisting.moved(now)
        elif not self._traits.has_turns and not self._control.is_leased:
            wall, before = self._wall(), self._arbiter.decision.choice
            self._arbiter.choose(self._trail.found, DEVICE, f"{wall} {now} {before}", now, wall)
            self._was_held, self._before = False, None
            self._control.end_standing(now)
            self._reconsider(now)

    # -- time --------------------------------------------------------------------------------------------------

    def advance(self, now: float) -> None:
        """Do what is due: end a hand hold, or stop waiting for the first reading."""
        if now >= self._arbiter.deadline():
            self._arbiter.count(now, self._wall())
        has_ended, self._was_held = self._was_held and self._arbiter.decision.choice is None, self._arbiter.is_held
        if has_ended:
            self._control.end_standing(now)
            if self._order is not None and self._order.command.over:  # the controller has died in the meantime
                self._control.make_safe(now)
        if has_ended or now >= self._reads_until:
            self._reads_until = math.inf
            self._reconsider(now)

    def deadline(self) -> float:
        """Return when something is due."""
        due = self._control.deadline() if self.insisting is None else self.insisting.due
        return min(due, self._arbiter.deadline(), self._reads_until)

    def is_insisting(self, now: float) -> bool:
        """Return True if the value of the safety hold is to be written now."""
        return self.insisting is not None and self.insisting.wants_write(self._trail.found, now)

    def decision(self, now: float | None = None) -> Decision | None:
        """Return the decision for the record; None for an action. With `now`, a hand hold is counted down first."""
        rules, control = self._traits.rules, self._control
        if rules.is_action:
            return None
        if now is not None:
            self._arbiter.count(now, self._wall())
        decision = replace(
            self._arbiter.decision,
            safety=None if self.insisting is None else self.insisting.hold.holder,
            sent=self._trail.sent,
            found=self._trail.found,
            busy=control.command is not None and control.has_failed,
            fail_safe=rules.fail_safe is not NOTHING and self._traits.takes_wishes,
        )
        if self._traits.has_turns or (control.is_leased and not self._arbiter.is_held):
            return replace(decision, goal=None, sent=None, found=None)  # a control loop must not wear out the disk
        return decision

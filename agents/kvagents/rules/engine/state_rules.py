"""Activates and deactivates *state rules*, which have ``while`` or ``during``. Pure.

A rule follows its condition after a delay: ``for`` at the beginning, and ``linger`` at the end. An active rule that
loses its inputs *lapses*: the rule ends, but sends no event and moves no door. With ``while: motion, linger: 2 min``::

    time    motion      state               action
    10:00   true        active              do
    10:01   false       active, waiting
    10:03               inactive            else
    10:10   true        active              do
    10:11   unknown     active, lost
    10:13               inactive, lapsed    else, without events and doors
    10:20   false       inactive            the rest of else
"""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import replace
from datetime import datetime, timedelta
from typing import Final

from kvagents.framework.toolbox.partings import starts_nothing
from kvagents.rules.arbitration import debts
from kvagents.rules.arbitration.outputs import Outputs
from kvagents.rules.engine import delays, footprints, lapses
from kvagents.rules.engine.branches import certain_steps
from kvagents.rules.engine.endings import ends_of
from kvagents.rules.engine.loop_guard import LoopGuard
from kvagents.rules.engine.repeats import Repeats, stop_repeating
from kvagents.rules.engine.steps import Steps
from kvagents.rules.model.current_run import QUESTION, UNKNOWN_AGE, last_writes
from kvagents.rules.model.fact import Undecided, Unknown
from kvagents.rules.model.facts import Facts
from kvagents.rules.model.footprint import is_level
from kvagents.rules.model.gaps import Gaps
from kvagents.rules.model.reasons import Because
from kvagents.rules.model.running import Running
from kvagents.rules.model.state import CONDITION
from kvagents.rules.model.status import MISSED
from kvagents.rules.parsing.rule import Rule, Step, Write
from kvnode.core.path import Path

LAPSE_AFTER: Final = timedelta(minutes=1)
"""The minimum time for which a rule stays active after its inputs become unknown."""
LAPSE_RECHECK: Final = timedelta(minutes=1)
"""A rule that puts off its lapse is evaluated again after this time."""


class StateRules:
    """Evaluates the state rules of one engine."""

    def __init__(
        self, facts: Facts, gaps: Gaps, outputs: Outputs, steps: Steps, repeats: Repeats, guard: LoopGuard
    ) -> None:
        self._facts: Final = facts
        self._gaps: Final = gaps
        self._outputs: Final = outputs
        self._steps: Final = steps
        self._repeats: Final = repeats
        self._guard: Final = guard

    def evaluate(self, running: Running, now: datetime) -> None:
        """Activate or deactivate a rule, or set the timer for its delay."""
        try:
            wanted = self._should_be_active(running, now)
        except Unknown as error:
            self._gaps.doubts(running, CONDITION, now)
            self._on_inputs_lost(running, error, now)
            return
        self._follow(running, wanted, now)
        self._gaps.knows(running, CONDITION, now)

    def _follow(self, running: Running, wanted: bool, now: datetime) -> None:
        """Act on a condition that has a result."""
        state = running.state
        running.status.on_inputs_known(self._lacking_inputs(running, now))
        running.activation.on_result(wanted, now)
        if state.is_lifted:
            self._after_lifting(running, wanted, now)
        if state.lapsed:
            self._on_inputs_back(running, wanted, now)
        if wanted == state.active:
            if state.unseen_s:
                delays.keep_only(running, ())
            return

        ends_at = self._end_of_delay(running, wanted, now)
        if now < ends_at:
            running.wake_at(ends_at)
        elif not wanted and running.paused_until(now) and any(step.acts for step in lapses.steps_held_over(running)):
            self._lapse(running, now)  # its messages and doors wait for the end of the pause
        elif self._guard.may_run(running, now):
            late_by = delays.end(running, CONDITION, ends_at, now)
            why = running.status.cause if wanted else running.status.reason
            self.set_active(running, wanted, why, now, late_by=late_by)

    def _after_lifting(self, running: Running, wanted: bool, now: datetime) -> None:
        """End a safety rule whose holds were lifted without its ``else``, since people have had the devices.

        What the rule has switched on goes off. The end of a new hold would return to that value, and leave it on.
        """
        state = running.state
        if wanted:
            if not state.runs_devices:
                running.activation.on_held_again()
            return
        describe = self._facts.describe
        ends = {path: setting.end for path, setting in ends_of(state, describe).items()}
        for path, setting in state.footprint.items():
            if setting.needs_owner and setting.value is True and starts_nothing(describe(path), True, False):
                ends.setdefault(path, False)
        writes = last_writes(running.rule.do)
        offs = tuple(replace(writes[path], value=end) for path, end in ends.items() if path in writes)
        steps = [Step(acts=offs), *lapses.messages_of_else(running)]
        self.set_active(running, False, running.status.reason, now, steps)

    def make_up(self, running: Running, now: datetime) -> None:
        """Set the devices that ``else`` has had to leave, once the rule is known to have ended."""
        state = running.state
        if state.lapsed or state.delay_began_at or running.status.is_in_doubt or running.run.steps:
            return
        devices = {setting.device for setting in footprints.take_deferred(running).values()}
        last = last_writes(certain_steps(running.rule, running.rule.otherwise, {}, self._facts, now)).values()
        writes = tuple(write for write in last if write.device in devices and is_level(running.rule, write))
        self._steps.start(
            running, "else", running.status.reason, now, {}, only=[Step(acts=writes)], late_by=UNKNOWN_AGE
        )

    def _end_of_delay(self, running: Running, wanted: bool, now: datetime) -> datetime:
        """Return the end of ``for`` or ``linger``, and start the delay if need be."""
        rule = running.rule
        state = running.state
        steps = rule.do if wanted else rule.otherwise
        delay_s = rule.for_s if wanted else rule.linger_s
        delay = timedelta(seconds=delay_s)
        if state.delay_began_at is None:
            began = running.condition_changed_at(self._facts, now)
            age = self._age(running, wanted, now)
        elif delays.must_watch(steps, delay_s, now - state.delay_began_at - delay):
            began = now
            age = timedelta()
        else:
            return state.delay_began_at + delay
        began = delays.begin(running, CONDITION, steps, delay_s, began=began, age=age, now=now)
        running.activation.begin_delay(began)
        return began + delay

    def _age(self, running: Running, wanted: bool, now: datetime) -> timedelta:
        """Return at most how long ago the rule should have begun to wait, for its start or for its end."""
        rule = running.rule
        conditions = (rule.condition, rule.only_if) if wanted else (rule.until or rule.condition,)
        return self._gaps.age(running, CONDITION, [part for part in conditions if part is not None], now, {})

    def set_active(
        self,
        running: Running,
        is_active: bool,
        why: str,
        now: datetime,
        only: Sequence[Step] | None = None,
        *,
        late_by: timedelta = timedelta(),
    ) -> None:
        """Activate or deactivate a state rule, and start its ``do`` or ``else``, or `only` these steps."""
        state = running.state
        stop_repeating(running)
        if is_active:
            if not running.was_away:
                running.status.resolve(MISSED)
            self._steps.remember(running, now)
            footprints.take_deferred(running)
            self._repeats.begin(running, now, {})
        elif not state.lapsed:
            self._outputs.end(running, running.rule.devices)
        if only is None and state.debts:
            debts.cancel_all(state)
        running.activation.switch(is_active, now)
        if running.rule.until is not None:
            running.wake_at(now)  # the opposite condition may already hold
        self._steps.start(running, "do" if is_active else "else", why, now, {}, only=only, late_by=late_by)

    def _should_be_active(self, running: Running, now: datetime) -> bool:
        """Check ``during``, and then ``until``, or else ``while`` and ``if``. Raises Unknown."""
        rule = running.rule
        if not rule.during:
            return self._conditions_hold(running, now)
        is_inside = self._is_during(running, now)
        moment = self._facts.moment_for(rule, now)
        if moment is not None and any(span.look(moment.at, rule.place)[0] for span in rule.during) != is_inside:
            holds = self._conditions_hold(running, now)
            if holds and not rule.only_makes_safe:
                raise self._facts.unseen(rule, "the time")
            return holds
        if not is_inside:
            during = Because.DURING.text(rule.during_text)
            running.status.note(cause=during, reason=Because.OUTSIDE.text(rule.during_text))
        return is_inside and self._conditions_hold(running, now)

    def _conditions_hold(self, running: Running, now: datetime) -> bool:
        rule = running.rule
        state = running.state
        during = Because.DURING.text(rule.during_text)
        running.watch_clock(now)
        has_begun = state.active or state.lapsed
        if has_begun and rule.until is not None:
            running.status.note(cause=Because.UNTIL.text(rule.until.text))
            is_over = self._facts.is_reached(rule, rule.until, state.since or now, now, {})
            running.status.on_result(rule.until, is_over)
            return not is_over or (rule.is_safety and self._would_cycle(rule, now))
        running.status.note(cause=during, reason=f"it is {rule.during_text}")
        if rule.condition is not None:
            running.status.note(cause=Because.WHILE.text(rule.condition.text))
            if rule.until is not None and state.since is not None:
                holds = self._facts.begins_again(rule, rule.condition, state.since, now)
            else:
                holds = self._facts.holds(rule, rule.condition, now, {})
            running.status.on_result(rule.condition, holds)
            if not holds:
                return False
        if not has_begun and rule.only_if is not None:
            holds = self._facts.holds(rule, rule.only_if, now, {})
            running.status.on_result(rule.only_if, holds)
            if not holds:
                return False
        if rule.until is not None and not rule.is_safety and self._would_cycle(rule, now):
            running.status.on_result(rule.until, True)
            return False
        return True

    def _would_cycle(self, rule: Rule, now: datetime) -> bool:
        """Return True if the rule would end as soon as it has begun, and begin again as soon as it has ended."""
        if rule.until is None or rule.for_s or rule.linger_s:
            return False
        try:
            if rule.condition is not None and not self._facts.begins_again(rule, rule.condition, now, now):
                return False
            if rule.only_if is not None and not self._facts.holds(rule, rule.only_if, now, {}):
                return False
            return self._facts.is_reached(rule, rule.until, now, now, {})
        except Unknown:
            return False

    def _is_during(self, running: Running, now: datetime) -> bool:
        """Return True inside a span of ``during``, and set the timer for the next start or end. Raises Unknown."""
        self._facts.check_clock(running.rule, now)
        spans = [span.look(now, running.rule.place) for span in running.rule.during]
        running.wake_at(min((edge for _, edge in spans if edge is not None), default=None))
        return any(is_inside for is_inside, _ in spans)

    def _on_inputs_lost(self, running: Running, error: Unknown, now: datetime) -> None:
        """Let ``for`` and ``linger`` run on, but start nothing. An active rule lapses if its inputs stay away."""
        rule = running.rule
        state = running.state
        running.status.await_result()
        running.status.on_unknown(error)
        if isinstance(error, Undecided):
            running.activation.end_unknown()  # an agent that is starting has not lost its devices
            return
        if not state.active or rule.keeps_when_stale:
            return

        unknown_since = running.activation.on_unknown(running.inputs_lost_at(self._facts, now))
        ends_at = (state.delay_began_at or unknown_since) + max(timedelta(seconds=rule.linger_s), LAPSE_AFTER)
        given_up = self._given_up(rule)
        if now < ends_at:
            running.wake_at(ends_at)
        elif QUESTION in running.run.given and not state.undo_values and not self._has_set(running, given_up):
            running.wake_at(now + LAPSE_RECHECK)  # ending would only take the question away
        elif self._guard.may_run(running, now):
            self._lapse(running, now)

    def _lapse(self, running: Running, now: datetime) -> None:
        running.activation.lapse()
        footprints.note_undoing(running, self._outputs, now)
        self._outputs.end(running, self._given_up(running.rule))
        self.set_active(running, False, running.status.reason, now, lapses.steps_at_loss(running))

    def _has_set(self, running: Running, devices: set[Path]) -> bool:
        return any(write.device in devices and write.path in running.state.wants for write in running.rule.writes)

    def _on_inputs_back(self, running: Running, wanted: bool, now: datetime) -> None:
        """Go on after the inputs were lost. If the condition still holds, only what the lapse undid is done again."""
        rule = running.rule
        interrupted = running.activation.recover()
        given_up = self._given_up(rule)
        if wanted:
            again, rest, due = lapses.steps_at_return(running, interrupted, given_up, now)
            self.set_active(running, True, running.status.cause, now, [again, *rest], late_by=UNKNOWN_AGE)
            if rest:
                self._steps.reschedule(running, due, now)
            return
        debts.cancel_all(running.state)
        self._outputs.end(running, rule.devices.keys() - given_up)
        steps = lapses.steps_held_over(running)
        if any(step.acts for step in steps):
            late_by = self._age(running, wanted, now)
            self._steps.start(running, "else", running.status.reason, now, {}, only=steps, late_by=late_by)

    def _given_up(self, rule: Rule) -> set[Path]:
        """Return the devices that a rule gives up in a lapse: the devices that its ``else`` or another rule sets."""
        devices = {act.device for step in rule.otherwise for act in step.acts if isinstance(act, Write)}
        return devices | {device for device in rule.devices if len(self._outputs.writers(device)) > 1}

    def _lacking_inputs(self, running: Running, now: datetime) -> Unknown | None:
        """Describe the inputs that a condition has had to do without."""
        rule = running.rule
        condition = rule.until if running.state.active and rule.until is not None else rule.condition
        if condition is None or running.status.cause.startswith("during"):
            return None
        return self._facts.doubt(rule, self._facts.of_names(rule, sorted(condition.used), now))

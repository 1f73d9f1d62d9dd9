"""Activates and deactivates *state rules*, which have ``while`` or ``during``. Pure.

A rule follows its condition after a delay: ``for`` before it begins, and ``linger`` before it ends. If an active rule
loses its inputs, it *lapses*: it ends, but sends no event and moves no door. With ``while: motion, linger: 2 min``::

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

from collections.abc import Callable
from datetime import datetime, timedelta
from functools import partial
from typing import Final

from kvagents.rules.arbitration.outputs import Outputs
from kvagents.rules.engine.facts import INPUT_CODES, Facts, Undecided, Unknown
from kvagents.rules.engine.lateness import LOOK_BACK, lateness
from kvagents.rules.engine.loop_guard import LoopGuard
from kvagents.rules.engine.repeats import Repeats
from kvagents.rules.engine.running import UNKNOWN_FOR, Running, Trouble
from kvagents.rules.engine.state import State
from kvagents.rules.engine.steps import Steps
from kvagents.rules.parsing.rule import Earlier, Rule, Send, Write
from kvnode.core.path import Path


class StateRules:
    """Evaluates the state rules of one engine."""

    def __init__(self, facts: Facts, outputs: Outputs, steps: Steps, repeats: Repeats, guard: LoopGuard) -> None:
        self._facts: Final = facts
        self._outputs: Final = outputs
        self._steps: Final = steps
        self._repeats: Final = repeats
        self._guard: Final = guard

    def evaluate(self, running: Running, now: datetime) -> None:
        """Activate or deactivate a rule, or set the timer for its delay."""
        rule = running.rule
        state = running.state
        running.timers.delay_ends_at = None
        try:
            wanted = self._should_be_active(running, now)
        except Unknown as error:
            self._on_inputs_lost(running, error, now)
            return
        state.lost = None
        if running.trouble is None or running.trouble.code in INPUT_CODES:
            running.trouble = self._input_trouble(running, now)
        if rule.waits_for_change and state.since is None:
            state.active = wanted
            state.since = now
        if state.lapsed:
            self._on_inputs_back(running, wanted, now)
        if wanted == state.active:
            state.waits = None
            return
        if state.waits is None:
            state.waits = running.condition_changed_at(self._facts, now)
        ends_at = state.waits + timedelta(seconds=rule.for_s if wanted else rule.linger_s)
        if now < ends_at:
            running.timers.delay_ends_at = ends_at
        elif self._guard.may_run(running, now):
            late_by = lateness(running, self._facts, ends_at - state.waits, now)
            why = running.cause if wanted else running.reason
            self.set_active(running, wanted, why, now, late_by=late_by)

    def set_active(
        self,
        running: Running,
        is_active: bool,
        why: str,
        now: datetime,
        only: Callable[[Write | Send], bool] | None = None,
        *,
        late_by: timedelta = timedelta(),
    ) -> None:
        """Activate or deactivate a state rule, and start its ``do`` or ``else``."""
        state = running.state
        state.repeat = None
        if is_active:
            self._steps.remember(running, now)
            self._repeats.begin(running, now, {})
        elif not state.lapsed:
            self._outputs.end(running, running.rule.devices)
        state.active = is_active
        state.since = now
        state.waits = None
        running.is_dirty = running.rule.until is not None  # the opposite condition may already hold
        self._steps.start(running, "do" if is_active else "else", why, now, {}, only=only, late_by=late_by)

    def _should_be_active(self, running: Running, now: datetime) -> bool:
        """Check ``during``, and then ``until``, or else ``while`` and ``if``. Raises Unknown."""
        rule = running.rule
        state = running.state
        if rule.during and not self._is_during(running, now):
            running.cause = f"during {rule.during_text}"
            running.reason = f"it is not {rule.during_text}"
            return False
        running.watch_clock(now)
        has_begun = state.active or state.lapsed
        if has_begun and rule.until is not None:
            running.cause = f"until {rule.until.text}"
            is_over = self._facts.is_reached(rule, rule.until, state.since or now, now, {})
            running.note_result(rule.until, is_over)
            return not is_over
        running.cause = f"during {rule.during_text}"
        running.reason = f"it is {rule.during_text}"
        if rule.condition is not None:
            running.cause = f"while {rule.condition.text}"
            if rule.until is not None and state.since is not None:
                holds = self._facts.begins_again(rule, rule.condition, state.since, now)
            else:
                holds = self._facts.holds(rule, rule.condition, now, {})
            running.note_result(rule.condition, holds)
            if not holds:
                return False
        if has_begun or rule.only_if is None:
            return True
        holds = self._facts.holds(rule, rule.only_if, now, {})
        running.note_result(rule.only_if, holds)
        return holds

    def _is_during(self, running: Running, now: datetime) -> bool:
        """Return True inside a span of ``during``, and set the timer for the next start or end. Raises Unknown."""
        self._facts.check_clock(running.rule, now)
        spans = [span.look(now, running.rule.place) for span in running.rule.during]
        running.timers.schedule_at = min((edge for _, edge in spans if edge is not None), default=None)
        return any(is_inside for is_inside, _ in spans)

    def _on_inputs_lost(self, running: Running, error: Unknown, now: datetime) -> None:
        """Let ``for`` and ``linger`` run on, but start nothing. An active rule lapses if its inputs stay away."""
        rule = running.rule
        state = running.state
        running.is_in_doubt = True
        running.reason = str(error)
        running.trouble = Trouble(error.code, str(error))
        if isinstance(error, Undecided):
            state.lost = None  # an agent that is starting has not lost its devices
            return
        if not state.active or rule.keeps_when_stale:
            return
        if state.lost is None:
            state.lost = running.condition_changed_at(self._facts, now)
        ends_at = (state.waits or state.lost) + max(timedelta(seconds=rule.linger_s), UNKNOWN_FOR)
        if now < ends_at:
            running.timers.delay_ends_at = ends_at
        elif self._guard.may_run(running, now):
            state.lapsed = True
            given_up = self._given_up(rule)
            self._outputs.end(running, given_up)
            self.set_active(running, False, running.reason, now, lambda act: not _waits_for_inputs(state, act))

    def _on_inputs_back(self, running: Running, wanted: bool, now: datetime) -> None:
        """Go on after the inputs were lost. If the condition still holds, only what the lapse undid is done again."""
        rule = running.rule
        state = running.state
        state.lapsed = False
        given_up = self._given_up(rule)
        if wanted:
            self.set_active(
                running, True, running.cause, now, partial(_is_set_again, rule, given_up), late_by=LOOK_BACK
            )
            return
        self._outputs.end(running, rule.devices.keys() - given_up)
        if any(_waits_for_inputs(state, act) for step in rule.otherwise for act in step.acts):
            late_by = lateness(running, self._facts, timedelta(seconds=rule.linger_s), now)
            only = partial(_waits_for_inputs, state)
            self._steps.start(running, "else", running.reason, now, {}, only=only, late_by=late_by)

    def _given_up(self, rule: Rule) -> set[Path]:
        """Return the devices that a rule gives up with its inputs: those that its ``else`` or another rule sets."""
        devices = {act.device for step in rule.otherwise for act in step.acts if isinstance(act, Write)}
        return devices | {device for device in rule.devices if len(self._outputs.writers(device)) > 1}

    def _input_trouble(self, running: Running, now: datetime) -> Trouble | None:
        """Report the inputs that a condition has had to do without."""
        rule = running.rule
        condition = rule.until if running.state.active and rule.until is not None else rule.condition
        if condition is None or running.cause.startswith("during"):
            return None
        doubt = self._facts.doubt(rule, self._facts.of_names(rule, sorted(condition.used), now))
        return None if doubt is None or isinstance(doubt, Undecided) else Trouble(doubt.code, str(doubt))


def _waits_for_inputs(state: State, act: Write | Send) -> bool:
    """Return True for an action of ``else`` that a lost sensor does not justify: an event, or a door's value."""
    if isinstance(act, Send):
        return True
    return act.habits.needs_cause(state.earlier.get(act.path) if isinstance(act.value, Earlier) else act.value)


def _is_set_again(rule: Rule, devices: set[Path], act: Write | Send) -> bool:
    """Return True for an action of ``do`` that counts again when a sensor is back. The pulse of a gate does not."""
    if isinstance(act, Send) or act.device not in devices:
        return False
    is_pulse = act.needs_cause(act.value) and act.habits.kind not in ("cover", "lock")
    return rule.is_safety or not is_pulse
